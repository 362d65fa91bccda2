"""Example jobs that together use every job option; see job_fields.py."""
