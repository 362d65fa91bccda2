"""The command of every job. It connects to the driver's socket, and runs until the suite ends it or the driver exits."""

import json
import os
import signal
import socket
import sys
from base64 import b64decode, b64encode
from pathlib import Path

EXIT_CODES = {"EXECUTE_SUCCESS": 0, "EXECUTE_FAILED": 65, "EXECUTE_LATER": 75}


def read_inputs() -> dict[str, object]:
    path = Path(os.environ["RAFTSMAN_INPUTS"])
    # Opening the pipe that stands in for withheld inputs would fail the run only after the script has ended.
    if path.is_fifo():
        return {"error": {"message": "the inputs are withheld, because one is truncated or masked"}}
    inputs = [json.loads(line) for line in path.read_bytes().splitlines()]
    if states := [one["state"] for one in inputs if one["state"] != "SUCCEEDED"]:
        return {"error": {"message": f"an input has the state {states[0]}"}}
    return {"inputs": [{"step": one["step"], "result_base64": b64encode(one["result"].encode()).decode()} for one in inputs]}


def main() -> int:
    driver = socket.socket(socket.AF_UNIX)
    driver.connect(sys.argv[1])
    execution = os.environ["RAFTSMAN_FENCING_TOKEN"]

    def send(**line: object) -> None:
        driver.sendall(json.dumps({"execution": execution, **line}).encode() + b"\n")

    payload = b64encode(sys.stdin.buffer.read()).decode()
    names = {name: os.environ[f"RAFTSMAN_{name.upper()}"] for name in ("fencing_token", "run_id", "task_id", "kind", "node_group")}
    retries_left = os.environ.get("RAFTSMAN_RETRIES_LEFT")
    signal.signal(signal.SIGTERM, lambda *_: send(event="asked_to_stop"))
    send(event="began", payload_base64=payload, params=json.loads(os.environ["RAFTSMAN_PARAMS"]),
         attempt=int(os.environ["RAFTSMAN_ATTEMPT"]), traceparent=os.environ.get("TRACEPARENT"),
         retries_left=int(retries_left) if retries_left else None, **names)
    for command in map(json.loads, driver.makefile("rb")):
        if command["do"] == "log":
            os.write(2, command["text"].encode() + b"\n")
        elif command["do"] == "emit":
            with open(os.environ["RAFTSMAN_ITEMS"], "a", encoding="utf-8") as items:
                items.writelines(f"{item}\n" for item in command["items"])
            send(answer=command["call"])
        elif command["do"] == "inputs":
            send(answer=command["call"], **read_inputs())
        else:
            sys.stdout.buffer.write(b64decode(command.get("result_base64", "")))
            sys.stderr.buffer.write(command.get("error", "").encode())
            send(event="returned")
            return EXIT_CODES.get(command.get("action"), 1)
    return 1


if __name__ == "__main__":
    sys.exit(main())
