"""The settings of the test project. Each Django version has its own databases and node groups on the shared servers."""

import django

NAME = f"django{django.VERSION[0]}"

SECRET_KEY = "test"
USE_TZ = True
INSTALLED_APPS = ["raftsman.django", "library", *([] if django.VERSION >= (6, 0) else ["django_tasks"])]
DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": NAME},
    "archive": {"ENGINE": "django.db.backends.postgresql", "NAME": f"{NAME}_archive"},
}
RAFTSMAN = {
    "NODE_GROUP": NAME,
    "MIDDLEWARE": ["library.middleware.Tenant"],
    "JOB_MODULES": ["library.reports"],
    "ON_PROCESS_START": ["library.hooks.start"],
    "ON_PROCESS_STOP": ["library.hooks.stop"],
    "OUTBOX_DATABASES": ["default", "archive"],
    "OUTBOX_POLL_INTERVAL": 0.05,
}
_BACKEND = "raftsman.django.tasks.RaftsmanBackend"
TASKS = {
    "default": {"BACKEND": _BACKEND, "QUEUES": []},
    "outbox": {"BACKEND": _BACKEND, "OPTIONS": {"OUTBOX_DATABASE": "default", "JOB_OPTIONS": {"owner": "library"}}},
}
