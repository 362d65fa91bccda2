"""`python -m raftsman worker module:tracker`. The `raftsman-worker` script is the same command."""

import argparse
import sys

from . import worker

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m raftsman", description="Commands of the Raftsman SDK for Python.")
    worker.define_command(parser.add_subparsers(dest="command", required=True).add_parser("worker", help="run jobs"))
    options = parser.parse_args()
    sys.exit(worker.run(options.target, options))
