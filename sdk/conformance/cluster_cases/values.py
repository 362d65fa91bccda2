"""Runs rules/values.json: a value arrives unchanged, or an error names the field."""

import itertools
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from python_kit import read_log
from suite.driver import Json, Sdk

from . import stored_values, untyped
from .program import Program
from .report import run_cases
from .typed_jobs import (
    ECHO_GROUP,
    JSON,
    RULES,
    Decoded,
    Encoding,
    TypedJobs,
    encodings_of,
    typed_jobs,
    values_of,
)


def run(sdks: list[Sdk], raftsman: Path, folder: Path, words: Sequence[str]) -> bool:
    with typed_jobs(raftsman, folder) as jobs:
        programs = [jobs.start(sdk) for sdk in sdks if sdk.is_complete]
        cases: dict[str, Callable[[], object]] = {}
        for submitter, worker in itertools.product(programs, repeat=2):
            for case in values_of(submitter.sdk.name):
                cases[f"{submitter.sdk.name} to {worker.sdk.name}: {case['name']}"] = partial(check_pair, jobs, submitter, worker, case)
        for program in programs:
            name = program.sdk.name
            for case in values_of(name):
                cases[f"{name} to the built-in TaskTracker: {case['name']}"] = partial(check_built_in, jobs, program, case)
            for case in RULES["decoding"]:
                cases[f"{name} decodes {case['name']}"] = partial(check_decoding, jobs, program, case)
            workers = {options: jobs.start(program.sdk, *options) if options else program
                       for options in {tuple(case["options"]) for case in RULES["options"]}}
            for case in RULES["options"]:
                cases[f"{name}: {case['name']}"] = partial(check_options, jobs, workers[tuple(case["options"])], case)
            cases[f"{name} does not quote a secret payload that it cannot decode"] = partial(check_secret, jobs, program)
            cases[f"{name} does not take a masked result for data"] = partial(check_masked_result, jobs, program)
            cases |= stored_values.cases(jobs, program)
        for sdk in sdks:
            cases[f"{sdk.name}: strings without a payload type"] = partial(untyped.check_strings, jobs, sdk)
        return run_cases("values", cases, words)


def check_pair(jobs: TypedJobs, submitter: Program, worker: Program, case: Json) -> None:
    job = jobs.finished(jobs.submit(submitter, worker.log.stem, case), worker)
    payload = jobs.payload_seen_by(worker, job)
    check_decoded(case, submitter.sdk.name, worker.sdk.name, Encoding.of_payload(job), payload)
    assert job["state"] == ("SUCCEEDED" if payload.error is None else "DEAD"), f"the run is {job['run']}"
    if payload.error is None:
        result = jobs.result_seen_by(submitter, job)
        check_decoded(case, worker.sdk.name, submitter.sdk.name, Encoding.of_result(job), result)


def check_built_in(jobs: TypedJobs, submitter: Program, case: Json) -> None:
    job = jobs.finished(jobs.submit(submitter, ECHO_GROUP, case))
    payload, result = Encoding.of_payload(job), Encoding.of_result(job)
    expected = RULES["text_content_types"][submitter.sdk.name] if case["kind"] == "text" else JSON
    assert str(payload.content_type).partition(";")[0] == expected, f"{payload} does not have the content type {expected}"
    assert (job["state"], result.text) == ("SUCCEEDED", payload.text), f"the job is {job['state']}, and {payload} came back as {result}"


def check_decoding(jobs: TypedJobs, program: Program, case: Json) -> None:
    for encoding in encodings_of(case):
        check_decoded(case, "", program.sdk.name, encoding, jobs.decode(program, case["kind"], encoding))


def check_options(jobs: TypedJobs, worker: Program, case: Json) -> None:
    encoding = Encoding(case["text"], JSON)
    job = jobs.finished(jobs.submit_encoded(worker.log.stem, case["kind"], encoding, retry={"retries_max": 1, "fixed": "10ms"}), worker)
    check_decoded(case, "", worker.sdk.name, encoding, jobs.payload_seen_by(worker, job))
    actual, expected = (job["state"], job["run"]["retries"]), (case["state"], case["retries"])
    assert actual == expected, f"the state and the number of retries are {actual} instead of {expected}"


def check_secret(jobs: TypedJobs, worker: Program) -> None:
    marker = "73915286"
    for kind, text in [("integer", f'{{"quantity": "link-{marker}"}}'), ("integer", f'{{"quantity": {marker}.5}}'), ("integer", f"x{marker}"),
                       ("collections", f'{{"tags": [], "counts": {{"key-{marker}": "many"}}}}')]:
        job_id = jobs.submit_encoded(worker.log.stem, kind, Encoding(text, JSON), secret_payload=True)
        job = jobs.finished(job_id, worker)
        assert job["state"] == "DEAD" and "secret" in job["run"]["error"], f"the run is {job['run']}"
        shown = f"{job} {jobs.api.call(f'jobs/{job_id}/logs')} {worker.events['failed']} {read_log(worker.log)}"
        assert marker not in shown, f"the payload {text} is quoted: ...{shown[max(shown.find(marker) - 300, 0):][:400]}"


def check_masked_result(jobs: TypedJobs, program: Program) -> None:
    encoding = Encoding('{"note":"app:hunter2@db"}', JSON)
    job = jobs.finished(jobs.submit_encoded(program.log.stem, "string", encoding, secret_params={"password": "hunter2"}), program)
    assert job["state"] == "SUCCEEDED" and "hunter2" not in str(job["run"]), f"the run is {job['run']}"
    result = jobs.result_seen_by(program, job)
    assert result.error is not None and "masked" in result.error, f"{program.sdk.name} read the masked result as {result}"


def check_decoded(case: Json, writer: str, reader: str, encoding: Encoding, decoded: Decoded) -> None:
    if decoded.matches(case):
        return
    description = f"{reader} read {encoding} as {decoded}"
    may_fail = {reader, f"{writer} to {reader}"} & {*case.get("may_fail", ()), *case.get("unrepresentable_in", ())}
    assert may_fail or "value" not in case, f"{description}; expected {case['value']!r}"
    assert decoded.error is not None, f"{description}; expected an error"
    fields = case.get("fields", RULES["fields"][case["kind"]])
    assert not fields or any(field in decoded.error for field in fields), f"{description}; the error must name {' or '.join(fields)}"
