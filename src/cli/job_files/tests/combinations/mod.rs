//! Apply converges. Each case edits random job files and applies them through the real reader, planners and state
//! machine, while jobs run, retention purges them, operators intervene and the cluster is upgraded.
//!
//! `RAFTSMAN_SEED=7` replays one case, and `RAFTSMAN_SEEDS=10000` runs more.

mod files;

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use raftsman_domain::JobPatch;
use raftsman_protocol::pb::{self, ApplyOutcome};
use raftsman_test_seeds::Seeds;

use super::super::changes::Changes;
use super::super::plan::SetFlags;
use super::super::read::{JobFiles, read_sources};
use super::super::source::Source;
use super::super::tree::{Budget, EXPANSION_BYTES_MAX};
use super::in_memory::{DAY, MONTH, NEWEST_LEVEL, STORED_LEVEL, TestCluster, refusals};
use files::{Files, GATES, Templates, pick};

const SEEDS: u64 = 64;
const ROUNDS: u8 = 3;
const REQUIRED: &[&str] = &[
    "Created",
    "Updated",
    "Unchanged",
    "Ended",
    "ended and purged",
    "ended and tuned",
    "renamed",
    "suspended",
    "resumed",
    "pruned",
    "resource pruned",
    "resource updated",
    "limits ignored",
    "refused",
    "repeat refused",
    "upgraded",
    "outdated declaration exported",
];

/// Rare cases in which a suspension meets the end of a schedule. The seeds generate them only with the basic templates.
const REGRESSIONS: [u64; 2] = [1099, 1451];

#[test]
fn apply_converges() {
    let seeds = Seeds::select(0..SEEDS);
    let (mut faults, reached) = run(seeds.iter(), Templates::All);
    faults.extend(run(REGRESSIONS.into_iter(), Templates::Basic).0);
    assert!(faults.is_empty(), "{}", Vec::from_iter(faults.into_values()).join("\n\n"));
    let missing: Vec<_> = REQUIRED.iter().filter(|state| !reached.contains(**state)).collect();
    assert!(!seeds.are_complete() || missing.is_empty(), "no case reached {missing:?}");
}

/// Returns the first case that breaks each rule, and the states that the cases reached.
fn run(
    seeds: impl Iterator<Item = u64>,
    templates: Templates,
) -> (BTreeMap<&'static str, String>, BTreeSet<String>) {
    let (mut faults, mut reached) = (BTreeMap::new(), BTreeSet::new());
    for seed in seeds {
        let mut case = Case {
            rng: Rng::with_seed(seed),
            cluster: TestCluster::at_level(if seed % 3 == 0 { STORED_LEVEL } else { NEWEST_LEVEL }),
            files: Files::default(),
            applied: BTreeMap::new(),
            suspended_by_hand: BTreeSet::new(),
            history: Vec::new(),
            reached: &mut reached,
        };
        if let Err((rule, details)) = case.run(templates) {
            println!("seed {seed} breaks \"{rule}\"");
            faults.entry(rule).or_insert_with(|| {
                format!("RAFTSMAN_SEED={seed} breaks \"{rule}\": {details}\n{}", case.history.join("\n"))
            });
        }
    }
    (faults, reached)
}

/// The broken rule and the evidence.
type Checked = Result<(), (&'static str, String)>;

fn check(is_kept: bool, rule: &'static str, evidence: impl std::fmt::Debug) -> Checked {
    if is_kept { Ok(()) } else { Err((rule, format!("{evidence:?}"))) }
}

struct Case<'a> {
    rng: Rng,
    cluster: TestCluster,
    files: Files,
    /// The jobs of the last successful apply, by their numbers.
    applied: BTreeMap<u32, files::Job>,
    suspended_by_hand: BTreeSet<u32>,
    history: Vec<String>,
    reached: &'a mut BTreeSet<String>,
}

/// What users see of a cluster.
#[derive(Debug, PartialEq)]
struct View {
    jobs: BTreeMap<String, pb::StoredJob>,
    gates: BTreeMap<String, pb::GateLimits>,
    calendars: Vec<Vec<pb::CalendarDay>>,
}

