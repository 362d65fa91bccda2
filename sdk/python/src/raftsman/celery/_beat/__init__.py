"""Turns `beat_schedule` into a job set."""
