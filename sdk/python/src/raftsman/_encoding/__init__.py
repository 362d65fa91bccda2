"""Conversions between Python values and the API's payloads, durations and timestamps."""
