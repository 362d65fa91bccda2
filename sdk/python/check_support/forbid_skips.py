"""A pytest plugin that fails a skipped test, so that a missing package or server cannot make a run pass.

A test that does not apply to a version of a library is left out of the collection instead.
"""

from collections.abc import Generator

import pytest


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    return fail_if_skipped((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    return fail_if_skipped((yield))


def fail_if_skipped[Report: (pytest.CollectReport, pytest.TestReport)](report: Report) -> Report:
    if report.skipped:
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else "it is an expected failure"
        report.outcome, report.longrepr = "failed", f"no test may be skipped, but this one was: {reason}"
        # pytest does not count a failure that has this attribute.
        vars(report).pop("wasxfail", None)
    return report
