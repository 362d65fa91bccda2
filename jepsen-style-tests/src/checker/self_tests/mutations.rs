//! Mutation tests of the checker. The evidence of a correct cluster is valid for every seed, and each
//! mutation of it is detected by the intended rule.

use serde_json::{Value, json};

use super::fake_cluster::{NODES, honest};
use crate::checker::evidence::{CrashMarker, Evidence, NodeDigest};
use crate::checker::{Analysis, RuleFinding, Verdict, check};
use crate::history::format::{AppliedEntry, Event, EventKind, Exec, ExecEvent, FaultEdge};

pub(super) fn judge(evidence: &Evidence) -> (Verdict, Vec<(&'static str, Verdict, String)>) {
    let case = Analysis::new(evidence);
    let (verdict, judged) = check(&case);
    let told = judged.into_iter().map(|RuleFinding { rule, finding }| {
        let why = finding.examples.first().or(finding.doubts.first()).cloned().unwrap_or_default();
        (rule.id, finding.verdict(), why)
    });
    (verdict, told.collect())
}

#[test]
fn an_honest_world_is_valid_and_exercises_the_rules() {
    for seed in 0..10 {
        println!("seed {seed}");
        let evidence = honest(seed);
        let (verdict, told) = judge(&evidence);
        let wrong: Vec<_> = told.iter().filter(|one| one.1 > Verdict::NotExercised).collect();
        assert_eq!(verdict, Verdict::Valid, "seed {seed}: {wrong:#?}");
        let idle: Vec<&str> =
            told.iter().filter(|one| one.1 == Verdict::NotExercised).map(|one| one.0).collect();
        assert!(idle.is_empty(), "seed {seed}: not exercised: {idle:?}");
    }
}

/// A change that corrupts the evidence, and the rules that must detect it. Other rules may detect it too.
pub(super) struct Mutation {
    pub(super) says: &'static str,
    pub(super) noticed_by: &'static [&'static str],
    /// Returns `None` if the evidence has nothing to mutate.
    pub(super) tell: fn(&mut Evidence) -> Option<()>,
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

pub(super) fn answered(event: &Event, word: &str) -> bool {
    event.v.get("answer").is_some_and(|answer| answer.get(word).is_some() || answer == word)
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

const LIES: &[Mutation] = &[
    Mutation {
        says: "no client received the feedback of a run",
        noticed_by: &["B5"],
        tell: |evidence| {
            let run = evidence.heard.first()?.run.clone();
            evidence.heard.retain(|heard| heard.run != run);
            Some(())
        },
    },
    Mutation {
        says: "feedback was acknowledged although its handler failed",
        noticed_by: &["B5"],
        tell: |evidence| {
            let run = evidence.heard.iter().find(|heard| !heard.ok)?.run.clone();
            evidence.heard.iter_mut().filter(|heard| heard.run == run).for_each(|heard| heard.ok = false);
            Some(())
        },
    },
    Mutation {
        says: "feedback reports a different final state than the run history",
        noticed_by: &["B5"],
        tell: |evidence| {
            let heard = evidence.heard.iter_mut().find(|heard| heard.state == "RUN_STATE_SUCCEEDED")?;
            heard.state = "RUN_STATE_DEAD".into();
            Some(())
        },
    },
    Mutation {
        says: "feedback was delivered for a run that does not exist",
        noticed_by: &["B5"],
        tell: |evidence| {
            let mut heard = evidence.heard.first()?.clone();
            heard.run = format!("{}/77", heard.run.split('/').next()?);
            evidence.heard.push(heard);
            Some(())
        },
    },
    Mutation {
        says: "one node produced a different reply",
        noticed_by: &["A1"],
        tell: |evidence| {
            let log = evidence.logs.get_mut("n2")?;
            *reply(log, |_, reply| reply.get("completed").is_some())? = json!({"completed": ["stale"]});
            Some(())
        },
    },
    Mutation {
        says: "one node exported a different digest",
        noticed_by: &["A1"],
        tell: |evidence| {
            evidence.logs.get_mut("n3")?.last_mut()?.digest = Some("beef".into());
            Some(())
        },
    },
    Mutation {
        says: "one node returned a different digest when it was queried",
        noticed_by: &["A1"],
        tell: |evidence| {
            let index = evidence.logs["n1"].last()?.index;
            evidence.digests.push(NodeDigest { node: "n2".into(), index, digest: "beef".into() });
            Some(())
        },
    },
    Mutation {
        says: "all nodes accepted a stale completion",
        noticed_by: &["A2", "B3"],
        tell: |evidence| {
            on_all(evidence, |log| {
                *reply(log, |_, reply| reply["completed"][0] == "stale")? =
                    json!({"completed": ["accepted"]});
                Some(())
            })
        },
    },
    Mutation {
        says: "all nodes treated a valid completion as stale",
        noticed_by: &["A2", "B3"],
        tell: |evidence| {
            on_all(evidence, |log| {
                *reply(log, |_, reply| reply["completed"][0] == "accepted")? =
                    json!({"completed": ["stale"]});
                Some(())
            })
        },
    },
    Mutation {
        says: "an acknowledged job is not in the log",
        noticed_by: &["A2", "B1"],
        tell: |evidence| {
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
        says: "a job was acknowledged under another id",
        noticed_by: &["A2", "A3"],
        tell: |evidence| {
            let event = ok(&mut evidence.history, |event| answered(event, "accepted"))?;
            event.v = json!({"answer": {"accepted": "1.77"}});
            Some(())
        },
    },
    Mutation {
        says: "an acknowledged job was not found at the end",
        noticed_by: &["A3", "B1", "Q1"],
        tell: |evidence| {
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
        says: "an operation that definitely failed is in the log",
        noticed_by: &["A2"],
        tell: |evidence| {
            let event = ok(&mut evidence.history, |event| event.f == "submit")?;
            event.kind = EventKind::Fail;
            Some(())
        },
    },
    Mutation {
        says: "a linearizable read returned stale data",
        noticed_by: &["A2"],
        tell: |evidence| {
            ok(&mut evidence.history, |event| event.f == "get" && event.rdx > Some(20))?.rdx = Some(1);
            Some(())
        },
    },
    Mutation {
        says: "a client received a different cancel result than the log has",
        noticed_by: &["A2", "A3"],
        tell: |evidence| {
            let event = ok(&mut evidence.history, |event| answered(event, "already_finished"))?;
            event.v = json!({"answer": "not_found"});
            Some(())
        },
    },
    Mutation {
        says: "the log has CANCELLED for a running job",
        noticed_by: &["A2", "C3"],
        tell: |evidence| {
            on_all(evidence, |log| {
                let told = reply(log, |_, reply| reply["cancelled"].get("cancel_requested").is_some())?;
                let id = told["cancelled"]["cancel_requested"].clone();
                *told = json!({"cancelled": {"cancelled": id}});
                Some(())
            })
        },
    },
    Mutation {
        says: "the log has NOT_FOUND for an existing job",
        noticed_by: &["A2", "C3"],
        tell: |evidence| {
            on_all(evidence, |log| {
                *reply(log, |_, reply| reply["cancelled"].get("cancelled").is_some())? =
                    json!({"cancelled": "not_found"});
                Some(())
            })
        },
    },
    Mutation {
        says: "a cancelled job was dispatched",
        noticed_by: &["A2", "C1"],
        tell: |evidence| {
            let cancelled = ok(&mut evidence.history, |event| answered(event, "cancelled"))?;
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
        says: "a cancelled job started",
        noticed_by: &["C2", "L2"],
        tell: |evidence| {
            let cancelled = ok(&mut evidence.history, |event| {
                answered(event, "cancelled") && event.job.as_deref() != Some("t1")
            })?;
            let run = format!("{}/0", cancelled.v["answer"]["cancelled"].as_str()?);
            let i = begun(&evidence.execs)?;
            evidence.execs[i].run = run;
            Some(())
        },
    },
    Mutation {
        says: "no execution was interrupted",
        noticed_by: &["C4"],
        tell: |evidence| {
            evidence.execs.retain(|exec| exec.ev != ExecEvent::Interrupted);
            Some(())
        },
    },
    Mutation {
        says: "a duplicate request was applied again",
        noticed_by: &["A2", "B2"],
        tell: |evidence| {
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
        says: "an execution succeeded without starting",
        noticed_by: &["B4"],
        tell: |evidence| {
            let i = begun(&evidence.execs)?;
            let lost = evidence.execs[i].tracker.clone();
            evidence.execs.retain(|exec| exec.ev != ExecEvent::Begin || exec.tracker != lost);
            Some(())
        },
    },
    Mutation {
        says: "a result was never reported",
        noticed_by: &["F1"],
        tell: |evidence| {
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
        says: "a healthy TaskTracker lost its executions",
        noticed_by: &["L5"],
        tell: |evidence| {
            evidence.faults.clear();
            Some(())
        },
    },
    Mutation {
        says: "one execution started twice",
        noticed_by: &["L2"],
        tell: |evidence| {
            let i = begun(&evidence.execs)?;
            let mut again = evidence.execs[i].clone();
            again.t += 1000;
            evidence.execs.insert(i + 1, again);
            Some(())
        },
    },
    Mutation {
        says: "an execution was never committed",
        noticed_by: &["L2"],
        tell: |evidence| {
            let i = begun(&evidence.execs)?;
            evidence.execs[i].execution += 1 << 19;
            Some(())
        },
    },
    Mutation {
        says: "a run was dispatched twice at once",
        noticed_by: &["A2", "L1"],
        tell: |evidence| {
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
        says: "a fencing token decreased",
        noticed_by: &["L1"],
        tell: |evidence| {
            on_all(evidence, |log| {
                let mut with = log.iter_mut().rev().flat_map(|entry| entry.commands.iter_mut());
                let last = with.find(|one| one.reply.as_ref().is_some_and(has_push))?;
                pushes(last.reply.as_mut()?)?[0]["execution"] = json!("1.9");
                Some(())
            })
        },
    },
    Mutation {
        says: "the fenced store accepted a zombie's write",
        noticed_by: &["L3"],
        tell: |evidence| {
            evidence.effects.iter_mut().find(|effect| !effect.accepted)?.accepted = true;
            Some(())
        },
    },
    Mutation {
        says: "two attempts overlapped without a pause",
        noticed_by: &["L4"],
        tell: |evidence| {
            evidence.faults.retain(|fault| fault.what != "pause");
            Some(())
        },
    },
    Mutation {
        says: "a plan omitted a cron occurrence",
        noticed_by: &["K1"],
        tell: |evidence| {
            on_all(evidence, |log| {
                let mut plans = log.iter_mut().flat_map(|entry| entry.commands.iter_mut());
                let plan = plans.find(|one| one.command.get("plan").is_some())?;
                plan.command["plan"]["instants"].as_array_mut()?.remove(1);
                Some(())
            })
        },
    },
    Mutation {
        says: "a run started before it was due",
        noticed_by: &["K2"],
        tell: |evidence| {
            let i = begun(&evidence.execs)?;
            evidence.execs[i].t -= 60_000_000;
            Some(())
        },
    },
    Mutation {
        says: "a run started late without a reason",
        noticed_by: &["K3"],
        tell: |evidence| {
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
        says: "a job with a repeat count of two ran three times",
        noticed_by: &["A2", "K5"],
        tell: |evidence| {
            on_all(evidence, |log| {
                let mut submits = log.iter_mut().flat_map(|entry| entry.commands.iter_mut());
                let repeat = submits.find(|one| one.command["submit"]["jobs"][0]["count"] == 3)?;
                repeat.command["submit"]["jobs"][0]["count"] = json!(2);
                Some(())
            })
        },
    },
    Mutation {
        says: "missed occurrences ran although the policy is to skip them",
        noticed_by: &["K4"],
        tell: |evidence| {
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
        says: "a node served no requests after healing",
        noticed_by: &["V1"],
        tell: |evidence| {
            let healed = evidence.info.healed_ns;
            evidence.history.retain(|event| event.t < healed || event.node.as_deref() != Some("n3"));
            Some(())
        },
    },
    Mutation {
        says: "a node never caught up",
        noticed_by: &["V1"],
        tell: |evidence| {
            let log = evidence.logs.get_mut("n2")?;
            log.truncate(log.len() / 2);
            Some(())
        },
    },
    Mutation {
        says: "the test run had too few operations",
        noticed_by: &["X1"],
        tell: |evidence| {
            evidence.history.truncate(20);
            Some(())
        },
    },
    Mutation {
        says: "no fault was injected",
        noticed_by: &["X1"],
        tell: |evidence| {
            evidence.faults.clear();
            Some(())
        },
    },
    Mutation {
        says: "a node panicked",
        noticed_by: &["X2"],
        tell: |evidence| {
            let line = "thread 'main' panicked at src/x.rs:1:1".into();
            evidence.crashes.push(CrashMarker { node: "n2".into(), line });
            Some(())
        },
    },
    Mutation {
        says: "a node panicked outside its failpoint",
        noticed_by: &["X2"],
        tell: |evidence| {
            let node = evidence.info.nodes.first()?.clone();
            let fault = evidence.faults.iter_mut().find(|fault| fault.f == FaultEdge::Start)?;
            (fault.what, fault.targets) = ("failpoint".into(), vec![node.clone()]);
            let line = |path: &str| format!("PANIC panicked at {path}:1:1:");
            for path in ["/registry/fail-0.5.1/src/lib.rs", "src/x.rs"] {
                evidence.crashes.push(CrashMarker { node: node.clone(), line: line(path) });
            }
            Some(())
        },
    },
    Mutation {
        says: "a line of the history was lost",
        noticed_by: &["A0"],
        tell: |evidence| {
            let i = evidence.history.iter().position(|event| event.kind == EventKind::Ok)?;
            evidence.history.remove(i);
            Some(())
        },
    },
    Mutation {
        says: "a fault never ended",
        noticed_by: &["A0"],
        tell: |evidence| {
            evidence.faults.retain(|fault| fault.f != FaultEdge::Stop);
            Some(())
        },
    },
    Mutation {
        says: "an entry was not exported",
        noticed_by: &["A2"],
        tell: |evidence| on_all(evidence, |log| (log.len() > 30).then(|| drop(log.remove(20)))),
    },
];

#[test]
fn every_lie_is_noticed_by_its_rule() {
    let mut missed = Vec::new();
    for lie in LIES.iter().chain(super::read_mutations::LIES) {
        let mut told_once = false;
        for seed in 0..2 {
            let mut evidence = honest(seed);
            if (lie.tell)(&mut evidence).is_none() {
                continue;
            }
            told_once = true;
            let (verdict, told) = judge(&evidence);
            let silent: Vec<&str> = lie
                .noticed_by
                .iter()
                .copied()
                .filter(|id| told.iter().any(|one| one.0 == *id && one.1 < Verdict::Unknown))
                .collect();
            if verdict == Verdict::Valid || !silent.is_empty() {
                missed.push(format!("seed {seed}: {}: {verdict:?}, not detected by {silent:?}", lie.says));
            }
        }
        if !told_once {
            missed.push(format!("{}: there was nothing to mutate", lie.says));
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}
