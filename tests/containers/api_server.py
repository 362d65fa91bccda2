"""Usage: api_server.py FOLDER

Runs a Kubernetes API server and its etcd until SIGTERM. Prints the address when the server is ready. Its admin token is `test`.
"""

import signal
import sys
from pathlib import Path

from python_kit import (
    HOST,
    CommandError,
    Processes,
    exit_on_signals,
    reserve_address,
    reserve_port,
    run,
    wait_until,
)

#: The server starts in about ten seconds on an idle host.
START_TIMEOUT_SECONDS = 120


def start(processes: Processes) -> str:
    """Returns the address of the API server."""
    etcd, port = f"http://{reserve_address()}", reserve_port()
    processes.spawn(
        "etcd", "etcd", "--data-dir=etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
        f"--listen-peer-urls=http://{reserve_address()}",
    )
    run("openssl", "genrsa", "-out", processes.folder / "key", 2048)
    (processes.folder / "tokens").write_text("test,admin,admin,system:masters\n")
    processes.spawn(
        "api", "kube-apiserver", f"--etcd-servers={etcd}", f"--bind-address={HOST}", f"--secure-port={port}",
        f"--advertise-address={HOST}", "--endpoint-reconciler-type=none", "--cert-dir=certs", "--service-account-key-file=key",
        "--service-account-signing-key-file=key", f"--service-account-issuer=https://{HOST}", "--token-auth-file=tokens",
        "--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24",
    )
    get = ["kubectl", "--kubeconfig=/dev/null", f"--server=https://{HOST}:{port}", "--insecure-skip-tls-verify", "--token=test", "get"]
    wait_until(
        lambda: run(*get, "--raw", "/readyz") and run(*get, "namespace", "default"), "the API server is ready",
        timeout_seconds=START_TIMEOUT_SECONDS, pause_seconds=0.5, tolerate=(CommandError,), check=processes.check_running,
    )
    return f"{HOST}:{port}"


if __name__ == "__main__":
    exit_on_signals()
    with Processes(Path(sys.argv[1])) as servers:
        address = start(servers)
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        print(address, flush=True)
        signal.pause()
