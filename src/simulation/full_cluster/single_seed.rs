//! Runs one seed in this process and prints its result. `batch` parses this output.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{Clock, SystemClock};

use super::options::{Mode, Options};
use super::world::World;

/// The real-time limit for a seed, far above its normal duration.
const HANGS_AFTER: Duration = Duration::from_secs(600);

/// The first panic of any task. Tokio would otherwise swallow it.
static PANIC: Mutex<Option<String>> = Mutex::new(None);

pub(super) fn run(
    seed: u64,
    mode: Mode,
    skip: &BTreeSet<usize>,
    verbose: bool,
    of: Option<&str>,
) -> ExitCode {
    std::panic::set_hook(Box::new(|panic| {
        PANIC.lock().get_or_insert_with(|| panic.to_string().replace('\n', " "));
    }));
    std::thread::spawn(|| {
        // A spinning task stops virtual time, so only a real-time watchdog can end the process.
        std::thread::park_timeout(HANGS_AFTER);
        println!("  broken because it hangs");
        std::process::exit(3);
    });
    let options = Options::draw(seed, mode);
    let description = options.to_string();
    let mut world = World::new(seed, options, skip, verbose);
    world.history.trace = of.map(str::to_owned);
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| simulate(&mut world)));
    let panicked = || PANIC.lock().take().map(|panic| format!("panic: {panic}"));
    let failure = match outcome {
        Ok(Ok(())) => panicked(),
        Ok(Err(failure)) => panicked().or(Some(failure)),
        Err(_) => panicked().or(Some("panic".into())),
    };
    let (hash, events) = world.trace.value();
    let cpu = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let cpu = cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9;
    println!(
        "seed {seed}: {}.{:03} s simulated, {cpu:.2} s of CPU, {events} events, {} entries, {} \
         acknowledged, trace {hash:016x}, {}",
        world.now / 1000,
        world.now % 1000,
        world.applied_log.entries(),
        world.clients.acknowledged,
        if failure.is_some() { "BROKEN" } else { "passed" }
    );
    println!("  options: {description}");
    let mut covered: Vec<String> =
        world.covered.iter().map(|(event, count)| format!("{count} {event}")).collect();
    covered.extend(world.history.counts.report().lines().map(|line| line.trim().to_owned()));
    covered.push(format!(
        "{} records lost in power cuts",
        world.hosts.iter().map(|host| host.disk.lost_records()).sum::<u64>()
    ));
    println!("  met: {}", covered.join("; "));
    if let Some(failure) = &failure {
        println!("  broken at {} ms: {failure}", world.now);
    }
    if failure.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn simulate(world: &mut World) -> Result<(), String> {
    let real_time = SystemClock.monotonic();
    world.begin()?;
    if SystemClock.monotonic() != real_time {
        return Err("the real monotonic clock advances, so frozen_clock.c is not in effect".into());
    }
    if let Some(scenario) = world.options.scenario.clone() {
        world.check_liveness(&scenario)?;
        return world.end();
    }
    let fault_phase_end = world.options.fault_phase;
    while world.now < fault_phase_end {
        world.run_until((world.now + 100).min(fault_phase_end))?;
        if let Some(panic) = PANIC.lock().take() {
            return Err(format!("panic: {panic}"));
        }
    }
    world.end()
}
