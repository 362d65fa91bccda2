"""Loads the SDK's pytest plugin explicitly, because the package is not installed for these tests."""

pytest_plugins = ["raftsman.pytest_plugin"]
