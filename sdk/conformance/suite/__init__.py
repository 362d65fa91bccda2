"""Runs stories and generated cases against the drivers of the SDKs."""
