//! Reads the resource usage of a process from Linux.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::Context as _;

/// The unit of /proc/<pid>/stat on Linux, whatever the kernel's own tick is.
const TICK_US: u64 = 10_000;

/// User and system time that a process has used, in microseconds.
pub(crate) fn cpu_us(pid: u32) -> anyhow::Result<u64> {
    Ok(name_and_cpu_us(Path::new(&format!("/proc/{pid}/stat")))?.1)
}

/// The same of this process, by the names of its threads; those that have ended are one.
pub(crate) fn cpu_us_by_thread() -> anyhow::Result<BTreeMap<String, u64>> {
    let mut by_name = BTreeMap::new();
    for thread in std::fs::read_dir("/proc/self/task")? {
        let (name, us) = name_and_cpu_us(&thread?.path().join("stat"))?;
        *by_name.entry(name).or_default() += us;
    }
    let ended = cpu_us(std::process::id())?.saturating_sub(by_name.values().sum());
    by_name.insert("ended".to_owned(), ended);
    Ok(by_name)
}

fn name_and_cpu_us(stat: &Path) -> anyhow::Result<(String, u64)> {
    let stat = std::fs::read_to_string(stat)?;
    let (name, after_name) = stat.rsplit_once(')').context("a stat line has a name")?;
    let name = name.split_once('(').map_or(name, |(_, name)| name);
    let ticks: Vec<u64> =
        after_name.split_whitespace().skip(11).take(2).map(str::parse).collect::<Result<_, _>>()?;
    Ok((name.to_owned(), ticks.iter().sum::<u64>() * TICK_US))
}

/// Time that all processors were busy, in microseconds.
pub(crate) fn machine_busy_us() -> anyhow::Result<u64> {
    let [user, nice, system, _idle, _disk, interrupts, soft_interrupts, stolen] = machine_ticks()?;
    Ok((user + nice + system + interrupts + soft_interrupts + stolen) * TICK_US)
}

/// Time that the host of a virtual machine gave its processors to others, in microseconds.
pub(crate) fn machine_stolen_us() -> anyhow::Result<u64> {
    let [.., stolen] = machine_ticks()?;
    Ok(stolen * TICK_US)
}

fn machine_ticks() -> anyhow::Result<[u64; 8]> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    let first = stat.lines().next().context("it has a line for all processors")?;
    let ticks: Vec<u64> = first.split_whitespace().skip(1).map(str::parse).collect::<Result<_, _>>()?;
    ticks.first_chunk().copied().context("it has eight kinds of time")
}

/// Resident memory of a process, in bytes.
pub(crate) fn memory_bytes(pid: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("it has a VmRSS")?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib << 10)
}

/// What a user without privileges may still write where `path` is, in bytes.
pub(crate) fn disk_free_bytes(path: &Path) -> anyhow::Result<u64> {
    let disk = rustix::fs::statvfs(path)?;
    Ok(disk.f_bavail * disk.f_frsize)
}

/// What the files below a directory take, in bytes: one with several names once, and none that goes meanwhile.
pub(crate) fn disk_bytes(directory: &Path) -> u64 {
    let mut files = BTreeMap::new();
    sizes_below(directory, &mut files);
    files.values().sum()
}

fn sizes_below(directory: &Path, by_inode: &mut BTreeMap<u64, u64>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(of) if of.is_dir() => sizes_below(&entry.path(), by_inode),
            Ok(of) => drop(by_inode.insert(of.ino(), of.len())),
            Err(_) => {}
        }
    }
}
