"""The internals of a TaskTracker: its session, its executions, its child processes and their reports."""
