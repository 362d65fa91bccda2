"""The Tasks API of the Django version under test."""

import django

if django.VERSION >= (6, 0):
    from django.tasks import exceptions, signals, task, task_backends
else:
    from django_tasks import exceptions, signals, task, task_backends

__all__ = ["exceptions", "signals", "task", "task_backends"]
