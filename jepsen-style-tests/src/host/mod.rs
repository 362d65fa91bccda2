//! Controls the Linux host: network namespaces, DNS, disks, clocks and CPU limits.

pub(crate) mod clock_skew;
pub(crate) mod cpu_limit;
pub(crate) mod disk;
pub(crate) mod name_server;
pub(crate) mod network;
#[cfg_attr(not(target_os = "linux"), path = "packet_delay_unsupported.rs")]
pub(crate) mod packet_delay;
pub(crate) mod sandbox;
pub(crate) mod stall_detector;
pub(crate) mod system_command;
pub(crate) mod timestamps;
