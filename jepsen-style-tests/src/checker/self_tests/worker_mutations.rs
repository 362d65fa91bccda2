//! Mutations for the rules about drains, about results behind a balancer, and about the workers and clients of other SDKs. Each names the message that it
//! must cause, because several checks share one rule.

use serde_json::{Value, json};

use super::fake_cluster::valid_evidence;
use super::mutations::evaluate;
use crate::checker::evidence::Evidence;
use crate::checker::{Analysis, End, Verdict};
use crate::cluster::language::Language;
use crate::history::format::{
    Answer, AnswerOutcome, BALANCER, EventKind, Exec, ExecEvent, Fault, FaultEdge, FaultOutcome,
};

const SECOND: u64 = 1_000_000_000;

/// The rule, a part of its first message, and the change of the evidence.
type Mutation = (&'static str, &'static str, fn(&mut Evidence));

const MUTATIONS: &[Mutation] = &[
    ("L6", "did not exit cleanly", |evidence| {
        evidence.info.deploys[0].failure = Some("exit status: 1".into())
    }),
    ("L6", "was idle from", |evidence| evidence.info.deploys[0].ended_ns += 10 * SECOND),
    ("L6", "before the drain timeout", |evidence| evidence.info.deploys[0].drain_timeout_ns += SECOND),
    ("L6", "before the drain timeout", |evidence| evidence.info.deploys[0].signalled_ns = None),
    ("L6", "beyond the drain timeout", |evidence| interrupt(evidence).t += 5 * SECOND),
    ("L6", "without stopping a job", |evidence| interrupt(evidence).pid += 1),
    ("L6", "started", |evidence| {
        let exec = interrupt(evidence);
        (exec.ev, exec.t) = (ExecEvent::Begin, exec.t + 5 * SECOND);
    }),
    ("L6", "neither reported nor returned", |evidence| {
        replace_commands(evidence, "return", |fields| json!({"reclaim": fields}));
    }),
    ("L6", "wrong reason", |evidence| {
        replace_commands(
            evidence,
            "return",
            |fields| json!({"return": {"executions": fields["executions"]}}),
        );
    }),
    ("L6", "dispatched to the drained w2", |evidence| {
        replace_commands(
            evidence,
            "drain",
            |_| json!({"drain": {"node_group": "g", "identity": "w2", "leave": true}}),
        );
    }),
    ("L6", "left it to the leader", lose_draining_tracker),
    ("F1", "never reported it", |evidence| {
        lose_draining_tracker(evidence);
        interrupt(evidence).ev = ExecEvent::End;
    }),
    ("F3", "answered Stale", |evidence| {
        answer(evidence, AnswerOutcome::Accepted).outcome = AnswerOutcome::Stale
    }),
    ("F3", "answered Accepted", |evidence| {
        answer(evidence, AnswerOutcome::Stale).outcome = AnswerOutcome::Accepted
    }),
    ("F3", "no such completion", |evidence| answer(evidence, AnswerOutcome::Stale).execution = 1),
    ("F3", "recorded no answer", |evidence| {
        evidence.info.nemeses.push(BALANCER.into());
        evidence.answers.clear();
    }),
    ("X1", "no job was submitted by python", |evidence| {
        evidence.info.languages.insert(Language::Python, vec!["w2".into()]);
    }),
    ("X1", "no job was executed by rust", |evidence| {
        evidence.info.languages.insert(Language::Rust, vec!["w9".into()]);
    }),
    ("B1", "was rejected", |evidence| {
        let submit =
            evidence.history.iter_mut().find(|event| event.kind == EventKind::Ok && event.f == "submit");
        submit.unwrap().kind = EventKind::Fail;
    }),
    ("B2", "more jobs than submits", |evidence| {
        replace_commands(evidence, "submit", |fields| {
            let mut fields = fields.clone();
            fields["jobs"][0]["task_id"] = json!("t1");
            json!({"submit": fields})
        });
    }),
];

#[test]
fn each_mutation_causes_its_message() {
    let valid = valid_evidence(0);
    for (rule, message, mutate) in MUTATIONS {
        let mut evidence = valid.clone();
        mutate(&mut evidence);
        let (verdict, text) = finding_of(&evidence, rule);
        assert!(
            verdict >= Verdict::Unknown && text.contains(message),
            "{rule}, {message}: {verdict:?} {text}"
        );
    }
}

