//! Tests of the calls that look ahead.
