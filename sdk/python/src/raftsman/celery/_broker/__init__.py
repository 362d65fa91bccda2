"""The kombu transport: queues are node groups, and messages are jobs."""
