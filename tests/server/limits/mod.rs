//! Tests admission control, and the limits on connections and requests.

mod admission;
mod bad_input;
mod connections;
mod full_groups;
mod request_sizes;
mod shared_batches;
mod stalled_bodies;
