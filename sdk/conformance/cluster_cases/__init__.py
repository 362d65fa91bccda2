"""The conformance cases that need a real cluster. README.md describes them."""
