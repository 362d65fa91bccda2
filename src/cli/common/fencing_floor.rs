//! The `--fencing-floor` flag of the commands that start a new cluster from old data.

use raftsman_domain::{Position, Timestamp};
use raftsman_jobtracker::backup::IdFloor;

#[derive(Debug, clap::Args)]
pub(crate) struct FencingFloor {
    /// Keep all new fencing tokens above this token or execution id. Needed only if a clock is or was wrong
    #[arg(long, value_name = "TOKEN", value_parser = parse)]
    fencing_floor: Option<u64>,
}

impl FencingFloor {
    pub(crate) fn at(&self, now: Timestamp) -> IdFloor {
        IdFloor { now, above_token: self.fencing_floor.unwrap_or_default() }
    }

    /// Returns the option with a leading space, for a printed command. It is empty if no floor was given.
    pub(crate) fn to_argument(&self) -> String {
        self.fencing_floor.map(|token| format!(" --fencing-floor {token}")).unwrap_or_default()
    }
}

fn parse(text: &str) -> Result<u64, String> {
    let token = text.parse().ok().or_else(|| text.parse().ok().map(Position::as_u64));
    let token = token.ok_or("expected a fencing token such as 44040192, or an execution id such as 42.0")?;
    // Higher floors would leave a new cluster less than a year of ids.
    const TOKEN_MAX: u64 = 8_800_000_000_000_000_000;
    if token > TOKEN_MAX {
        return Err(format!("the highest floor is {TOKEN_MAX}, since tokens must stay below 2^63"));
    }
    Ok(token)
}
