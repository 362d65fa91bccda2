"""Checks the objects that Kubernetes makes of the chart with overrides.yaml: `overrides.py < JSON`."""

import json
import re
import sys
from typing import Any


def expect(what: str, actual: Any, expected: Any) -> None:
    """Exits with both values if they differ."""
    if actual != expected:
        sys.exit(f"{what}: expected {expected!r}, got {actual!r}")


def container(workload: Any) -> Any:
    """The only container of a StatefulSet or Deployment."""
    return workload["spec"]["template"]["spec"]["containers"][0]


def environment(workload: Any) -> dict[str, str]:
    """Requires that each variable is defined once, and after the variables that it refers to."""
    defined: dict[str, str] = {}
    for variable in container(workload)["env"]:
        name, value = variable["name"], variable.get("value", "")
        expect(f"{name} is defined twice", name in defined, False)
        expect(f"undefined variables in {name}", set(re.findall(r"\$\((\w+)\)", value)) - set(defined), set())
        defined[name] = value
    return defined


def mounts(workload: Any) -> dict[str, str]:
    """The mount path of each volume."""
    paths = {mount["name"]: mount["mountPath"] for mount in container(workload)["volumeMounts"]}
    return {volume["name"]: paths[volume["name"]] for volume in workload["spec"]["template"]["spec"]["volumes"]}


def main() -> None:
    """Exits at the first difference."""
    objects = {(item["kind"], item["metadata"]["name"]): item for item in json.load(sys.stdin)["items"]}
    jobtrackers = objects["StatefulSet", "raftsman"]
    variables = environment(jobtrackers)
    expect("a large number", variables["RAFTSMAN_ALARMS__BACKLOG_COUNT_MAX"], "1000000")
    expect("settings override the chart", variables["RAFTSMAN_TELEMETRY__LOG_FORMAT"], "text")
    expect("env overrides settings", variables["RAFTSMAN_SCHEDULER__RECLAIM_AFTER"], "40s")
    names = list(variables)
    expect("env keeps its order", names.index("ZONE") < names.index("RAFTSMAN_NODE__ADVERTISE_CLIENT"), True)
    expect("a JobTracker's extra volume", mounts(jobtrackers).get("hooks"), "/etc/hooks")

    stopped = objects["Deployment", "raftsman-stopped"]
    expect("replicas: 0", stopped["spec"]["replicas"], 0)
    expect("default replicas", objects["Deployment", "raftsman-2"]["spec"]["replicas"], 1)
    expect("env overrides the chart", environment(stopped)["RAFTSMAN_ADDR"], "elsewhere:5870")
    expect("a TaskTracker's extra volume", mounts(stopped).get("scripts"), "/scripts")
    expect("a node group with YAML syntax", container(stopped)["args"][2], "--node-group=night: #2")

    pods = {name: item["spec"]["template"] for (_, name), item in objects.items() if "template" in item["spec"]}
    for suffix, seconds in {"": 125, "-stopped": 5416, "-2": 135, "-plain": 40, "-slow": 900}.items():
        expect(f"the grace period of raftsman{suffix}", pods[f"raftsman{suffix}"]["spec"]["terminationGracePeriodSeconds"], seconds)
    with_token = [name for name, pod in pods.items() if pod["spec"]["automountServiceAccountToken"]]
    expect("pods with a Kubernetes token", with_token, ["raftsman-stopped"])
    pod = pods["raftsman-stopped"]
    expect("a TaskTracker's service account", pod["spec"]["serviceAccountName"], "reports")
    expect("a TaskTracker's annotations", pod["metadata"]["annotations"], {"example.com/role": "reports"})
    expect("a TaskTracker's label", pod["metadata"]["labels"]["example.com/identity"], "true")

    prometheus = {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}},
        "podSelector": {"matchLabels": {"app.kubernetes.io/name": "prometheus"}},
    }
    rules = objects["NetworkPolicy", "raftsman"]["spec"]["ingress"]
    ports = [port["port"] for rule in rules if prometheus in rule["from"] for port in rule["ports"]]
    expect("ports that Prometheus reaches", ports, ["client"])


if __name__ == "__main__":
    main()
