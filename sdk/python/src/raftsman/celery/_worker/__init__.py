"""The hooks in `celery worker` that tie the execution of a job to the course of its task."""
