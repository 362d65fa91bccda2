"""Checks that the Standard Webhooks libraries accept a worker's calls with either key of a rotation, and reject altered ones."""

import json
import sys
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from python_harness.cluster import ClusterOptions, running_cluster
from python_kit import run, wait_until
from receiver import GROUP, Call, new_key, request_job, serving
from standardwebhooks import Webhook, WebhookVerificationError

REQUESTS: list[dict[str, Any]] = [
    {"json": {"customer": "Zoë 订单 🦀", "amount": 1.5}},
    {"method": "PUT", "body": " plain text.\r\nwith two lines\n"},
    {"method": "GET"},
]


@dataclass(frozen=True)
class Case:
    name: str
    is_genuine: bool
    key: str
    headers: dict[str, str]
    body: str


def signed_calls(binary: Path, keys: list[str]) -> list[Call]:
    calls: list[Call] = []

    def record(call: Call) -> int:
        calls.append(call)
        return 204

    with running_cluster(binary, ClusterOptions(nodes=1)) as cluster, serving(record) as url:
        file = cluster.folder / "keys"
        file.write_text("\n".join(keys))
        cluster.start_tasktracker("-g", GROUP, "--allow-url", url, "--url-signing-keys", f"{url}={file}")
        for number, request in enumerate(REQUESTS):
            cluster.call("jobs", request_job(f"signed-{number}", request | {"url": f"{url}{number}"}))
        wait_until(lambda: len(calls) == len(REQUESTS), "all calls have arrived", check=cluster.processes.check_running)
    return calls


def cases_of(call: Call, keys: list[str]) -> list[Case]:
    genuine = [Case(f"{call.path} with key {number}", True, key, call.headers, call.body) for number, key in enumerate(keys)]
    forged = replace(genuine[0], is_genuine=False)
    later = str(int(call.headers["webhook-timestamp"]) + 1)
    return [
        *genuine,
        replace(forged, name=f"{call.path} with another key", key=new_key()),
        replace(forged, name=f"{call.path} with another body", body=call.body + " "),
        replace(forged, name=f"{call.path} with another id", headers=call.headers | {"webhook-id": "msg_other"}),
        replace(forged, name=f"{call.path} with another time", headers=call.headers | {"webhook-timestamp": later}),
    ]


def python_accepts(case: Case) -> bool:
    try:
        Webhook(case.key).verify(case.body, case.headers, json_parse=False)
    except WebhookVerificationError:
        return False
    return True


def main() -> None:
    keys = [new_key(), new_key()]
    cases = [case for call in signed_calls(Path(sys.argv[1]), keys) for case in cases_of(call, keys)]
    script = Path(__file__).with_name("verify.cjs")
    verdicts = {
        "Python": [python_accepts(case) for case in cases],
        "JavaScript": json.loads(run("node", script, input=json.dumps([asdict(case) for case in cases]))),
    }
    for library, accepted in verdicts.items():
        wrong = [case.name for case, is_accepted in zip(cases, accepted, strict=True) if is_accepted != case.is_genuine]
        assert not wrong, f"the {library} library gave the wrong verdict on: {wrong}"
        print(f"the {library} library accepted {sum(accepted)} genuine calls and rejected {len(cases) - sum(accepted)} altered ones")


if __name__ == "__main__":
    main()
