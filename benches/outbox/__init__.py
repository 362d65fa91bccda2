"""The outbox against River's transactional insert. run.py is the entry point."""
