//! Validates workflows before they are stored.
