"""The compared systems, one per file. Each file imports its SDK, so only the one that runs is loaded."""

import importlib

from ..settings import Settings
from .base import System

SYSTEMS = ("raftsman", "celery", "dbos", "restate", "temporal")


def load_system(settings: Settings) -> System:
    module = importlib.import_module(f"{__name__}.{settings.system}")
    system: System = getattr(module, settings.system.capitalize())(settings)
    return system
