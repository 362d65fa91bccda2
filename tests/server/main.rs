//! Integration tests that start real nodes on loopback, mostly in the test process, and call them as any
//! client would.
//!
//! Each folder covers one subject, and code that several subjects need is in `support`. All tests share one
//! binary, because every binary that contains the server is slow to build.

mod access;
mod alarms;
mod clients;
mod cluster;
mod destructive;
mod feedback;
mod gates;
mod http;
mod jobs;
mod limits;
mod observability;
mod schedules;
mod single_sign_on;
mod support;
mod tasktrackers;
mod workflows;