#[test]
fn only_a_fault_that_can_reach_the_tasktracker_excuses_a_failed_drain() {
    let mut failed = valid_evidence(0);
    failed.info.deploys[0].failure = Some("exit status: 1".into());
    let at = failed.info.deploys[0].requested_ns;
    for (kind, target, expected) in [
        ("tracker-cut", "w1", Verdict::Valid),
        ("partition", "n1", Verdict::Valid),
        ("tracker-cut", "w2", Verdict::Invalid),
        ("kill", "n1", Verdict::Invalid),
    ] {
        let mut evidence = failed.clone();
        add_fault(&mut evidence, kind, target, at);
        assert_eq!(finding_of(&evidence, "L6").0, expected, "{kind} of {target}");
    }
}

#[test]
fn a_power_loss_excuses_a_lost_result_only_without_syncs() {
    let mut lost = valid_evidence(0);
    let end = lost.execs.iter().find(|exec| exec.ev == ExecEvent::End).unwrap().clone();
    lost.execs.push(Exec { execution: 1, ..end.clone() });
    for (language, kind, expected) in [
        (Language::Python, "tracker-power", Verdict::Valid),
        (Language::Python, "tracker-kill", Verdict::Invalid),
        (Language::Rust, "tracker-power", Verdict::Invalid),
    ] {
        let mut evidence = lost.clone();
        evidence.info.languages = [(language, vec![end.tracker.clone()])].into();
        add_fault(&mut evidence, kind, &end.tracker, end.t + 2 * SECOND);
        assert_eq!(finding_of(&evidence, "F1").0, expected, "{kind} of {language:?}");
    }
}

#[test]
fn execution_that_its_tasktracker_lacks_must_end_soon_after_the_faults() {
    let mut stuck = valid_evidence(0);
    let analysis = Analysis::new(&stuck);
    let last = analysis.trace.executions.last().unwrap();
    let (execution, Some((completion, End::Completed(_)))) = (last.id.0, last.ended) else {
        panic!("{last:?}")
    };
    for log in stuck.logs.values_mut() {
        log.retain(|entry| entry.index < completion);
    }
    let ended = stuck.info.drained_ns;
    stuck.info.drained_ns += 30 * SECOND;
    let observed: [(&[ExecEvent], _); 3] = [
        (&[ExecEvent::Begin, ExecEvent::End], Verdict::Invalid),
        (&[], Verdict::Invalid),
        (&[ExecEvent::Begin], Verdict::Valid),
    ];
    for (events, expected) in observed {
        let mut evidence = stuck.clone();
        evidence.execs.retain(|exec| exec.execution != execution || events.contains(&exec.ev));
        assert_eq!(finding_of(&evidence, "L7").0, expected, "{events:?}");
        add_fault(&mut evidence, "leader-pause", "n1", ended + 15 * SECOND);
        assert_eq!(finding_of(&evidence, "L7").0, Verdict::Valid, "{events:?} and a fault");
    }
}

fn finding_of(evidence: &Evidence, rule: &str) -> (Verdict, String) {
    let (_, verdict, text) = evaluate(evidence).1.into_iter().find(|finding| finding.0 == rule).unwrap();
    (verdict, text)
}

/// Returns the interrupt at the drain timeout.
fn interrupt(evidence: &mut Evidence) -> &mut Exec {
    evidence.execs.iter_mut().rfind(|exec| exec.ev == ExecEvent::Interrupted).unwrap()
}

fn answer(evidence: &mut Evidence, outcome: AnswerOutcome) -> &mut Answer {
    evidence.answers.iter_mut().find(|answer| answer.outcome == outcome).unwrap()
}

/// Makes the return before the end of the drain one of the leader.
fn lose_draining_tracker(evidence: &mut Evidence) {
    replace_commands(
        evidence,
        "tracker_offline",
        |fields| json!({"tracker_offline": {"session": fields["session"], "reason": "silent"}}),
    );
}

fn replace_commands(evidence: &mut Evidence, name: &str, replacement: fn(&Value) -> Value) {
    for applied in evidence.logs.values_mut().flatten().flat_map(|entry| &mut entry.commands) {
        if let Some(fields) = applied.command.get(name) {
            applied.command = replacement(fields);
        }
    }
}

fn add_fault(evidence: &mut Evidence, kind: &str, target: &str, t: u64) {
    evidence.faults.extend([(t, FaultEdge::Start), (t + 1, FaultEdge::Stop)].map(|(t, f)| Fault {
        t,
        id: 99,
        f,
        kind: kind.into(),
        detail: String::new(),
        targets: vec![target.into()],
        outcome: FaultOutcome::Installed,
    }));
}
