"""What follows the detection of lines in single views: its record, warnings and measurement."""
