"""The crystal of a scan: its indexing, and its orientation in the frame of the scan."""
