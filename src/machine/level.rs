//! The feature level: which changes in what `apply` does, and in what the log and the tables hold, are switched on.
//!
//! While a cluster is upgraded, nodes of two releases apply the same log and compare digests. So what a release adds hangs on a
//! level, which is a row like any other: every node switches it on at the same entry. A new cluster begins at the highest that all of
//! its nodes know; after an upgrade an operator raises it when no node will go back (docs/operations.md). It never falls.
//!
//! | level | since it | what it switches on |
//! |---|---|---|
//! | 1 | the first release | |
//! | 2 | data directories of format 2 | `Once`: acts that carry no key of their own are done once, whoever leads |
//! | 3 | the release with tokens | `SetToken`: who may call is in the log |
//! | 4 | the release with an audit | `By`: who wanted an act is in the log, and `Note` what no other command does; the limits of the audit; who submitted a job, and its secret params; alarms that the first release does not know |
//! | 5 | the release that forgets in ranges | `Expire` takes jobs away together that lie side by side |
//! | 6 | the release whose leader looks for what is old | `Forget`: replicas do not read the jobs that they forget |

use super::Command;
use super::command::Update;
use super::token::SetToken;
use crate::domain::AlarmRule;

/// The level of a cluster that the first release made, and where every log begins.
pub const FIRST: u32 = 1;
/// `Command::Once` may be in the log.
pub const ONCE: u32 = 2;
/// `Command::SetToken` may be in the log.
pub const TOKENS: u32 = 3;
/// `Command::By` and `Command::Note` may be in the log, the limits of the audit, who submitted a job, and its secret params.
pub const AUDIT: u32 = 4;
/// `Expire` forgets jobs in ranges.
pub const TOGETHER: u32 = 5;
/// `Command::Forget` may be in the log.
pub const FORGET: u32 = 6;
/// The highest that this release knows.
pub const NEWEST: u32 = 6;

impl Command {
    /// From which level on it may be in the log.
    pub fn level(&self) -> u32 {
        match self {
            Command::Submit(submit) if submit.jobs.iter().any(|job| job.has_grown()) => AUDIT,
            Command::Update(Update { patch: Some(patch), .. }) if patch.secret_params.is_some() => AUDIT,
            Command::SilenceAlarm(silence) if silence.rule > AlarmRule::FeedbackBacklog => AUDIT,
            Command::ClientOpen(_)
            | Command::Submit(_)
            | Command::Cancel(_)
            | Command::Terminate(_)
            | Command::Retry(_)
            | Command::Suspend(_)
            | Command::Resume(_)
            | Command::Trigger(_)
            | Command::Delete(_)
            | Command::Update(_)
            | Command::TrackerOnline(_)
            | Command::TrackerOffline(_)
            | Command::Dispatch(_)
            | Command::Return(_)
            | Command::Complete(_)
            | Command::Reclaim(_)
            | Command::Plan(_)
            | Command::Tick
            | Command::BizLog(_)
            | Command::Expire
            | Command::FeedbackHeard(_)
            | Command::FeedbackFailed(_)
            | Command::FeedbackRetry(_)
            | Command::FeedbackDrop(_)
            | Command::DeleteGroup(_)
            | Command::PauseQueue(_)
            | Command::ResumeQueue(_)
            | Command::Drain(_)
            | Command::Undrain(_)
            | Command::SetSlots(_)
            | Command::Stats(_)
            | Command::SetAlarms(_)
            | Command::AlarmsTold(_)
            | Command::SilenceAlarm(_) => FIRST,
            Command::SetLimits(set) if set.is_as_released() => FIRST,
            Command::SetLimits(_) | Command::Note(_) => AUDIT,
            // It brings the level itself: whoever cannot read it must not go on.
            Command::RaiseLevel(_) => FIRST,
            Command::Once(once) => once.act.level().max(ONCE),
            Command::SetToken(_) => TOKENS,
            Command::Forget(_) => FORGET,
            Command::By(by) => by.act.level().max(AUDIT),
        }
    }

    /// Whether it is an act without a key of its own, so that [`Command::Once`] can carry it.
    pub const fn takes_once(&self) -> bool {
        matches!(
            self,
            Command::SetLimits(_)
                | Command::FeedbackRetry(_)
                | Command::FeedbackDrop(_)
                | Command::DeleteGroup(_)
                | Command::PauseQueue(_)
                | Command::ResumeQueue(_)
                | Command::Drain(_)
                | Command::Undrain(_)
                | Command::SetSlots(_)
                | Command::SilenceAlarm(_)
                | Command::SetToken(_)
        )
    }

    /// Whether people and programs ask for it as an act on what is there, so that [`Command::By`] can carry it. Submits are
    /// none: there are too many of them.
    pub fn is_somebodys(&self) -> bool {
        match self {
            Command::Cancel(_)
            | Command::Terminate(_)
            | Command::Retry(_)
            | Command::Suspend(_)
            | Command::Resume(_)
            | Command::Trigger(_)
            | Command::Delete(_)
            | Command::Update(_)
            | Command::Note(_) => true,
            // Nodes look for a higher level before they apply it, and find it alone.
            Command::RaiseLevel(_) | Command::SetToken(SetToken::Used(_)) | Command::By(_) => false,
            Command::Once(once) => once.act.is_somebodys(),
            act => act.takes_once(),
        }
    }
}
