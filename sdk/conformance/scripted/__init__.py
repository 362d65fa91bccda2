"""A mock cluster that stories control. The SDKs reach it through the faulty proxy."""
