"""The benchmark of checkpoints. It runs the systems of `workflow_peers` with its own workloads."""
