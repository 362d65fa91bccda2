//! Findings on jobs that need a person, as the server reports them.

use raftsman_client::ClientError;
use raftsman_protocol::pb;

use super::Finding;
use crate::job::problems::description;

/// The rules whose problems are reported here, without waiting for their alarms. Other checks cover the rest.
const RULES: [&str; 5] = ["job_blocked", "step_failed", "job_late", "job_skipped", APPROVAL];
const APPROVAL: &str = "approval_pending";
const LISTED_MAX: usize = 20;

/// Whether [`findings`] replaces the finding on this alarm.
pub(super) fn covers(alarm: &pb::Alarm) -> bool {
    RULES.contains(&alarm.rule.as_str())
}

pub(super) fn unserved_groups(problems: &[pb::Problem]) -> Vec<Finding> {
    let unserved = problems.iter().filter(|problem| problem.rule == "no_tasktracker");
    unserved.map(|it| Finding::failed("node group", &it.node_group, &it.description, &it.remedy)).collect()
}

pub(super) fn findings(response: Result<pb::ListProblemsResponse, ClientError>) -> Vec<Finding> {
    let mut listed = match response {
        Ok(listed) => listed,
        Err(error) => {
            let found = format!("cannot read the problems of jobs: {error}");
            return vec![Finding::failed("jobs", "", found, "run `raftsman job problems`")];
        }
    };
    listed
        .problems
        .retain(|problem| RULES.contains(&problem.rule.as_str()) && problem.failure_group.is_empty());
    // A pending approval is no fault, so it must neither change the exit status nor hide a fault.
    let (approvals, faults): (Vec<_>, Vec<_>) =
        listed.problems.iter().partition(|problem| problem.rule == APPROVAL);
    let at_least = |is_cut_off| if is_cut_off { "at least " } else { "" };
    let finding = |problem: &&pb::Problem| {
        let count = if problem.runs > 1 {
            format!(" ({} runs have this cause)", problem.runs)
        } else {
            String::new()
        };
        let subject = format!("{}/{}", problem.node_group, problem.task_id);
        Finding::failed("jobs", &subject, format!("{}{count}", description(problem)), &problem.remedy)
    };
    let mut findings = Vec::from_iter(faults.iter().take(LISTED_MAX).map(finding));
    if faults.len() > LISTED_MAX {
        let found = format!("{}{} more problems", at_least(listed.incomplete), faults.len() - LISTED_MAX);
        findings.push(Finding::failed("jobs", "", found, "list them with `raftsman job problems`"));
    } else if faults.is_empty() && !listed.incomplete {
        findings.push(Finding::passed("jobs", "", "no job is blocked"));
    }
    // An incomplete search proves neither health nor a fault, so it does not change the exit status.
    if listed.incomplete {
        let found = "the search reached a limit, so jobs may have further problems; \
                     `raftsman job problems -g GROUP` searches one node group";
        findings.push(Finding::open("jobs", found.to_owned()));
    }
    if !approvals.is_empty() {
        let found = format!(
            "{}{} pending; `raftsman job approvals` lists them",
            at_least(listed.incomplete),
            approvals.len()
        );
        findings.push(Finding::open("approvals", found));
    }
    // Failures stay open for days, so they do not change the exit status.
    if listed.open_failures > 0 {
        let bound = at_least(listed.open_failures_incomplete);
        let found = format!("{bound}{} open; `raftsman job problems` lists them", listed.open_failures);
        findings.push(Finding::open("failures", found));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::tests::shown;
    use super::*;

    #[test]
    fn open_failures_are_counted_and_fail_no_check() {
        let problem =
            pb::Problem { rule: "job_skipped".into(), failure_group: "7".into(), ..Default::default() };
        let listed =
            pb::ListProblemsResponse { problems: vec![problem], open_failures: 3, ..Default::default() };
        assert_eq!(
            shown(&findings(Ok(listed))),
            "jobs |  | ok | no job is blocked\nfailures |  | open | 3 open; `raftsman job problems` lists them"
        );
    }

    #[test]
    fn incomplete_search_is_not_ok_and_its_count_is_a_lower_bound() {
        let listed = pb::ListProblemsResponse {
            open_failures: 10_000,
            incomplete: true,
            open_failures_incomplete: true,
            ..Default::default()
        };
        let text = shown(&findings(Ok(listed)));
        assert!(text.contains("| at least 10000 open;") && text.contains("reached a limit"), "{text}");
        assert!(!text.contains("| ok |"), "{text}");
    }
}
