//! Pauses a TaskTracker while its host is overloaded (LTS's machine resource check). Running jobs continue,
//! but no new ones are accepted.
//!
//! The logic is pure: host samples go in and state changes come out. A threshold must be exceeded in two
//! consecutive samples, so a short spike does not pause the TaskTracker. It resumes when all values are 10%
//! below their thresholds; this hysteresis prevents flapping.

use std::fmt;
use std::time::Duration;

use raftsman_domain::FieldError;
use raftsman_platform::MachineInfo;

/// The interval between samples of the host.
pub(super) const PERIOD: Duration = Duration::from_secs(1);
/// The number of consecutive samples above a threshold that pauses the TaskTracker.
const SAMPLES_TO_PAUSE: u32 = 2;
/// The fraction of its threshold that every value must fall to before the TaskTracker resumes.
const REOPEN_AT: f64 = 0.9;

/// The host load above which a TaskTracker accepts no new jobs. `None`, the default, disables a threshold.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Thresholds {
    /// CPU usage across all cores in percent, from 1 to 100 (LTS: `lb.cpuUsedRate.max`).
    pub cpu_percent: Option<f64>,
    /// The share of the host's memory that is not available, in percent from 1 to 100 (LTS:
    /// `lb.memoryUsedRate.max`).
    pub memory_percent: Option<f64>,
    /// The one-minute load average per CPU, from 0.01 to 1000. For example, 1.5 means 1.5 runnable tasks per
    /// CPU.
    pub load_per_cpu: Option<f64>,
}

impl Thresholds {
    pub(super) fn is_empty(&self) -> bool {
        *self == Thresholds::default()
    }

    /// # Errors
    /// Returns the first threshold that is out of range.
    pub(super) fn check(&self) -> Result<(), FieldError> {
        let percents = [("cpu_percent", self.cpu_percent), ("memory_percent", self.memory_percent)];
        for (field, percent) in percents {
            if let Some(percent) = percent.filter(|percent| !(1.0..=100.0).contains(percent)) {
                return Err(FieldError::new(field, format!("is {percent}; must be between 1 and 100")));
            }
        }
        match self.load_per_cpu {
            Some(load) if !(0.01..=1000.0).contains(&load) => {
                Err(FieldError::new("load_per_cpu", format!("is {load}; must be between 0.01 and 1000")))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns each configured threshold with the host's current value in the same unit.
    fn measures(&self, machine: &MachineInfo) -> impl Iterator<Item = Measurement> {
        let processors = f64::from(machine.processors.max(1));
        [
            ("CPU", "%", machine.cpu_busy * 100.0, self.cpu_percent),
            ("memory", "%", machine.memory_used() * 100.0, self.memory_percent),
            ("load per CPU", "", machine.load[0] / processors, self.load_per_cpu),
        ]
        .into_iter()
        .filter_map(|(name, unit, value, max)| Some(Measurement { name, unit, value, max: max? }))
    }
}

struct Measurement {
    name: &'static str,
    unit: &'static str,
    value: f64,
    max: f64,
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Measurement { name, unit, value, max } = self;
        write!(f, "{name} is {value:.1}{unit}, over {max}{unit}")
    }
}

/// Tracks whether the TaskTracker is paused and how many consecutive samples exceeded a threshold.
#[derive(Debug)]
pub(super) struct ResourceGate {
    thresholds: Thresholds,
    samples_above: u32,
    closed: bool,
}

/// The state change that a sample caused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GateChange {
    /// Stop accepting new jobs, for this reason.
    Close(String),
    Open,
}

impl ResourceGate {
    pub(super) fn new(thresholds: Thresholds) -> ResourceGate {
        ResourceGate { thresholds, samples_above: 0, closed: false }
    }

    pub(super) fn observe(&mut self, machine: &MachineInfo) -> Option<GateChange> {
        let exceeded = self.thresholds.measures(machine).find(|measure| measure.value > measure.max);
        if self.closed {
            let is_low = |measure: Measurement| measure.value <= measure.max * REOPEN_AT;
            if !self.thresholds.measures(machine).all(is_low) {
                return None;
            }
            (self.closed, self.samples_above) = (false, 0);
            return Some(GateChange::Open);
        }
        let Some(exceeded) = exceeded else {
            self.samples_above = 0;
            return None;
        };
        self.samples_above += 1;
        if self.samples_above < SAMPLES_TO_PAUSE {
            return None;
        }
        self.closed = true;
        Some(GateChange::Close(exceeded.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn machine(cpu_busy: f64, memory_available_bytes: u64, load: f64) -> MachineInfo {
        MachineInfo {
            processors: 4,
            cpu_busy,
            memory_bytes: 10 * GIB,
            memory_available_bytes,
            load: [load, 0.0, 0.0],
        }
    }

    fn changes(thresholds: Thresholds, samples: &[MachineInfo]) -> Vec<Option<GateChange>> {
        let mut gate = ResourceGate::new(thresholds);
        samples.iter().map(|machine| gate.observe(machine)).collect()
    }

    fn close(why: &str) -> Option<GateChange> {
        Some(GateChange::Close(why.into()))
    }

    #[test]
    fn spike_is_ignored_and_work_resumes_ten_percent_below_the_threshold() {
        let thresholds = Thresholds { cpu_percent: Some(90.0), ..Thresholds::default() };
        let busy = [0.95, 0.5, 0.95, 0.96, 0.88, 0.82, 0.81, 0.95].map(|cpu| machine(cpu, GIB, 0.0));
        let observed = changes(thresholds, &busy);
        let expected =
            [None, None, None, close("CPU is 96.0%, over 90%"), None, None, Some(GateChange::Open), None];
        assert_eq!(observed, expected);
    }

    /// LTS compared a fraction of 0 to 1 with 90 and never paused.
    #[test]
    fn memory_is_compared_in_percent() {
        let thresholds = Thresholds { memory_percent: Some(90.0), ..Thresholds::default() };
        let full = machine(0.0, GIB / 2, 0.0);
        assert_eq!(changes(thresholds, &[full, full])[1], close("memory is 95.0%, over 90%"));
        let roomy = machine(0.0, 2 * GIB, 0.0);
        assert_eq!(changes(thresholds, &[roomy, roomy, roomy]), [None, None, None]);
    }

    #[test]
    fn load_is_per_cpu_and_all_values_must_drop_to_resume() {
        let thresholds =
            Thresholds { cpu_percent: Some(90.0), memory_percent: None, load_per_cpu: Some(2.0) };
        let loaded = machine(0.1, GIB, 9.0);
        let busy = machine(0.89, GIB, 1.0);
        let calm = machine(0.5, GIB, 1.0);
        let observed = changes(thresholds, &[loaded, loaded, busy, calm]);
        assert_eq!(observed[1], close("load per CPU is 2.2, over 2"));
        assert_eq!(observed[2..], [None, Some(GateChange::Open)]);
    }

    #[test]
    fn invalid_threshold_is_reported() {
        let invalid =
            |thresholds: Thresholds| thresholds.check().expect_err("the threshold is invalid").to_string();
        let fraction = Thresholds { memory_percent: Some(0.9), ..Thresholds::default() };
        assert_eq!(invalid(fraction), "memory_percent: is 0.9; must be between 1 and 100");
        let nan = Thresholds { load_per_cpu: Some(f64::NAN), ..Thresholds::default() };
        assert_eq!(invalid(nan), "load_per_cpu: is NaN; must be between 0.01 and 1000");
        assert!(Thresholds::default().check().is_ok() && Thresholds::default().is_empty());
    }
}
