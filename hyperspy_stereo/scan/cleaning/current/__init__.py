"""Changes of the probe current during a scan: flicker, jumps and hum."""
