"""The HTTP API: connection settings, transports, and the operations that both clients perform."""