impl View {
    fn of(cluster: &TestCluster) -> View {
        let state = cluster.state();
        View {
            jobs: state
                .jobs()
                .into_iter()
                .map(|job| (job.spec.as_ref().unwrap().task_id.clone(), job))
                .collect(),
            gates: state.gates().into_iter().filter_map(|gate| Some((gate.name, gate.limits?))).collect(),
            calendars: state.calendars().into_iter().map(|calendar| calendar.days).collect(),
        }
    }

    fn without(mut self, field: fn(&mut pb::StoredJob) -> &mut String) -> View {
        self.jobs.values_mut().for_each(|job| field(job).clear());
        self
    }
}

fn read(texts: &[String]) -> JobFiles {
    let sources: Vec<_> =
        texts.iter().map(|text| Source { path: "jobs.yaml".into(), bytes: text.clone().into() }).collect();
    let files = read_sources(&sources, None, Budget(EXPANSION_BYTES_MAX), &mut Default::default());
    files.unwrap_or_else(|errors| panic!("{errors:?} in\n{}", texts.join("---\n")))
}

impl Case<'_> {
    fn run(&mut self, templates: Templates) -> Checked {
        self.files.has_newest_level = self.cluster.state().level() == NEWEST_LEVEL;
        self.files.has_breakers = self.files.has_newest_level;
        self.files.templates = templates;
        (0..self.rng.u8(2..4)).for_each(|_| self.files.add_job(&mut self.rng));
        for round in 0..ROUNDS {
            (0..self.rng.u8(1..5)).for_each(|_| self.files.edit(&mut self.rng));
            let is_old = self.cluster.state().level() < NEWEST_LEVEL;
            if is_old {
                self.prepare_upgrade();
            } else {
                self.apply(round)?;
            }
            for _ in 0..self.rng.u8(1..4) {
                self.event().or_else(|fault| if is_old { Ok(()) } else { Err(fault) })?;
            }
            if is_old {
                self.history.push("upgrade".into());
                self.cluster.state().raise_level(NEWEST_LEVEL);
                self.files.has_newest_level = true;
            }
        }
        if self.rng.bool() {
            self.export()?;
        }
        let violations = self.cluster.state().violations();
        check(violations.is_empty(), "the invariants hold", violations)
    }

    fn reach(&mut self, state: &str, is_reached: bool) {
        self.reached.extend(is_reached.then(|| state.to_owned()));
    }

    fn read_files(&mut self, action: &str) -> JobFiles {
        let texts = self.files.texts(&mut self.rng);
        self.history.push(format!("{action}:\n{}", texts.join("---\n")));
        read(&texts)
    }

    /// Applies the files without checks, because the old feature level keeps its faults.
    fn prepare_upgrade(&mut self) {
        let files = self.read_files("apply before the upgrade");
        if self.cluster.write(&mut self.cluster.plan(&files, &SetFlags::default()).unwrap()).is_ok() {
            self.reach("upgraded", true);
            self.remember();
        }
    }

    fn remember(&mut self) {
        self.files.jobs.iter_mut().for_each(|job| job.renamed_from = None);
        self.applied = self.files.jobs.iter().map(|job| (job.number, job.clone())).collect();
    }

    fn apply(&mut self, round: u8) -> Checked {
        let flags = SetFlags {
            prune: true,
            allow_empty: true,
            all_sets: true,
            take_over: self.rng.bool(),
            allow_repeat: round.is_multiple_of(2).then(Vec::new),
            ..Default::default()
        };
        let files = self.read_files(if flags.take_over { "apply --take-over" } else { "apply" });
        let twin = (self.rng.u8(..2 * ROUNDS) == round).then(|| self.cluster.fork());
        let (before, mut changes) = (View::of(&self.cluster), self.cluster.plan(&files, &flags).unwrap());
        if changes.is_refused() {
            self.reach("refused", true);
            self.check_refusals(&changes, &flags)?;
        } else {
            let outcomes = |it: &Changes<'_>| {
                (Vec::from_iter(it.steps.iter().map(|step| step.result.outcome())), it.pruned.len())
            };
            let predicted = outcomes(&changes);
            let written = self.cluster.write(&mut changes);
            check(
                written.is_ok() && predicted == outcomes(&changes),
                "diff predicts the outcomes",
                (written, &predicted, outcomes(&changes)),
            )?;
            let after = View::of(&self.cluster);
            self.check_jobs(&changes, &before, &after)?;
            if flags.allow_repeat.is_none() {
                self.check_repeats(&changes, &before)?;
            }
            self.check_resources(&changes, &after)?;
            let [before, after] = [before, after].map(|view| view.without(|job| &mut job.job_set));
            check(changes.has_differences() || before == after, "diff shows every change", (before, after))?;
            self.apply_again(&files, &flags)?;
        }
        if let Some(twin) = twin {
            let files = self.read_files("the same on a copy");
            let written = twin.write(&mut twin.plan(&files, &flags).unwrap());
            let [one, other] = [&self.cluster, &twin].map(|it| View::of(it).without(|job| &mut job.job_id));
            check(
                written.is_err() == changes.is_refused() && one == other,
                "order and split do not matter",
                (written, one, other),
            )?;
        }
        if !changes.is_refused() {
            self.remember();
        }
        Ok(())
    }

    fn apply_again(&self, files: &JobFiles, flags: &SetFlags) -> Checked {
        let entries = self.cluster.state().log_length();
        let mut again = self.cluster.plan(files, flags).unwrap();
        let written = self.cluster.write(&mut again);
        let is_idle =
            written.is_ok() && !again.has_differences() && self.cluster.state().log_length() == entries;
        check(is_idle, "a second apply changes nothing", (written, again.summary()))
    }

    /// Each refusal must have a cause in the files.
    fn check_refusals(&mut self, changes: &Changes<'_>, flags: &SetFlags) -> Checked {
        for refusal in refusals(changes) {
            let is_about = |text: &str| refusal.contains(text);
            let job = self.files.jobs.iter().find(|job| refusal.starts_with(&format!("{}:", job.task_id)));
            let gate = job.and_then(|job| job.gate).map_or("", |(name, _)| name);
            let declarations = |gate| self.files.declared_limits(gate).collect::<BTreeSet<_>>().len();
            let is_new = job.is_some_and(|job| {
                self.applied.get(&job.number).is_none_or(|old| old.schedule != job.schedule)
            });
            let is_edited = job.is_some_and(|job| {
                self.applied.get(&job.number).is_none_or(|old| old.version != job.version)
            });
            self.reached.extend(is_about("undo its edit").then(|| "repeat refused".to_owned()));
            let has_cause = is_about("undo its edit") && is_edited && flags.allow_repeat.is_none()
                || is_about("other limits") && GATES.into_iter().any(|gate| declarations(gate) > 1)
                || is_about("GATE_NOT_FOUND")
                    && declarations(gate) == 0
                    && !self.files.gates.contains_key(gate)
                || is_about("CALENDAR_NOT_FOUND") && self.files.calendar.is_none()
                || is_about("--take-over") && !flags.take_over
                || is_new
                    && ["no occurrence", "type cannot change", "already started"].into_iter().any(is_about);
            check(has_cause, "valid files apply", &refusal)?;
        }
        Ok(())
    }

    fn check_repeats(&self, changes: &Changes<'_>, before: &View) -> Checked {
        for step in changes.steps.iter().filter(|step| step.result.outcome() == ApplyOutcome::Created) {
            let new = &step.definition.job;
            let Some(old) = before.jobs.get(&new.task_id).filter(|old| !old.job_set.is_empty()) else {
                continue;
            };
            let is_plain = old.spec.as_ref().is_some_and(|spec| spec.steps.is_empty());
            let has_no_time =
                matches!(new.schedule, None | Some(pb::job::Schedule::RealTime(_))) && !new.on_demand();
            let repeats =
                is_plain && has_no_time && !step.request.suspended && old.state() == pb::JobState::Succeeded;
            check(!repeats, "a success repeats only on request", new)?;
        }
        Ok(())
    }

    fn check_jobs(&mut self, changes: &Changes<'_>, before: &View, after: &View) -> Checked {
        for job in self.files.jobs.clone() {
            let result =
                &changes.steps.iter().find(|step| step.definition.job.task_id == job.task_id).unwrap().result;
            let (outcome, applied) = (result.outcome(), self.applied.get(&job.number).cloned());
            let old = before.jobs.get(job.renamed_from.as_ref().unwrap_or(&job.task_id));
            let new = after.jobs.get(&job.task_id);
            let is_same_work = applied.as_ref().is_some_and(|applied| applied.version == job.version);
            check(
                !is_same_work || outcome != ApplyOutcome::Created || job.schedule.contains("on_demand"),
                "only new work creates a job again",
                &job,
            )?;
            let is_explained = job.schedule.contains("end_time")
                || result.warnings.iter().any(|text| text.contains("upgrade"));
            check(
                is_same_work || outcome != ApplyOutcome::Ended || is_explained,
                "new work is not lost",
                &job,
            )?;
            let [old_id, new_id] = [old, new].map(|job| job.map(|job| &job.job_id));
            check((old_id != new_id) == (outcome == ApplyOutcome::Created), "a job keeps its history", &job)?;
            let [old_state, new_state] =
                [old, new].map(|job| job.map(|job| (job.revision, job.suspend_time)));
            let is_announced = outcome == ApplyOutcome::Updated || result.renamed && old.is_some();
            // A suspension skips the waiting run of a schedule, which ends the job if that run was its last.
            let is_ended_by_suspension = is_announced
                && job.suspended
                && old.zip(new).is_some_and(|(old, new)| old.end_time.is_none() && new.end_time.is_some());
            check(
                old_id != new_id || is_ended_by_suspension || (old_state != new_state) == is_announced,
                "diff names the jobs that change",
                &job,
            )?;
            let was_declared = applied.is_some_and(|applied| applied.suspended);
            if let Some(new) = new.filter(|new| new.end_time.is_none() && outcome != ApplyOutcome::Ended) {
                if !was_declared && old.is_some_and(|old| old.suspend_time.is_some()) {
                    self.suspended_by_hand.insert(job.number);
                } else if outcome == ApplyOutcome::Created {
                    self.suspended_by_hand.remove(&job.number);
                }
                let is_manual = self.suspended_by_hand.contains(&job.number);
                check(
                    new.suspend_time.is_some() == (job.suspended || is_manual),
                    "files undo only their own suspensions",
                    &job,
                )?;
                self.reach("suspended", job.suspended);
                self.reach("resumed", was_declared && !job.suspended);
            }
            self.reach(&format!("{outcome:?}"), true);
            self.reach("ended and purged", outcome == ApplyOutcome::Ended && old.is_none());
            self.reach("ended and tuned", outcome == ApplyOutcome::Ended && !result.changes.is_empty());
            self.reach("renamed", result.renamed);
        }
        self.reach("pruned", !changes.pruned.is_empty());
        let is_obsolete = |(task, job): &(&String, &pb::StoredJob)| {
            !job.job_set.is_empty() && self.files.jobs.iter().all(|it| it.task_id != **task)
        };
        let obsolete = after.jobs.iter().find(is_obsolete);
        check(obsolete.is_none(), "sets have only the jobs of their files", obsolete)
    }

    fn check_resources(&mut self, changes: &Changes<'_>, after: &View) -> Checked {
        let is_active = |job: &&files::Job| {
            changes.steps.iter().any(|step| step.definition.job.task_id == job.task_id && !step.has_ended())
        };
        let declared =
            self.files.jobs.iter().filter(is_active).filter_map(|job| Some((job.gate?.0, job.gate?.1?)));
        let wanted: Vec<_> =
            self.files.gates.iter().map(|(name, (_, limit))| (*name, *limit)).chain(declared).collect();
        for (position, (name, limit)) in wanted.into_iter().enumerate() {
            // A declaration keeps the breaker that the gate has.
            let (stored, is_declared) = (after.gates.get(name), position >= self.files.gates.len());
            let breaker = stored.and_then(|limits| limits.breaker);
            let is_applied = stored
                == Some(&pb::GateLimits { concurrency: Some(limit), breaker, ..Default::default() })
                && (is_declared || breaker.map(|breaker| breaker.failures()) == self.files.breaker_of(limit));
            let is_reported =
                changes.warnings().iter().any(|text| text.contains(&format!("gate g/{name} are ignored")));
            check(is_applied || is_reported, "limits apply or are reported", (name, &after.gates))?;
            self.reach("limits ignored", !is_applied);
        }
        self.reach("resource pruned", !changes.pruned_resources.is_empty());
        self.reach(
            "resource updated",
            changes.resources.iter().any(|step| step.outcome == ApplyOutcome::Updated),
        );
        let is_applied =
            self.files.calendar.is_none_or(|(_, day)| after.calendars[0][0].date.ends_with(&day.to_string()));
        check(is_applied, "calendars apply", &after.calendars)
    }

    fn event(&mut self) -> Checked {
        let (before, gate) = (View::of(&self.cluster), pick(&mut self.rng, &GATES));
        let job = self.rng.choice(&before.jobs).map(|(task, job)| (task, job.job_id.parse().unwrap()));
        let limits = pb::GateLimits { concurrency: Some(self.rng.i32(2..6)), ..Default::default() };
        let event = pick(
            &mut self.rng,
            &[
                "work",
                "work",
                "purge",
                "cancel",
                "suspend",
                "update",
                "rollback",
                "override",
                "delete gate",
                "declare",
            ],
        );
        self.history
            .push(format!("{event} (job {job:?}, gate {gate}, concurrency {:?})", limits.concurrency));
        if event == "override" {
            self.cluster.override_gate(gate, limits);
            return Ok(());
        }
        let (mut state, priority) =
            (self.cluster.state(), JobPatch { priority: Some(77), ..JobPatch::default() });
        match (event, job) {
            ("cancel", Some((_, id))) => state.cancel(id),
            ("suspend", Some((_, id))) => state.suspend(id),
            ("update", Some((_, id))) => state.update(id, priority),
            // The API writes patches that need the level at which it serves.
            ("rollback", Some(_)) if state.level() < NEWEST_LEVEL => {}
            ("rollback", Some((_, id))) => {
                state.update(id, priority);
                state.roll_back(id);
                let changed = state
                    .gates()
                    .into_iter()
                    .find(|it| before.gates.get(&it.name).is_some_and(|old| Some(old) != it.limits.as_ref()));
                check(changed.is_none(), "a rollback of the priority leaves gates alone", changed)?;
            }
            ("delete gate", _) => drop(state.delete_gate(&pb::DeleteGateRequest {
                node_group: "g".into(),
                name: gate.into(),
                ..Default::default()
            })),
            ("declare", _) => state.submit(pb::Job {
                task_id: format!("manual{}", self.history.len()),
                node_group: "g".into(),
                kind: "k".into(),
                gate: Some(pb::JobGate { name: gate.into(), limits: Some(limits), ..Default::default() }),
                ..Default::default()
            }),
            _ => {
                state.wait(DAY);
                state.work("g");
                if event == "purge" {
                    state.wait(MONTH);
                }
            }
        }
        Ok(())
    }

    fn export(&mut self) -> Checked {
        let ((text, warnings), before) = (self.cluster.export(), View::of(&self.cluster));
        self.history.push(format!("apply the export:\n{text}"));
        self.reach("outdated declaration exported", warnings.iter().any(|text| text.contains("outdated")));
        let (files, flags) = (read(&[text]), SetFlags::default());
        let mut changes = self.cluster.plan(&files, &flags).unwrap();
        let written = self.cluster.write(&mut changes);
        check(written.is_ok(), "an export applies", written)?;
        let after = View::of(&self.cluster);
        let keeps_gates = before.gates.iter().all(|(name, limits)| after.gates.get(name) == Some(limits));
        check(
            keeps_gates && before.calendars == after.calendars,
            "an export leaves gates and calendars alone",
            after.gates,
        )?;
        for step in &changes.steps {
            let is_refreshed = !warnings.is_empty()
                && step.result.changes.iter().all(|change| change.field.contains("gate"));
            let outcome = step.result.outcome();
            check(
                outcome != ApplyOutcome::Created && (outcome != ApplyOutcome::Updated || is_refreshed),
                "an export leaves jobs alone",
                &step.result,
            )?;
        }
        self.apply_again(&files, &flags)
    }
}
