//! What the commands that pause or suspend share: the flags for an end, the author's name, and the wording of a pause.

use raftsman_domain::{Clock, Millis, SystemClock};
use raftsman_protocol::pb::pause_end::End;
use raftsman_protocol::{duration, pb, timestamp};

use super::failure::Failure;
use super::json;
use super::output::warn;
use super::time_args::FutureTime;

/// The end of a pause or a suspension.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct PauseEndFlags {
    /// Resume automatically after this duration, such as 2h
    #[arg(long = "for", value_name = "DURATION", conflicts_with = "resume_at")]
    resume_after: Option<Millis>,
    /// Resume automatically at this time, such as +2h, 06:00 or 2031-04-05T06:00
    #[arg(long = "until", value_name = "TIME")]
    resume_at: Option<FutureTime>,
}

impl PauseEndFlags {
    pub(crate) fn is_given(self) -> bool {
        self.resume_after.is_some() || self.resume_at.is_some()
    }

    /// Returns the end for a request. A duration counts from the cluster's time.
    ///
    /// # Errors
    /// Fails if the end is not in the future, or if the cluster would ignore it.
    pub(crate) fn resolve(self) -> Result<Option<pb::PauseEnd>, Failure> {
        let end = match (self.resume_after, self.resume_at) {
            (None, None) => return Ok(None),
            (Some(after), _) if after.is_zero() => {
                return Err(Failure::usage("--for", "is zero; give a duration such as 2h"));
            }
            (Some(after), _) => End::After(duration(after)),
            (None, Some(FutureTime::In(after))) if !after.is_zero() => End::After(duration(after)),
            (None, Some(time)) => {
                let until = time.resolve("--until", None)?;
                if until <= SystemClock.wall() {
                    let problem =
                        format!("{until} is in the past; give a later time, or one from now such as +2h");
                    return Err(Failure::usage("--until", problem));
                }
                End::Time(timestamp(until))
            }
        };
        Ok(Some(pb::PauseEnd { end: Some(end) }))
    }

    /// Like [`PauseEndFlags::resolve`], but always as a time, so that several requests have the same end.
    ///
    /// # Errors
    /// The same.
    pub(crate) fn resolve_to_time(self) -> Result<Option<pb::PauseEnd>, Failure> {
        Ok(self.resolve()?.map(|end| match end.end {
            Some(End::After(after)) => {
                pb::PauseEnd { end: Some(End::Time(timestamp(SystemClock.wall() + json::millis(after)))) }
            }
            Some(End::Time(_)) | None => end,
        }))
    }
}

/// Warns that the requested end does not apply, because an earlier pause lasts at least as long.
pub(crate) fn warn_of_longer_pause(until: Option<prost_types::Timestamp>, resume_command: &str) {
    let lasts =
        if until.is_some() { format!("lasts until {}", json::time(until)) } else { "has no end".to_owned() };
    warn(format_args!("an earlier pause {lasts}, and is not shortened; lift it with `{resume_command}`"));
}

/// Returns `user@host` for the caller, leaving out any part that is unknown.
pub(crate) fn caller_name() -> String {
    let user = std::env::var("USER").unwrap_or_default();
    let host = hostname::get().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
    let caller_name = match (user.is_empty(), host.is_empty()) {
        (false, false) => format!("{user}@{host}"),
        _ => user + &host,
    };
    caller_name.chars().filter(|c| !c.is_control()).take(100).collect()
}

/// Describes a pause as `by ann until TIME: reason`.
pub(crate) fn describe(hold: &pb::Hold) -> String {
    let by = if hold.by.is_empty() { String::new() } else { format!("by {} ", hold.by) };
    let end = if hold.until_time.is_some() {
        format!("until {}", json::time(hold.until_time))
    } else {
        "without an end".into()
    };
    let reason = if hold.reason.is_empty() { String::new() } else { format!(": {}", hold.reason) };
    format!("{by}{end}{reason}")
}

/// Like [`describe`], for the pause of a node group, which may be that of all groups.
pub(crate) fn describe_for_group(hold: &pb::Hold) -> String {
    format!("{}{}", if hold.all_groups { "with all groups " } else { "" }, describe(hold))
}
