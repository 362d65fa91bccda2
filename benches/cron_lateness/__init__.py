"""The measurement of how late the runs of cron jobs start."""
