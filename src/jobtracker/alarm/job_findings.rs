//! Decides which alarms stand for the problems of jobs. A few similar problems each get their own, because each has its
//! own command. Many share a summary. Pure.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{AlarmSubject, JobId};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::limits::{ALARM_CHANGES_MAX, ALARM_SUBJECTS_MAX};

use super::evaluate::Finding;
use super::job_rules::JobRules;
use crate::health::{Condition, Problem};
use crate::node_state::alarms::{AlarmKey, AlarmRows};

/// How many similar problems have their own alarms.
const SEPARATE_MAX: usize = 5;
/// How many new alarms one evaluation proposes. The rest of the command is left for recoveries, which are what
/// makes room in a full rule.
const NEW_ALARMS_MAX: usize = ALARM_CHANGES_MAX / 2;

/// Returns the findings by alarm. Of the problems that share an alarm, the first is named.
pub(super) fn of(
    rules: &JobRules<'_>,
    mut problems: Vec<Problem>,
    raised: &AlarmRows,
) -> BTreeMap<AlarmKey, (Finding, AlarmJob)> {
    problems.retain(|problem| rules.reports(problem));
    let explained: BTreeSet<JobId> = problems
        .iter()
        .filter(|problem| problem.condition < Condition::Failed)
        .map(|problem| problem.job)
        .collect();
    problems.retain(|problem| {
        rules.is_due(problem) && !(problem.is_consequence && explained.contains(&problem.job))
    });
    let (kept, new): (Vec<_>, Vec<_>) =
        assign(problems, raised).into_iter().partition(|(key, _)| raised.contains_key(key));

    // The rules take turns, so that a flood of one cannot delay the others. A full rule proposes one alarm for each
    // node group, which gets a reserved subject or overflows.
    let mut turns = Vec::new();
    for of_rule in new.chunk_by(|(one, _), (other, _)| one.0 == other.0) {
        let rule = of_rule[0].0.0;
        let room = ALARM_SUBJECTS_MAX.saturating_sub(raised.keys().filter(|key| key.0 == rule).count());
        let mut groups = BTreeSet::new();
        let proposed = of_rule.iter().enumerate().filter(|(position, (_, problem))| {
            groups.insert(problem.spec.node_group.clone()) || *position < room
        });
        turns.extend(proposed.map(|(_, alarm)| alarm).enumerate());
    }
    turns.sort_by_key(|(turn, _)| *turn);
    let new = turns.into_iter().take(NEW_ALARMS_MAX).map(|(_, alarm)| alarm);
    let finding = |(key, problem): &(AlarmKey, Problem)| {
        (key.clone(), (rules.finding(key.clone(), problem), problem.alarm_job()))
    };
    kept.iter().chain(new).map(finding).collect()
}

/// A raised alarm keeps its problem, so that it never recovers only because a summary has taken over. Once few problems
/// of a summary remain, they get their own alarms.
fn assign(problems: Vec<Problem>, raised: &AlarmRows) -> BTreeMap<AlarmKey, Problem> {
    let mut similar = BTreeMap::<AlarmKey, BTreeSet<AlarmSubject>>::new();
    for problem in &problems {
        if let Some(rule) = problem.rule {
            similar.entry((rule, problem.summary_subject())).or_default().insert(problem.subject());
        }
    }
    let mut assigned = BTreeMap::<AlarmKey, Problem>::new();
    for problem in problems {
        let Some(rule) = problem.rule else { continue };
        let (own, summary, runs) =
            ((rule, problem.subject()), (rule, problem.summary_subject()), problem.runs);
        let is_separate =
            raised.contains_key(&own) || similar.get(&summary).is_some_and(|all| all.len() <= SEPARATE_MAX);
        assigned
            .entry(if is_separate { own } else { summary })
            .and_modify(|first| first.runs += runs)
            .or_insert(problem);
    }
    assigned
}
