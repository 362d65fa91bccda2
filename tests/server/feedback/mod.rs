//! Tests the delivery of job results to JobClients.

mod polling;
mod streams;
