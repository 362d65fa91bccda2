"""The Redis server that holds the results of the tests."""

from python_kit import HOST, Processes, reserve_port


def start_redis(processes: Processes) -> int:
    """Returns its port."""
    port = reserve_port()
    processes.spawn(f"redis-{port}", "redis-server", "--bind", HOST, "--port", port, "--save", "")
    processes.wait_for_port(port)
    return port
