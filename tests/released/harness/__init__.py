"""Runs JobTrackers, workers and the CLI on the data of a release, and compares what they show with what that release showed.

Add the `tests` folder to the module search path to import it. It needs only the standard library and `python_kit`.
"""

from .comparison import Comparison
from .failure import require
from .nodes import Cluster, SingleNode
from .receiver import Request, receiver
from .sandbox import DAY, PYTHON_SDK, Sandbox, address

#: The feature level of the previous release. The current JobTrackers raise a lower level to it when they start.
PREVIOUS_LEVEL = 20

__all__ = [
    "DAY",
    "PREVIOUS_LEVEL",
    "PYTHON_SDK",
    "Cluster",
    "Comparison",
    "Request",
    "Sandbox",
    "SingleNode",
    "address",
    "receiver",
    "require",
]
