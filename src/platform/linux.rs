//! Reads process and host statistics from /proc. If the process's cgroup has limits, they replace the host's
//! values, because other workloads on the host are irrelevant then.

use std::time::Duration;

use procfs::process::{LimitValue, Process};
use procfs::{Current as _, CurrentSI as _, KernelStats, LoadAverage, Meminfo, Uptime};

use super::Reading;
use super::cgroup::{self, CgroupLimits};

/// Takes a reading. Values that cannot be read stay 0; a container may hide some of them.
pub(super) fn read() -> Reading {
    let mut reading = Reading::default();
    if let Ok(myself) = Process::myself() {
        read_process(&myself, &mut reading);
    }
    if let Ok(load) = LoadAverage::current() {
        reading.load = [load.one, load.five, load.fifteen].map(f64::from);
    }
    if let Ok(memory) = Meminfo::current() {
        reading.machine_memory_bytes = memory.mem_total;
        reading.machine_available_bytes = memory.mem_available.unwrap_or(memory.mem_free);
    }
    if let Ok(kernel) = KernelStats::current() {
        let cpu = kernel.total;
        let waits = cpu.idle + cpu.iowait.unwrap_or(0);
        let interrupts = cpu.irq.unwrap_or(0) + cpu.softirq.unwrap_or(0) + cpu.steal.unwrap_or(0);
        let busy = cpu.user + cpu.nice + cpu.system + interrupts;
        reading.machine_ticks = (busy, busy + waits);
    }
    let uptime = Uptime::current().map(|uptime| uptime.uptime_duration()).unwrap_or_default();
    apply_limits(&mut reading, &cgroup::limits(), uptime);
    reading
}

fn apply_limits(reading: &mut Reading, limits: &CgroupLimits, uptime: Duration) {
    if let Some(memory) = limits.memory {
        reading.machine_memory_bytes = reading.machine_memory_bytes.min(memory.limit);
        reading.machine_available_bytes = reading.machine_available_bytes.min(memory.available);
    }
    if let Some(processors) = limits.cpu {
        let available_time = uptime.mul_f64(processors.count);
        reading.machine_ticks = (micros(processors.used), micros(available_time));
        reading.runnable = Some(processors.runnable);
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

fn read_process(myself: &Process, reading: &mut Reading) {
    const KIB: u64 = 1024;
    if let Ok(stat) = myself.stat() {
        let ticks = (stat.utime + stat.stime) as f64;
        reading.cpu = Duration::from_secs_f64(ticks / procfs::ticks_per_second().max(1) as f64);
        reading.threads = u64::try_from(stat.num_threads).unwrap_or(0);
    }
    if let Ok(status) = myself.status() {
        reading.memory_bytes = status.vmrss.unwrap_or(0) * KIB;
        reading.memory_peak_bytes = status.vmhwm.unwrap_or(0) * KIB;
    }
    reading.open_files = myself.fd_count().map_or(0, |count| count as u64);
    if let Ok(limits) = myself.limits() {
        reading.open_files_max = match limits.max_open_files.soft_limit {
            LimitValue::Value(files) => files,
            LimitValue::Unlimited => u64::MAX,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::super::cgroup::{CpuLimit, MemoryLimit};
    use super::*;

    #[test]
    fn cgroup_limits_replace_host_values() {
        let machine = Reading {
            machine_memory_bytes: 1_000,
            machine_available_bytes: 100,
            machine_ticks: (1, 2),
            ..Reading::default()
        };
        let mut reading = machine;
        apply_limits(&mut reading, &CgroupLimits::default(), Duration::from_secs(9));
        assert_eq!(
            (reading.machine_memory_bytes, reading.machine_ticks, reading.runnable),
            (1_000, (1, 2), None)
        );
        let limits = CgroupLimits {
            memory: Some(MemoryLimit { limit: 500, available: 200 }),
            cpu: Some(CpuLimit { count: 1.5, used: Duration::from_secs(3), runnable: 7 }),
        };
        apply_limits(&mut reading, &limits, Duration::from_secs(10));
        assert_eq!((reading.machine_memory_bytes, reading.machine_available_bytes), (500, 100));
        assert_eq!((reading.machine_ticks, reading.runnable), ((3_000_000, 15_000_000), Some(7)));
    }
}
