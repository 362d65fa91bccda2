//! Parses the `--fault` option, for example `tracker-cut:at=4000,hold=5500,aim=leader,variant=1,measure=0`.
//! Times are in milliseconds. Numbers default to 0, and `aim` defaults to the leader.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context as _;

use super::schedule::{FaultTarget, PlannedFault};
use crate::nemesis::Nemesis;

impl FromStr for PlannedFault {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<PlannedFault> {
        let (nemesis, rest) = text.split_once(':').unwrap_or((text, ""));
        let nemesis = <Nemesis as clap::ValueEnum>::from_str(nemesis, false);
        let nemesis = nemesis.map_err(|_| anyhow::anyhow!("{text}: unknown nemesis"))?;
        anyhow::ensure!(
            nemesis.track().is_some(),
            "{text}: this nemesis applies to the whole test run; use --nemesis"
        );
        let aim = FaultTarget::Leader;
        let mut plan =
            PlannedFault { nemesis, at: Duration::ZERO, hold: Duration::ZERO, aim, variant: 0, measure: 0 };
        for pair in rest.split(',').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair
                .split_once('=')
                .with_context(|| format!("{text}: expected KEY=VALUE instead of {pair}"))?;
            let wrong = || {
                format!(
                    "{text}: invalid value in {pair}; at and hold take milliseconds, variant and \
                     measure take a number, and aim takes leader, all, 0, 1 or 2"
                )
            };
            match name {
                "at" => plan.at = Duration::from_millis(value.parse().with_context(wrong)?),
                "hold" => plan.hold = Duration::from_millis(value.parse().with_context(wrong)?),
                "variant" => plan.variant = value.parse().with_context(wrong)?,
                "measure" => plan.measure = value.parse().with_context(wrong)?,
                "aim" => {
                    plan.aim = match value {
                        "leader" => FaultTarget::Leader,
                        "all" => FaultTarget::All,
                        number => {
                            FaultTarget::One(number.parse().ok().filter(|one| *one < 3).with_context(wrong)?)
                        }
                    }
                }
                _ => anyhow::bail!("{text}: unknown key {name}; use at, hold, aim, variant or measure"),
            }
        }
        Ok(plan)
    }
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PlannedFault { nemesis, at, hold, aim, variant, measure } = self;
        let aim = match aim {
            FaultTarget::Leader => "leader".to_owned(),
            FaultTarget::All => "all".to_owned(),
            FaultTarget::One(number) => number.to_string(),
        };
        let (nemesis, at, hold) = (nemesis.name(), at.as_millis(), hold.as_millis());
        write!(out, "{nemesis}:at={at},hold={hold},aim={aim},variant={variant},measure={measure}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_fault_round_trips() {
        let text = "tracker-cut:at=4000,hold=5500,aim=2,variant=1,measure=3";
        assert_eq!(text.parse::<PlannedFault>().unwrap().to_string(), text);
        let short: PlannedFault = "kill:at=5".parse().unwrap();
        assert_eq!(short.to_string(), "kill:at=5,hold=0,aim=leader,variant=0,measure=0");
    }

    #[test]
    fn invalid_faults_are_rejected() {
        for wrong in ["nothing", "snapshot", "kill:at", "kill:at=soon", "kill:aim=3", "kill:speed=1"] {
            assert!(wrong.parse::<PlannedFault>().is_err(), "{wrong}");
        }
    }
}
