"""Makes a JobTracker's disk slow or hanging with the test kit's `sync_delay.c`. It needs a C compiler."""

from pathlib import Path

from python_kit import run

from . import ROOT

#: A delay that outlasts every benchmark.
HANGS_MS = 10**9


class SyncDelay:
    """Controls the syncs of the processes that are started with `environment`."""

    def __init__(self, folder: Path, name: str) -> None:
        library, self._control = folder / "sync_delay.so", folder / f"{name}.sync-delay"
        if not library.exists():
            run("cc", "-shared", "-fPIC", "-o", library, ROOT / "tests/kit/sync_delay.c", "-ldl")
        self.environment = {"LD_PRELOAD": str(library), "SYNC_DELAY_FILE": str(self._control)}

    def set(self, *, log_ms: int, state_ms: int) -> None:
        replacement = self._control.with_suffix(".sync-delay-new")
        replacement.write_text(f"{log_ms} {state_ms}")
        replacement.replace(self._control)
