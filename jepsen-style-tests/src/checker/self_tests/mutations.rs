//! Mutation tests of the checker. The evidence of a correct cluster is valid for every seed, and each
//! mutation of it is detected by the intended rule.

use serde_json::{Value, json};

use super::fake_cluster::{NODES, valid_evidence};
use crate::checker::evidence::{CrashMarker, Evidence, NodeDigest};
use crate::checker::values::Id;
use crate::checker::{Analysis, RuleFinding, Verdict, check};
use crate::history::format::{
    AppliedEntry, DNS_FAILOVER, Event, EventKind, Exec, ExecEvent, FaultEdge, HARMLESS, PERMANENT,
};

pub(super) fn evaluate(evidence: &Evidence) -> (Verdict, Vec<(&'static str, Verdict, String)>) {
    let analysis = Analysis::new(evidence);
    let (verdict, findings) = check(&analysis);
    let reported = findings.into_iter().map(|RuleFinding { rule, finding }| {
        let why = finding.examples.first().or(finding.doubts.first()).cloned().unwrap_or_default();
        (rule.id, finding.verdict(), why)
    });
    (verdict, reported.collect())
}

#[test]
fn correct_cluster_is_valid_and_exercises_every_rule() {
    for seed in 0..10 {
        println!("seed {seed}");
        let evidence = valid_evidence(seed);
        let (verdict, reported) = evaluate(&evidence);
        let wrong: Vec<_> = reported.iter().filter(|one| one.1 > Verdict::NotExercised).collect();
        assert_eq!(verdict, Verdict::Valid, "seed {seed}: {wrong:#?}");
        let idle: Vec<&str> =
            reported.iter().filter(|one| one.1 == Verdict::NotExercised).map(|one| one.0).collect();
        assert!(idle.is_empty(), "seed {seed}: not exercised: {idle:?}");
    }
}

/// A change that corrupts the evidence, and the rules that must detect it. Other rules may detect it too.
pub(super) struct Mutation {
    pub(super) description: &'static str,
    pub(super) detected_by: &'static [&'static str],
    /// Returns `None` if the evidence has nothing to mutate.
    pub(super) mutate: fn(&mut Evidence) -> Option<()>,
}

fn on_all(evidence: &mut Evidence, change: impl Fn(&mut Vec<AppliedEntry>) -> Option<()>) -> Option<()> {
    NODES.iter().try_for_each(|node| change(evidence.logs.get_mut(*node).expect("all nodes have logs")))
}

fn reply(log: &mut [AppliedEntry], of: impl Fn(&Value, &Value) -> bool) -> Option<&mut Value> {
    let commands = log.iter_mut().flat_map(|entry| entry.commands.iter_mut());
    let mut found = commands.filter(|one| one.reply.as_ref().is_some_and(|reply| of(&one.command, reply)));
    found.next()?.reply.as_mut()
}

pub(super) fn ok(history: &mut [Event], of: impl Fn(&Event) -> bool) -> Option<&mut Event> {
    history.iter_mut().find(|event| event.kind == EventKind::Ok && of(event))
}

pub(super) fn has_result(event: &Event, name: &str) -> bool {
    event.v.get("answer").is_some_and(|result| result.get(name).is_some() || result == name)
}

fn pushes(reply: &mut Value) -> Option<&mut Vec<Value>> {
    reply.get_mut("dispatched")?.get_mut("pushes")?.as_array_mut()
}

fn has_push(reply: &Value) -> bool {
    reply["dispatched"]["pushes"].as_array().is_some_and(|pushes| !pushes.is_empty())
}

/// Returns the position of the start event of the first execution that finished.
fn begun(execs: &[Exec]) -> Option<usize> {
    let ended = execs.iter().find(|exec| exec.ev == ExecEvent::End)?.execution;
    execs.iter().position(|exec| exec.execution == ended && exec.ev == ExecEvent::Begin)
}

