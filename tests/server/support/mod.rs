//! The clusters, processes, proxies and clients that the tests share.

pub(crate) mod child_process;
pub(crate) mod cluster;
pub(crate) mod dynamic_client;
pub(crate) mod process_cluster;
pub(crate) mod receivers;
pub(crate) mod tcp_proxy;
