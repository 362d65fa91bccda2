//! The clusters, processes, proxies and clients that the tests share. Ports, child processes and waiting come
//! from `raftsman_test_kit`.

pub(crate) mod auth;
pub(crate) mod child_process;
pub(crate) mod cluster;
pub(crate) mod dynamic_client;
pub(crate) mod http_client;
pub(crate) mod process_cluster;
pub(crate) mod raw_grpc;
pub(crate) mod raw_http;
pub(crate) mod receivers;
pub(crate) mod scenario;
pub(crate) mod sdk;
pub(crate) mod tcp_proxy;
