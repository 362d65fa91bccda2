"""Loads the SDK's pytest plugin explicitly, because the package is not installed for these tests."""

import pytest

pytest_plugins = ["raftsman.pytest_plugin"]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """Some tests log lone surrogates, which pytest-xdist cannot send between its processes."""
    report.sections = [(title, text.encode("utf-8", "backslashreplace").decode()) for title, text in report.sections]
