"""The worker's process of one system. Its argument is the settings as JSON."""

import sys

from .job import ledger
from .settings import Settings
from .systems import load_system

if __name__ == "__main__":
    system = load_system(Settings.from_json(sys.argv[1]))
    ledger.open(system.folder)
    system.run_worker()
