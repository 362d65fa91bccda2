"""The Django integration. Add `raftsman.django` to INSTALLED_APPS, and configure it with the RAFTSMAN setting.

This module can be imported before Django's apps are loaded.
"""

from ._project import get_client, get_tracker
from ._submit import submit_on_commit, submit_via_outbox
from ._worker import load_tracker, load_trackers

__all__ = ["get_client", "get_tracker", "load_tracker", "load_trackers", "submit_on_commit", "submit_via_outbox"]
