"""The editor of the lines of one micrograph."""
