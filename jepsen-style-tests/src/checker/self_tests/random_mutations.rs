//! Random mutations of the evidence: a reply inverted on all nodes, a dropped line, a duplicated start or a
//! shifted timestamp. After any of them, the test run must no longer be valid.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::fake_cluster::{NODES, valid_evidence};
use super::mutations::evaluate;
use crate::checker::Verdict;
use crate::checker::evidence::Evidence;
use crate::history::format::{EventKind, ExecEvent};

/// Selects a single seed: `MUTATION_SEED=17 cargo test -p jepsen-style-tests random`.
const SEED: Option<&str> = option_env!("MUTATION_SEED");
const SEEDS: u64 = 70;

#[test]
#[ignore = "slow"]
fn random_mutations_are_detected() {
    let one = SEED.map(|seed| seed.parse().expect("MUTATION_SEED is a number"));
    let seeds = one.map_or(0..SEEDS, |seed: u64| seed..seed + 1);
    let mut applied: BTreeMap<&str, u32> = BTreeMap::new();
    let mut missed = Vec::new();
    for seed in seeds {
        let mut evidence = valid_evidence(seed % 4);
        let mut rng = MutationRng(seed.wrapping_mul(0x2545_F491_4F6C_DD1D));
        let (kind, mutation) = MUTATIONS[usize::try_from(seed).unwrap() % MUTATIONS.len()];
        let Some(description) = mutation(&mut evidence, &mut rng) else { continue };
        *applied.entry(kind).or_default() += 1;
        if evaluate(&evidence).0 == Verdict::Valid {
            missed.push(format!("seed {seed}: {kind}: {description}"));
        }
    }
    println!("{applied:?}");
    assert!(missed.is_empty(), "{missed:#?}");
    assert!(
        SEED.is_some() || applied.len() == MUTATIONS.len(),
        "some mutations were never applied; applied: {applied:?}"
    );
}

/// A seeded random number generator that chooses the target of a mutation.
struct MutationRng(u64);

impl MutationRng {
    fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let x = (self.0 ^ (self.0 >> 31)).wrapping_mul(0x94D0_49BB_1331_11EB);
        usize::try_from((x ^ (x >> 29)) % n as u64).unwrap()
    }

    fn one<T: Copy>(&mut self, of: &[T]) -> Option<T> {
        (!of.is_empty()).then(|| of[self.below(of.len())])
    }
}

/// Mutates the evidence and describes the change. Returns `None` if there is nothing to mutate.
type MutateFn = fn(&mut Evidence, &mut MutationRng) -> Option<String>;

const MUTATIONS: [(&str, MutateFn); 7] = [
    ("inverted reply", invert_reply),
    ("inverted client result", invert_result),
    ("dropped client result", drop_result),
    ("dropped log entry", drop_entry),
    ("dropped start", drop_start),
    ("duplicated start", duplicate_start),
    ("early start", move_start),
];

fn inverted(reply: &Value) -> Option<Value> {
    let (name, of) = reply.as_object()?.iter().next()?;
    Some(match name.as_str() {
        "completed" => json!({"completed": [if of[0] == "stale" { "accepted" } else { "stale" }]}),
        "cancelled" if of == "not_found" => return None,
        "cancelled" => json!({"cancelled": "not_found"}),
        "submitted" => json!({"submitted": [{"exists": of[0].as_object()?.values().next()?}]}),
        "dispatched" => {
            let mut fewer = of["pushes"].as_array()?.clone();
            fewer.pop()?;
            json!({"dispatched": {"session": of["session"], "pushes": fewer}})
        }
        "done" => json!({"refused": {"reason": "plan_outdated"}}),
        _ => return None,
    })
}

fn invert_reply(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    let log = &evidence.logs["n1"];
    let positions: Vec<(usize, usize)> = (0..log.len())
        .flat_map(|entry| (0..log[entry].commands.len()).map(move |position| (entry, position)))
        .filter(|(entry, position)| {
            log[*entry].commands[*position].reply.as_ref().and_then(inverted).is_some()
        })
        .collect();
    let (entry, position) = rng.one(&positions)?;
    let reply = log[entry].commands[position].reply.as_ref().and_then(inverted)?;
    for node in NODES {
        evidence.logs.get_mut(node)?[entry].commands[position].reply = Some(reply.clone());
    }
    Some(format!("entry {entry}, command {position}: {reply}"))
}

fn ended(evidence: &Evidence, mutations: bool) -> Vec<usize> {
    let history = &evidence.history;
    (0..history.len())
        .filter(|i| history[*i].kind == EventKind::Ok && (!mutations || history[*i].pos.is_some()))
        .collect()
}

fn invert_result(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    let i = rng.one(&ended(evidence, true))?;
    let event = &mut evidence.history[i];
    let result = event.v.get_mut("answer")?;
    *result = match event.f.as_str() {
        "submit" => json!({"exists": result.get("accepted")?}),
        "cancel" if result == "not_found" => json!({"cancelled": "3.0"}),
        _ => json!("not_found"),
    };
    Some(event.req.clone())
}

fn drop_result(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    // The last operation of a process may legitimately stay open.
    let last_of =
        |i: &usize| !evidence.history[i + 1..].iter().any(|later| later.p == evidence.history[*i].p);
    let all: Vec<usize> = ended(evidence, false).into_iter().filter(|i| !last_of(i)).collect();
    let i = rng.one(&all)?;
    Some(evidence.history.remove(i).req)
}

fn drop_entry(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    let entry = rng.below(evidence.logs["n1"].len() - 1);
    for node in NODES {
        evidence.logs.get_mut(node)?.remove(entry);
    }
    Some(format!("entry {entry}"))
}

/// Returns the positions of the start events of successful executions.
fn successful_starts(evidence: &Evidence) -> Vec<usize> {
    let execs = &evidence.execs;
    let succeeded: Vec<Value> = evidence.logs["n1"]
        .iter()
        .flat_map(|entry| &entry.commands)
        .filter(|one| one.reply.as_ref().is_some_and(|reply| reply["completed"][0] == "accepted"))
        .map(|one| one.command["complete"]["results"][0].clone())
        .filter(|result| result["action"] == "success")
        .map(|result| result["execution"].clone())
        .collect();
    let has_succeeded = |token: u64| {
        let id = crate::checker::values::Id(token).to_string();
        succeeded.iter().any(|one| one == &id)
    };
    (0..execs.len())
        .filter(|i| execs[*i].ev == ExecEvent::Begin && has_succeeded(execs[*i].execution))
        .collect()
}

fn drop_start(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    let i = rng.one(&successful_starts(evidence))?;
    Some(evidence.execs.remove(i).run)
}

fn duplicate_start(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    let i = rng.one(&successful_starts(evidence))?;
    let mut again = evidence.execs[i].clone();
    again.t += 50_000;
    evidence.execs.insert(i + 1, again);
    Some(evidence.execs[i].run.clone())
}

fn move_start(evidence: &mut Evidence, rng: &mut MutationRng) -> Option<String> {
    let i = rng.one(&successful_starts(evidence))?;
    let exec = &mut evidence.execs[i];
    // Move the start to 20 ms before the due time.
    let since_start = exec.due_ns
        - i64::try_from(evidence.info.started_at.parse::<jiff::Timestamp>().ok()?.as_nanosecond()).ok()?;
    exec.t = evidence.info.started_ns.checked_add_signed(since_start - 20_000_000)?;
    Some(exec.run.clone())
}
