//! Mutation tests for data that is read afterwards: run histories, lists, stale reads, replaced revisions and
//! the state of the host.

use serde_json::json;

use super::mutations::{Mutation, has_result, ok};
use crate::history::format::{AppliedCommand, AppliedEntry, EventKind, Exec, ExecEvent, Save, SaveEvent};

fn save(task: &str, t: u64, ev: SaveEvent) -> Save {
    Save { t, client: "c1".into(), task: task.into(), ev, spec: serde_json::Value::Null, err: None }
}

pub(super) const MUTATIONS: &[Mutation] = &[
    Mutation {
        description: "a job that was saved in a FailStore never reached the cluster",
        detected_by: &["F2"],
        mutate: |evidence| {
            let t = evidence.saves.last()?.t;
            evidence
                .saves
                .extend([save("ghost", t, SaveEvent::Invoke), save("ghost", t + 1, SaveEvent::Saved)]);
            Some(())
        },
    },
    Mutation {
        description: "a JobClient's submission was applied twice",
        detected_by: &["F2"],
        mutate: |evidence| {
            let task = evidence.saves.first()?.task.clone();
            let other = evidence.saves.iter().find(|save| save.task != task)?.task.clone();
            for log in evidence.logs.values_mut() {
                let text = serde_json::to_string(log).ok()?;
                let named = |task: &str| format!("\"task_id\":\"{task}\"");
                *log = serde_json::from_str(&text.replace(&named(&other), &named(&task))).ok()?;
            }
            Some(())
        },
    },
    Mutation {
        description: "a JobClient's submissions were reordered",
        detected_by: &["F2"],
        mutate: |evidence| {
            let (first, last) = (evidence.saves.first()?.task.clone(), evidence.saves.last()?.task.clone());
            for save in &mut evidence.saves {
                if save.task == first {
                    save.task.clone_from(&last);
                } else if save.task == last {
                    save.task.clone_from(&first);
                }
            }
            Some(())
        },
    },
    Mutation {
        description: "a JobClient saved nothing",
        detected_by: &["F2"],
        mutate: |evidence| {
            evidence
                .saves
                .iter_mut()
                .filter(|save| save.ev == SaveEvent::Saved)
                .for_each(|save| save.ev = SaveEvent::Committed);
            Some(())
        },
    },
    Mutation {
        description: "a suspended job was dispatched",
        detected_by: &["A2", "C5"],
        mutate: |evidence| {
            evidence.logs.values_mut().try_for_each(|log| {
                let resumes = |entry: &&mut AppliedEntry| {
                    entry.commands.iter().any(|one| one.command.get("resume").is_some())
                };
                log.iter_mut().find(resumes)?.commands.clear();
                Some(())
            })
        },
    },
    Mutation {
        description: "a deleted job was dispatched",
        detected_by: &["A2", "C5"],
        mutate: |evidence| {
            evidence.logs.values_mut().try_for_each(|log| {
                let suspends = |entry: &&mut AppliedEntry| {
                    entry.commands.iter().any(|one| one.command.get("suspend").is_some())
                };
                let entry = log.iter_mut().find(suspends)?;
                let job = entry.commands[0].command["suspend"]["job"].clone();
                let reply = Some(json!({"acted": {"deleted": job["id"]}}));
                let command = json!({"delete": {"request": null, "job": job, "expected_revision": 0}});
                entry.commands.push(AppliedCommand { command, reply });
                Some(())
            })
        },
    },
    Mutation {
        description: "a client received ALREADY_SUSPENDED where the log has SUSPENDED",
        detected_by: &["A2"],
        mutate: |evidence| {
            let event = ok(&mut evidence.history, |event| has_result(event, "suspended"))?;
            event.v = json!({"answer": {"already_suspended": event.v["answer"]["suspended"]}});
            Some(())
        },
    },
    Mutation {
        description: "a job did not finish before the final power loss",
        detected_by: &["B4"],
        mutate: |evidence| {
            evidence.info.undrained.push("1.0 Executing".into());
            Some(())
        },
    },
    Mutation {
        description: "an occurrence that became due just before the cancel is missing from the run history",
        detected_by: &["K1"],
        mutate: |evidence| {
            let run_history = ok(&mut evidence.history, |event| event.f == "runs")?;
            run_history.v["runs"].as_array_mut()?.pop().map(drop)
        },
    },
    Mutation {
        description: "an occurrence of a repeat job is missing from the run history",
        detected_by: &["K5"],
        mutate: |evidence| {
            let run_history =
                ok(&mut evidence.history, |event| event.f == "runs" && event.job.as_deref() == Some("t2"))?;
            run_history.v["runs"].as_array_mut()?.remove(1);
            Some(())
        },
    },
    Mutation {
        description: "the cancelled revision of a replaced job started",
        detected_by: &["C2", "L2"],
        mutate: |evidence| {
            let replaced = ok(&mut evidence.history, |event| has_result(event, "replaced"))?;
            let job = replaced.v["answer"]["replaced"]["job"].as_str()?.to_owned();
            let first = format!("{job}/0");
            let i =
                evidence.execs.iter().position(|exec| exec.run == first && exec.ev == ExecEvent::Begin)?;
            let mut next = evidence.execs[i].clone();
            (next.run, next.execution) = (format!("{job}/1"), next.execution + (1 << 30));
            evidence.execs.push(next);
            Some(())
        },
    },
    Mutation {
        description: "the replaced revision was executed again without a dispatch",
        detected_by: &["C2", "L2"],
        mutate: |evidence| {
            let replaced = ok(&mut evidence.history, |event| has_result(event, "replaced"))?;
            let first = format!("{}/0", replaced.v["answer"]["replaced"]["job"].as_str()?);
            let i =
                evidence.execs.iter().position(|exec| exec.run == first && exec.ev == ExecEvent::Begin)?;
            let mut again = evidence.execs[i].clone();
            again.execution += 1;
            evidence.execs.push(again);
            Some(())
        },
    },
    Mutation {
        description: "a list filtered by type omitted a job",
        detected_by: &["Q1"],
        mutate: |evidence| {
            let list = ok(&mut evidence.history, |event| event.f == "list")?;
            list.v["jobs"].as_array_mut()?.pop().map(drop)
        },
    },
    Mutation {
        description: "a list filtered by type contains a job of another type",
        detected_by: &["Q1"],
        mutate: |evidence| {
            let cron = ok(&mut evidence.history, |event| event.job.as_deref() == Some("t1"))?;
            let cron = cron.v["answer"]["accepted"].clone();
            let list = ok(&mut evidence.history, |event| event.f == "list")?;
            list.v["jobs"].as_array_mut()?.push(json!({"job_id": cron}));
            Some(())
        },
    },
    Mutation {
        description: "a stale read has a lower index than the previous one",
        detected_by: &["Q1"],
        mutate: |evidence| {
            let mut events = evidence.history.iter().rev();
            let last = events.find(|event| event.v["consistency"] == "stale")?.req.clone();
            let last = ok(&mut evidence.history, |event| event.req == last)?;
            last.rdx = last.rdx.map(|index| index - 1);
            Some(())
        },
    },
    Mutation {
        description: "a flooding client was rejected without a retry delay",
        detected_by: &["O1"],
        mutate: |evidence| {
            let busy = evidence.history.iter_mut().find(|event| event.v["reason"] == "BUSY")?;
            busy.v["retry_after_ms"] = json!(null);
            Some(())
        },
    },
    Mutation {
        description: "a flooding client received an internal error",
        detected_by: &["O1"],
        mutate: |evidence| {
            let busy = evidence.history.iter_mut().find(|event| event.v["reason"] == "BUSY")?;
            busy.v["reason"] = json!("INTERNAL");
            Some(())
        },
    },
    Mutation {
        description: "most calls of the flood timed out",
        detected_by: &["O1"],
        mutate: |evidence| {
            let groups = evidence.info.flood.as_ref()?.groups.clone();
            let calls = evidence.history.iter().filter(|event| {
                event.v["spec"]["node_group"].as_str().is_some_and(|of| groups.iter().any(|one| one == of))
            });
            let calls: Vec<String> = calls.skip(1).map(|event| event.req.clone()).collect();
            let ends = evidence.history.iter_mut().filter(|event| event.kind != EventKind::Invoke);
            for end in ends.filter(|event| calls.contains(&event.req)) {
                end.kind = EventKind::Fail;
                end.v = json!({"reason": "DEADLINE_EXCEEDED", "retry_after_ms": null});
            }
            Some(())
        },
    },
    Mutation {
        description: "the jobs of the quiet group waited behind the flood",
        detected_by: &["O2"],
        mutate: |evidence| {
            let flood = evidence.info.flood.clone()?;
            let during_flood = |exec: &&mut Exec| (flood.from_ns..flood.to_ns).contains(&exec.t);
            let quiet = evidence.execs.iter_mut().filter(during_flood).filter(|exec| exec.tracker != "w3");
            quiet.for_each(|exec| exec.t += 3_000_000_000);
            Some(())
        },
    },
    Mutation {
        description: "a submit of the quiet group was rejected during the flood",
        detected_by: &["O2"],
        mutate: |evidence| {
            let mut busy = evidence.history.iter().filter(|event| event.v["reason"] == "BUSY");
            let req = busy.next()?.req.clone();
            evidence.history.iter_mut().find(|event| event.req == req)?.v["spec"]["node_group"] = json!("g");
            Some(())
        },
    },
    Mutation {
        description: "a JobTracker did not release its memory after the flood",
        detected_by: &["O3"],
        mutate: |evidence| {
            evidence.info.flood.as_mut()?.after[1].memory_bytes += 1 << 30;
            Some(())
        },
    },
    Mutation {
        description: "after the flood its connections stayed open",
        detected_by: &["O3"],
        mutate: |evidence| {
            evidence.info.flood.as_mut()?.after[0].open_files += 300;
            Some(())
        },
    },
    Mutation {
        description: "after the flood submits stayed slow",
        detected_by: &["O3"],
        mutate: |evidence| {
            evidence.info.flood.as_mut()?.after[2].submit_us = 400_000;
            Some(())
        },
    },
    Mutation {
        description: "the host stalled",
        detected_by: &["X1"],
        mutate: |evidence| {
            evidence.info.stalled_ms = 10_000;
            Some(())
        },
    },
];