const MUTATIONS: &[Mutation] = &[
    Mutation {
        description: "no client received the feedback of a run",
        detected_by: &["B5"],
        mutate: |evidence| {
            let run = evidence.feedback.first()?.run.clone();
            evidence.feedback.retain(|feedback| feedback.run != run);
            Some(())
        },
    },
    Mutation {
        description: "feedback was acknowledged although its handler failed",
        detected_by: &["B5"],
        mutate: |evidence| {
            let run = evidence.feedback.iter().find(|feedback| !feedback.ok)?.run.clone();
            evidence
                .feedback
                .iter_mut()
                .filter(|feedback| feedback.run == run)
                .for_each(|feedback| feedback.ok = false);
            Some(())
        },
    },
    Mutation {
        description: "feedback reports a different final state than the run history",
        detected_by: &["B5"],
        mutate: |evidence| {
            let feedback =
                evidence.feedback.iter_mut().find(|feedback| feedback.state == "RUN_STATE_SUCCEEDED")?;
            feedback.state = "RUN_STATE_DEAD".into();
            Some(())
        },
    },
    Mutation {
        description: "feedback was delivered for a run that does not exist",
        detected_by: &["B5"],
        mutate: |evidence| {
            let mut feedback = evidence.feedback.first()?.clone();
            feedback.run = format!("{}/77", feedback.run.split('/').next()?);
            evidence.feedback.push(feedback);
            Some(())
        },
    },
    Mutation {
        description: "one node produced a different reply",
        detected_by: &["A1"],
        mutate: |evidence| {
            let log = evidence.logs.get_mut("n2")?;
            *reply(log, |_, reply| reply.get("completed").is_some())? = json!({"completed": ["stale"]});
            Some(())
        },
    },
    Mutation {
        description: "one node exported a different digest",
        detected_by: &["A1"],
        mutate: |evidence| {
            evidence.logs.get_mut("n3")?.last_mut()?.digest = Some("beef".into());
            Some(())
        },
    },
    Mutation {
        description: "one node returned a different digest when it was queried",
        detected_by: &["A1"],
        mutate: |evidence| {
            let index = evidence.logs["n1"].last()?.index;
            evidence.digests.push(NodeDigest { node: "n2".into(), index, digest: "beef".into() });
            Some(())
        },
    },
    Mutation {
        description: "all nodes accepted a stale completion",
        detected_by: &["A2", "B3"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                *reply(log, |_, reply| reply["completed"][0] == "stale")? =
                    json!({"completed": ["accepted"]});
                Some(())
            })
        },
    },
    Mutation {
        description: "all nodes treated a valid completion as stale",
        detected_by: &["A2", "B3"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                *reply(log, |_, reply| reply["completed"][0] == "accepted")? =
                    json!({"completed": ["stale"]});
                Some(())
            })
        },
    },
    Mutation {
        description: "an acknowledged job is not in the log",
        detected_by: &["A2", "B1"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let mut made = log.iter_mut().filter(|entry| {
                    let reply = entry.commands.first().and_then(|one| one.reply.as_ref());
                    let id = reply.and_then(|reply| reply["submitted"][0]["accepted"].as_str());
                    id == Some(&format!("{}.0", entry.index))
                });
                made.nth(4)?.commands.clear();
                Some(())
            })
        },
    },
    Mutation {
        description: "a job was acknowledged under another id",
        detected_by: &["A2", "A3"],
        mutate: |evidence| {
            let event = ok(&mut evidence.history, |event| has_result(event, "accepted"))?;
            event.v = json!({"answer": {"accepted": "1.77"}});
            Some(())
        },
    },
    Mutation {
        description: "an acknowledged job was not found at the end",
        detected_by: &["A3", "B1", "Q1"],
        mutate: |evidence| {
            let last = evidence
                .history
                .iter_mut()
                .rev()
                .find(|event| event.kind == EventKind::Ok && event.f == "get");
            last?.v = json!({"job": null, "runs": []});
            Some(())
        },
    },
    Mutation {
        description: "an operation that definitely failed is in the log",
        detected_by: &["A2"],
        mutate: |evidence| {
            let event = ok(&mut evidence.history, |event| event.f == "submit")?;
            event.kind = EventKind::Fail;
            Some(())
        },
    },
    Mutation {
        description: "a linearizable read returned stale data",
        detected_by: &["A2"],
        mutate: |evidence| {
            ok(&mut evidence.history, |event| event.f == "get" && event.rdx > Some(20))?.rdx = Some(1);
            Some(())
        },
    },
    Mutation {
        description: "a client received a different cancel result than the log has",
        detected_by: &["A2", "A3"],
        mutate: |evidence| {
            let event = ok(&mut evidence.history, |event| has_result(event, "already_finished"))?;
            event.v = json!({"answer": "not_found"});
            Some(())
        },
    },
    Mutation {
        description: "the log has CANCELLED for a running job",
        detected_by: &["A2", "C3"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let reported = reply(log, |_, reply| reply["cancelled"].get("cancel_requested").is_some())?;
                let id = reported["cancelled"]["cancel_requested"].clone();
                *reported = json!({"cancelled": {"cancelled": id}});
                Some(())
            })
        },
    },
    Mutation {
        description: "the log has NOT_FOUND for an existing job",
        detected_by: &["A2", "C3"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                *reply(log, |_, reply| reply["cancelled"].get("cancelled").is_some())? =
                    json!({"cancelled": "not_found"});
                Some(())
            })
        },
    },
    Mutation {
        description: "a cancelled job was dispatched",
        detected_by: &["A2", "C1"],
        mutate: |evidence| {
            let cancelled = ok(&mut evidence.history, |event| has_result(event, "cancelled"))?;
            let (id, pos) = (cancelled.v["answer"]["cancelled"].as_str()?.to_owned(), cancelled.pos?);
            on_all(evidence, |log| {
                let later = log.iter_mut().filter(|entry| entry.index > pos);
                let mut replies =
                    later.flat_map(|entry| entry.commands.iter_mut().filter_map(|one| one.reply.as_mut()));
                let push = pushes(replies.find(|reply| has_push(reply))?)?.first_mut()?;
                push["run"] = json!(format!("{id}/0"));
                Some(())
            })
        },
    },
    Mutation {
        description: "a cancelled job started",
        detected_by: &["C2", "L2"],
        mutate: |evidence| {
            let cancelled = ok(&mut evidence.history, |event| {
                has_result(event, "cancelled") && event.job.as_deref() != Some("t1")
            })?;
            let run = format!("{}/0", cancelled.v["answer"]["cancelled"].as_str()?);
            let i = begun(&evidence.execs)?;
            evidence.execs[i].run = run;
            Some(())
        },
    },
    Mutation {
        description: "no execution was interrupted",
        detected_by: &["C4"],
        mutate: |evidence| {
            evidence.execs.retain(|exec| exec.ev != ExecEvent::Interrupted);
            Some(())
        },
    },
    Mutation {
        description: "a duplicate request was applied again",
        detected_by: &["A2", "B2"],
        mutate: |evidence| {
            let count = |request: &Value, log: &[AppliedEntry]| {
                let commands = log.iter().flat_map(|entry| &entry.commands);
                commands.filter(|one| one.command["submit"]["request"] == *request).count()
            };
            on_all(evidence, |log| {
                let again = log.iter().flat_map(|entry| &entry.commands).find_map(|one| {
                    let request = one.command.get("submit")?.get("request")?;
                    (count(request, log) > 1).then(|| request.clone())
                })?;
                let commands = log.iter_mut().rev().flat_map(|entry| entry.commands.iter_mut());
                let mut same = commands.filter(|one| one.command["submit"]["request"] == again);
                same.next()?.reply = Some(json!({"submitted": [{"accepted": "1.9"}]}));
                Some(())
            })
        },
    },
    Mutation {
        description: "an execution succeeded without starting",
        detected_by: &["B4"],
        mutate: |evidence| {
            let i = begun(&evidence.execs)?;
            let lost = evidence.execs[i].tracker.clone();
            evidence.execs.retain(|exec| exec.ev != ExecEvent::Begin || exec.tracker != lost);
            Some(())
        },
    },
    Mutation {
        description: "a result was never reported",
        detected_by: &["F1"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let mut entries = log.iter_mut();
                entries
                    .find(|entry| entry.commands.iter().any(|one| one.command.get("complete").is_some()))?
                    .commands
                    .clear();
                Some(())
            })
        },
    },
    Mutation {
        description: "a healthy TaskTracker lost its executions",
        detected_by: &["L5"],
        mutate: |evidence| {
            evidence.faults.clear();
            Some(())
        },
    },
    Mutation {
        description: "a TaskTracker lost its executions only because DNS was down",
        detected_by: &["L5"],
        mutate: |evidence| {
            evidence.faults.iter_mut().for_each(|fault| fault.kind = HARMLESS[0].into());
            Some(())
        },
    },
    Mutation {
        description: "a healthy TaskTracker lost a cancelled execution that it had started",
        detected_by: &["L5"],
        mutate: |evidence| {
            let mut commands = evidence.logs.values().flatten().flat_map(|entry| &entry.commands);
            let reclaimed = commands.find_map(|one| one.command["reclaim"]["executions"][0].as_str())?;
            let mut start = evidence.execs[begun(&evidence.execs)?].clone();
            start.execution = reclaimed.parse::<Id>().ok()?.0;
            evidence.execs.push(start);
            Some(())
        },
    },
    Mutation {
        description: "one execution started twice",
        detected_by: &["L2"],
        mutate: |evidence| {
            let i = begun(&evidence.execs)?;
            let mut again = evidence.execs[i].clone();
            again.t += 1000;
            evidence.execs.insert(i + 1, again);
            Some(())
        },
    },
    Mutation {
        description: "an execution was never committed",
        detected_by: &["L2"],
        mutate: |evidence| {
            let i = begun(&evidence.execs)?;
            evidence.execs[i].execution += 1 << 19;
            Some(())
        },
    },
    Mutation {
        description: "a run was dispatched twice at once",
        detected_by: &["A2", "L1"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let pushed = pushes(reply(log, |_, reply| has_push(reply))?)?;
                let mut twin = pushed[0].clone();
                let token: u64 = twin["execution"].as_str()?.parse().ok()?;
                twin["execution"] = json!((token + 500).to_string());
                pushed.push(twin);
                Some(())
            })
        },
    },
    Mutation {
        description: "a fencing token decreased",
        detected_by: &["L1"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let mut with = log.iter_mut().rev().flat_map(|entry| entry.commands.iter_mut());
                let last = with.find(|one| one.reply.as_ref().is_some_and(has_push))?;
                pushes(last.reply.as_mut()?)?[0]["execution"] = json!("1.9");
                Some(())
            })
        },
    },
    Mutation {
        description: "the fenced store accepted a zombie's write",
        detected_by: &["L3"],
        mutate: |evidence| {
            evidence.effects.iter_mut().find(|effect| !effect.accepted)?.accepted = true;
            Some(())
        },
    },
    Mutation {
        description: "two attempts overlapped without a pause",
        detected_by: &["L4"],
        mutate: |evidence| {
            evidence.faults.retain(|fault| fault.kind != "pause");
            Some(())
        },
    },
    Mutation {
        description: "a plan omitted a cron occurrence",
        detected_by: &["K1"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let mut plans = log.iter_mut().flat_map(|entry| entry.commands.iter_mut());
                let plan = plans.find(|one| one.command.get("plan").is_some())?;
                plan.command["plan"]["instants"].as_array_mut()?.remove(1);
                Some(())
            })
        },
    },
    Mutation {
        description: "a run started before it was due",
        detected_by: &["K2"],
        mutate: |evidence| {
            let i = begun(&evidence.execs)?;
            evidence.execs[i].t -= 60_000_000;
            Some(())
        },
    },
    Mutation {
        description: "a run started late without a reason",
        detected_by: &["K3"],
        mutate: |evidence| {
            let first_fault = evidence.faults.first()?.t;
            let late =
                evidence.execs.iter_mut().filter(|exec| exec.ev == ExecEvent::Begin && exec.t < first_fault);
            // `t1` is the cron job.
            late.filter(|exec| exec.job == "t1").for_each(|exec| exec.t += 9_000_000_000);
            evidence.faults.clear();
            Some(())
        },
    },
    Mutation {
        description: "a job with a repeat count of two ran three times",
        detected_by: &["A2", "K5"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let mut submits = log.iter_mut().flat_map(|entry| entry.commands.iter_mut());
                let repeat = submits.find(|one| one.command["submit"]["jobs"][0]["count"] == 3)?;
                repeat.command["submit"]["jobs"][0]["count"] = json!(2);
                Some(())
            })
        },
    },
    Mutation {
        description: "missed occurrences ran although the policy is to skip them",
        detected_by: &["K4"],
        mutate: |evidence| {
            on_all(evidence, |log| {
                let mut submits = log.iter_mut().flat_map(|entry| entry.commands.iter_mut());
                let cron = submits.find(|one| one.command["submit"]["jobs"][0]["job_type"] == "cron")?;
                cron.command["submit"]["jobs"][0]["misfire"] = json!("skip");
                cron.command["submit"]["jobs"][0]["misfire_after_ms"] = json!(0);
                Some(())
            })
        },
    },
    Mutation {
        description: "a node served no requests after healing",
        detected_by: &["V1"],
        mutate: |evidence| {
            let healed = evidence.info.healed_ns;
            evidence.history.retain(|event| event.t < healed || event.node.as_deref() != Some("n3"));
            Some(())
        },
    },
    Mutation {
        description: "no job started for a long time although a majority was healthy",
        detected_by: &["V2"],
        mutate: |evidence| {
            let end = evidence.end_ns();
            evidence.faults.iter_mut().rfind(|fault| fault.kind == PERMANENT)?.t = end;
            Some(())
        },
    },
    Mutation {
        description: "no job started for a long time after the leader died while DNS was down",
        detected_by: &["V2"],
        mutate: |evidence| {
            let end = evidence.end_ns();
            evidence.faults.iter_mut().rfind(|fault| fault.kind == PERMANENT)?.t = end;
            let permanent = evidence.faults.iter_mut().filter(|fault| fault.kind == PERMANENT);
            permanent.for_each(|fault| fault.kind = DNS_FAILOVER.into());
            Some(())
        },
    },
    Mutation {
        description: "the leader kept changing although a majority was healthy",
        detected_by: &["V2"],
        mutate: |evidence| {
            evidence.logs.values_mut().flatten().for_each(|entry| entry.term = entry.index);
            Some(())
        },
    },
    Mutation {
        description: "a node never caught up",
        detected_by: &["V1"],
        mutate: |evidence| {
            let log = evidence.logs.get_mut("n2")?;
            log.truncate(log.len() / 2);
            Some(())
        },
    },
    Mutation {
        description: "the test run had too few operations",
        detected_by: &["X1"],
        mutate: |evidence| {
            evidence.history.truncate(20);
            Some(())
        },
    },
    Mutation {
        description: "no fault was injected",
        detected_by: &["X1"],
        mutate: |evidence| {
            evidence.faults.clear();
            Some(())
        },
    },
    Mutation {
        description: "a node panicked",
        detected_by: &["X2"],
        mutate: |evidence| {
            let line = "thread 'main' panicked at src/x.rs:1:1".into();
            evidence.crashes.push(CrashMarker { node: "n2".into(), line });
            Some(())
        },
    },
    Mutation {
        description: "a node panicked outside its failpoint",
        detected_by: &["X2"],
        mutate: |evidence| {
            let node = evidence.info.nodes.first()?.clone();
            let fault = evidence.faults.iter_mut().find(|fault| fault.f == FaultEdge::Start)?;
            (fault.kind, fault.targets) = ("failpoint".into(), vec![node.clone()]);
            let line = |path: &str| format!("PANIC panicked at {path}:1:1:");
            for path in ["/registry/fail-0.5.1/src/lib.rs", "src/x.rs"] {
                evidence.crashes.push(CrashMarker { node: node.clone(), line: line(path) });
            }
            Some(())
        },
    },
    Mutation {
        description: "a line of the history was lost",
        detected_by: &["A0"],
        mutate: |evidence| {
            let i = evidence.history.iter().position(|event| event.kind == EventKind::Ok)?;
            evidence.history.remove(i);
            Some(())
        },
    },
    Mutation {
        description: "a fault never ended",
        detected_by: &["A0"],
        mutate: |evidence| {
            evidence.faults.retain(|fault| fault.f != FaultEdge::Stop);
            Some(())
        },
    },
    Mutation {
        description: "an entry was not exported",
        detected_by: &["A2"],
        mutate: |evidence| on_all(evidence, |log| (log.len() > 30).then(|| drop(log.remove(20)))),
    },
];

#[test]
#[ignore = "slow"]
fn every_mutation_is_detected_by_its_rules() {
    let mut missed = Vec::new();
    let valid = [0, 1].map(valid_evidence);
    for mutation in MUTATIONS.iter().chain(super::read_mutations::MUTATIONS) {
        let mut was_applied = false;
        for (seed, mut evidence) in valid.iter().cloned().enumerate() {
            if (mutation.mutate)(&mut evidence).is_none() {
                continue;
            }
            was_applied = true;
            let (verdict, reported) = evaluate(&evidence);
            let undetected: Vec<&str> = mutation
                .detected_by
                .iter()
                .copied()
                .filter(|id| reported.iter().any(|one| one.0 == *id && one.1 < Verdict::Unknown))
                .collect();
            if verdict == Verdict::Valid || !undetected.is_empty() {
                missed.push(format!(
                    "seed {seed}: {}: {verdict:?}, not detected by {undetected:?}",
                    mutation.description
                ));
            }
        }
        if !was_applied {
            missed.push(format!("{}: there was nothing to mutate", mutation.description));
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}
