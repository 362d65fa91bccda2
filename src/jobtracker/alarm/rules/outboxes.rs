//! The rules about outboxes. The subject of each alarm is the name of its outbox.

use raftsman_domain::AlarmRule;
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::schema::limits::ALARM_TEXT_BYTES_MAX;

use super::{FindingLevel, Findings, format_duration, integer, ms};
use crate::node_state::outboxes::{OutboxOptions, OutboxState, OutboxStatus};

pub(super) fn check(findings: &mut Findings<'_>, options: &OutboxOptions, status: &OutboxStatus) {
    let name = options.name.as_str();
    let mut raise = |rule, value, text| findings.add(rule, name, FindingLevel::Breached, (value, 1), text);
    match &status.state {
        OutboxState::Unreachable { error, attempts } => {
            let text =
                format!("outbox {name} is not drained: {}; check its database and its URL", one_line(error));
            raise(AlarmRule::OutboxUnreachable, i64::from(*attempts), text);
        }
        OutboxState::Claimed(cluster) => {
            let text = format!(
                "outbox {name} is not drained, because cluster {} has claimed its table; check its URL, or move the \
                 claim with `raftsman outbox claim`",
                one_line(cluster)
            );
            raise(AlarmRule::OutboxClaimed, 1, text);
        }
        OutboxState::Connecting | OutboxState::Standby | OutboxState::Draining => {}
    }
    let Some(survey) = &status.survey else { return };
    if let Some((sequence, error)) = &survey.first_rejected {
        let count = if survey.is_partial {
            format!("at least {}", survey.rejected)
        } else {
            format!("{} in all", survey.rejected)
        };
        let text = format!(
            "outbox {name} has rejected rows ({count}); row {sequence}: {}; correct them and set error to NULL, or delete them",
            one_line(error)
        );
        raise(AlarmRule::OutboxRejected, integer(survey.rejected), text);
    }
    let text = format!(
        "the first row of outbox {name} has waited {} (threshold: {}); check whether its node group is full or \
         rate limited, or disk space is low",
        format_duration(survey.lag),
        format_duration(options.lag_max)
    );
    findings.check_threshold(AlarmRule::OutboxLag, name, (ms(survey.lag), ms(options.lag_max)), text);
}

fn one_line(text: &str) -> String {
    truncate_utf8(text.replace(char::is_control, " "), ALARM_TEXT_BYTES_MAX * 2 / 3)
}
