//! Reads the resource usage of a process from Linux.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::Context as _;

/// The unit of the times in `/proc/PID/stat`, which is independent of the kernel's tick rate.
const TICK_US: u64 = 10_000;

/// User and system time that a process has used, in microseconds.
pub fn cpu_us(pid: u32) -> anyhow::Result<u64> {
    Ok(name_and_cpu_us(Path::new(&format!("/proc/{pid}/stat")))?.1)
}

/// The CPU time of this process by thread name. Threads that have exited are summed under "exited".
pub fn cpu_us_by_thread() -> anyhow::Result<BTreeMap<String, u64>> {
    let mut by_name = BTreeMap::new();
    for thread in std::fs::read_dir("/proc/self/task")? {
        let (name, us) = name_and_cpu_us(&thread?.path().join("stat"))?;
        *by_name.entry(name).or_default() += us;
    }
    let exited = cpu_us(std::process::id())?.saturating_sub(by_name.values().sum());
    by_name.insert("exited".to_owned(), exited);
    Ok(by_name)
}

fn name_and_cpu_us(stat: &Path) -> anyhow::Result<(String, u64)> {
    let stat = std::fs::read_to_string(stat)?;
    let (name, after_name) = stat.rsplit_once(')').context("the stat file has no process name")?;
    let name = name.split_once('(').map_or(name, |(_, name)| name);
    let ticks: Vec<u64> =
        after_name.split_whitespace().skip(11).take(2).map(str::parse).collect::<Result<_, _>>()?;
    Ok((name.to_owned(), ticks.iter().sum::<u64>() * TICK_US))
}

/// The busy time of all cores, in microseconds.
pub fn host_busy_us() -> anyhow::Result<u64> {
    let [user, nice, system, _idle, _disk, interrupts, soft_interrupts, stolen] = host_ticks()?;
    Ok((user + nice + system + interrupts + soft_interrupts + stolen) * TICK_US)
}

/// The steal time of all cores, in microseconds: the time that the hypervisor gave to other guests.
pub fn host_steal_us() -> anyhow::Result<u64> {
    let [.., stolen] = host_ticks()?;
    Ok(stolen * TICK_US)
}

fn host_ticks() -> anyhow::Result<[u64; 8]> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    let first = stat.lines().next().context("/proc/stat is empty")?;
    let ticks: Vec<u64> = first.split_whitespace().skip(1).map(str::parse).collect::<Result<_, _>>()?;
    ticks.first_chunk().copied().context("/proc/stat has fewer than eight CPU times")
}

/// Resident memory of a process, in bytes.
pub fn memory_bytes(pid: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .context("the process status has no VmRSS")?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib << 10)
}

/// The space that is available to an unprivileged user on the file system of `path`, in bytes.
pub fn disk_free_bytes(path: &Path) -> anyhow::Result<u64> {
    let disk = rustix::fs::statvfs(path)?;
    Ok(disk.f_bavail * disk.f_frsize)
}

/// The total size of the files in a directory tree. Hard links count once, and files that vanish are skipped.
pub fn disk_bytes(directory: &Path) -> u64 {
    let mut files = BTreeMap::new();
    collect_sizes(directory, &mut files);
    files.values().sum()
}

fn collect_sizes(directory: &Path, by_inode: &mut BTreeMap<u64, u64>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => collect_sizes(&entry.path(), by_inode),
            Ok(metadata) => drop(by_inode.insert(metadata.ino(), metadata.len())),
            Err(_) => {}
        }
    }
}
