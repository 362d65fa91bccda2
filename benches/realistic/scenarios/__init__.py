"""The methods of measurement, one per file. `workloads.py` gives them their parameters."""
