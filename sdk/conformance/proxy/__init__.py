"""A proxy in front of the mock cluster, which injects faults into HTTP/1.1 and gRPC calls."""
