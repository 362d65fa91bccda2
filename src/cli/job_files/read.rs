//! Reads job files into validated definitions, and collects every error with its file, line and column.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use raftsman_calendar::{PreparedCron, normalize_schedule};
use raftsman_domain::{CronSchedule, DstRule, FieldError, JobSet, TaskId, Timestamp, nearest_name};
use raftsman_protocol::json::excerpt;
use raftsman_protocol::{parse_job, pb};

use super::convert::to_definition;
use super::documents;
use super::fields::JOB;
use super::resources::{self, Resource, ResourceEntry, ResourceId, Uses};
use super::secrets::Secret;
use super::short_form::{Defaults, Expansion, SecretSource, literal_references, with_default_group};
use super::source::Source;
use super::tree::{Budget, EXPANSION_BYTES_MAX, Entry, Node, Position, Problem};
use super::variables::Variables;

/// Reading stops after this many errors, which bounds the work for a file that is not a job file at all.
const ERRORS_MAX: usize = 1_000;
const KEYS: [&str; 6] = ["set", "variables", "defaults", "gates", "calendars", "jobs"];

/// One job of a file.
#[derive(Debug)]
pub(super) struct Definition {
    /// The job without its secret params.
    pub(super) job: pb::Job,
    pub(super) secrets: Vec<Secret>,
    /// For a workflow: the job whose steps get no defaults, if that differs. Earlier releases stored it.
    pub(super) without_step_defaults: Option<pb::Job>,
    /// The parts of the file that are errors if the job is new work.
    pub(super) mistakes: Vec<String>,
    /// Has only `renamed_from` and `suspended`.
    pub(super) options: pb::JobDefinition,
    pub(super) uses: Uses,
    /// The set that its document or `--set` names.
    pub(super) set: Option<String>,
    pub(super) path: Rc<Path>,
    node: Node,
}

impl Definition {
    /// Returns `file:line:column` for a field, or for the job if the file does not have the field.
    pub(super) fn place_of(&self, field: &str) -> String {
        place(&self.path, self.node.locate(field))
    }

    /// Returns what a cluster would report about the job if it were new: its errors, and then its warnings.
    pub(super) fn findings(&self, now: Timestamp) -> (Vec<String>, Vec<String>) {
        let spec = parse_job(with_empty_secrets(&self.job, &self.secrets), Timestamp::ZERO);
        let (mut errors, mut warnings) = (Vec::new(), Vec::new());
        for warning in spec.map(|spec| spec.warnings(None)).unwrap_or_default() {
            let lines = if warning.mistake().is_some() { &mut errors } else { &mut warnings };
            lines.push(format!("{}: {warning}", self.place_of(&warning.field)));
        }
        warnings.extend(self.schedule_warnings(now));
        (errors, warnings)
    }

    /// Describes what a cluster accepts only if the stored job already has it: an outdated spelling, or a schedule
    /// with no occurrence after `now`.
    fn schedule_warnings(&self, now: Timestamp) -> Vec<String> {
        let Some(pb::job::Schedule::Cron(cron)) = &self.job.schedule else { return Vec::new() };
        let schedule = cron_schedule(cron);
        let mut found = normalize_schedule(&schedule).err().unwrap_or_default();
        let prepared = PreparedCron::new(&schedule).ok();
        found.extend(prepared.and_then(|prepared| prepared.anchored_at(now).check_fires(now).err()));
        found
            .iter()
            .map(|FieldError { field, problem }| format!("{}: {field}: {problem}", self.place_of(field)))
            .collect()
    }
}

pub(super) fn place(path: &Path, at: Position) -> String {
    format!("{}:{}:{}", path.display(), at.line, at.column)
}

/// The content of all files of a command.
#[derive(Debug, Default)]
pub(super) struct JobFiles {
    pub(super) definitions: Vec<Definition>,
    pub(super) resources: BTreeMap<ResourceId, ResourceEntry>,
    /// The sets that the files or `--set` name, including those without jobs.
    pub(super) named_sets: BTreeSet<String>,
    /// The advice for the first structured payload without a content type.
    pub(super) payload_warning: Option<String>,
    /// The mistakes in variables and defaults, which are errors if any job is new work.
    pub(super) shared_mistakes: Vec<String>,
}

impl JobFiles {
    /// Returns the mistakes that only the files show.
    pub(super) fn mistakes(&self) -> Vec<String> {
        self.shared_mistakes
            .iter()
            .chain(self.definitions.iter().flat_map(|it| &it.mistakes))
            .cloned()
            .collect()
    }

    /// Whether the files have gates, calendars, renames or suspensions, which a submit cannot express.
    pub(super) fn needs_apply(&self) -> bool {
        !self.resources.is_empty()
            || self.definitions.iter().any(|it| it.options != pb::JobDefinition::default())
    }
}

/// Reads files and directories. `set` is the value of `--set`.
///
/// # Errors
/// One line for each error, ordered by file and position.
pub(super) fn read_paths(
    paths: &[PathBuf],
    set: Option<&str>,
    variables: &mut Variables,
) -> Result<JobFiles, Vec<String>> {
    let (sources, mut errors) = documents::load(paths, variables);
    match read_sources(&sources, set, Budget(EXPANSION_BYTES_MAX), variables) {
        // A file with errors may hide a declaration, so the names of the given values are checked last.
        Ok(files) if errors.is_empty() => {
            errors = variables.undeclared();
            if errors.is_empty() {
                return Ok(files);
            }
        }
        Ok(_) => {}
        Err(more) => errors.extend(more),
    }
    Err(errors)
}

pub(super) fn read_sources(
    sources: &[Source],
    set: Option<&str>,
    budget: Budget,
    variables: &mut Variables,
) -> Result<JobFiles, Vec<String>> {
    let files = JobFiles { named_sets: set.map(str::to_owned).into_iter().collect(), ..JobFiles::default() };
    let mut reader = Reader { files, set, budget, places: BTreeMap::new(), problems: BTreeSet::new() };
    let mut errors = Vec::new();
    for source in sources {
        reader.file(source, variables);
        let problems = std::mem::take(&mut reader.problems).into_iter();
        errors.extend(problems.map(|(at, text)| format!("{}: {text}", place(&source.path, at))));
        if errors.len() >= ERRORS_MAX {
            errors.truncate(ERRORS_MAX);
            errors.push(format!("{}: stopped after {ERRORS_MAX} errors", source.path.display()));
            break;
        }
    }
    if errors.is_empty() { Ok(reader.files) } else { Err(errors) }
}

struct Reader<'a> {
    files: JobFiles,
    set: Option<&'a str>,
    budget: Budget,
    /// Where each node group and task id was first defined.
    places: BTreeMap<(String, String), String>,
    /// The errors of the current file. An error in `defaults` or in an anchor is found many times but kept once.
    problems: BTreeSet<(Position, String)>,
}

impl Reader<'_> {
    fn report(&mut self, problem: Problem) {
        if self.problems.len() < ERRORS_MAX {
            self.problems.insert((problem.at, problem.text));
        }
    }

    fn report_shape(&mut self, entry: &Entry, expected: &str) {
        self.report(entry.at.problem(format!("{}: {}", entry.key, entry.value.is_not(expected))));
    }

    fn file(&mut self, source: &Source, variables: &mut Variables) {
        let (documents, problems) = documents::read(source, variables, &mut self.budget);
        problems.into_iter().for_each(|problem| self.report(problem));
        let path = Rc::<Path>::from(source.path.as_path());
        for document in &documents {
            if let Err(problem) = self.document(&path, document) {
                self.report(problem);
            }
        }
    }

    fn document(&mut self, path: &Rc<Path>, document: &Node) -> Result<(), Problem> {
        let Some(entries) = document.entries() else {
            let problem = document.is_not("a mapping with the key `jobs`");
            return Err(document.at.problem(format!("the document {problem}")));
        };
        let (mut set, mut defaults, mut jobs) = (self.set.map(str::to_owned), None, &[][..]);
        for entry in entries {
            match &*entry.key {
                // Editors read `$schema`, and keys that start with `x-` hold anchors.
                key if key == "$schema" || key.starts_with("x-") => {}
                "defaults" | "gates" | "calendars" | "jobs" if entry.value.is_null() => {}
                "gates" | "calendars" if entry.value.items().is_some() => {}
                "gates" | "calendars" => self.report_shape(entry, "a list"),
                "set" => set = self.set_name(entry),
                "defaults" if entry.value.entries().is_some() => defaults = Some(&entry.value),
                "defaults" => self.report_shape(entry, "a mapping of job fields"),
                "jobs" => match entry.value.items() {
                    Some(items) => jobs = items,
                    None => self.report_shape(entry, "a list of jobs"),
                },
                key => self.report(entry.at.problem(unknown_key(excerpt(key)))),
            }
        }
        self.files
            .shared_mistakes
            .extend(placed(path, &defaults.map(literal_references).unwrap_or_default()));
        let (short_defaults, problems) = defaults.map(Defaults::new).unzip();
        problems.into_iter().flatten().for_each(|problem| self.report(problem));
        let defaults = short_defaults.as_ref().map(|defaults| &defaults.expanded);
        let items =
            |key: &str| document.entry(key).and_then(|entry| entry.value.items()).unwrap_or_default().iter();
        let gates = items("gates").map(|node| (node.at, Resource::read_gate(node, defaults)));
        for (at, read) in gates.chain(items("calendars").map(|node| (node.at, Resource::read_calendar(node))))
        {
            match read {
                Ok(resource) => {
                    self.resource(at, ResourceEntry { resource, set: set.clone(), place: place(path, at) })
                }
                Err(problems) => problems.into_iter().for_each(|problem| self.report(problem)),
            }
            if self.problems.len() >= ERRORS_MAX {
                break;
            }
        }
        for job in jobs {
            if let Some(defaults) = defaults {
                self.budget.charge(defaults, job.at)?;
            }
            if self.problems.len() < ERRORS_MAX {
                let expansion = Expansion::new(job, short_defaults.as_ref(), SecretSource::Job);
                self.budget.charge_bytes(expansion.added_bytes, job.at)?;
                let earlier = short_defaults.as_ref().and_then(|defaults| defaults.without_steps(job));
                let earlier =
                    earlier.map(|defaults| Expansion::new(job, Some(&defaults), SecretSource::Job).node);
                self.job(path, set.clone(), expansion, earlier);
            }
        }
        Ok(())
    }

    fn set_name(&mut self, entry: &Entry) -> Option<String> {
        let Some(name) = entry.value.text().filter(|_| !entry.value.is_null()) else {
            self.report_shape(entry, "a name");
            return None;
        };
        if let Err(invalid) = JobSet::new(name) {
            self.report(entry.at.problem(format!("set: {}", invalid.problem)));
            return None;
        }
        if let Some(flag) = self.set.filter(|flag| *flag != name) {
            self.report(
                entry.at.problem(format!("set: is {name:?}, but --set is {flag:?}; make them agree")),
            );
        }
        self.files.named_sets.insert(name.to_owned());
        Some(name.to_owned())
    }

    fn resource(&mut self, at: Position, entry: ResourceEntry) {
        let id = entry.resource.id();
        if let Some(other) = self.files.resources.insert(id.clone(), entry) {
            self.report(at.problem(format!("the {id} is already defined at {}; remove one", other.place)));
        }
    }

    /// Reserves the old task id of a renamed job, so that no other job of the files can claim the same history.
    fn old_name(&mut self, path: &Path, at: Position, key: (String, String)) {
        if let Err(invalid) = TaskId::new(&key.1) {
            self.report(at.problem(format!("renamed_from: {}", invalid.problem)));
        } else if let Some(other) = self.places.insert(key, format!("{} (by renamed_from)", place(path, at)))
        {
            self.report(at.problem(format!("renamed_from: names a job that is also defined at {other}; apply the rename before you reuse the task id")));
        }
    }

    fn job(
        &mut self,
        path: &Rc<Path>,
        set: Option<String>,
        mut expansion: Expansion<'_>,
        without_step_defaults: Option<Node>,
    ) {
        let node = with_default_group(expansion.node.clone());
        let (mut job, options, findings) = to_definition(&node);
        // A field that could not be converted is unset, and must not be reported again as missing.
        let is_reported =
            |field: &str| findings.problems.iter().any(|(path, _)| field.starts_with(path.as_str()));
        let violations = validate(&job, &findings.secrets);
        let is_valid = violations.is_empty() && findings.problems.is_empty() && expansion.problems.is_empty();
        for violation in violations.iter().filter(|found| !is_reported(&found.field)) {
            self.report(expansion.locate(violation));
        }
        for (field, problem) in findings.problems {
            self.report(expansion.respell(&field, problem));
        }
        expansion.problems.drain(..).for_each(|problem| self.report(problem));
        let key = (job.node_group.clone(), job.task_id.clone());
        if let Some(first) = self.places.get(&key) {
            let (group, task_id) = (excerpt(&key.0).escape_debug(), excerpt(&key.1).escape_debug());
            let text =
                format!("the job {group}/{task_id} is already defined at {first}; remove or rename one");
            self.report(node.at.problem(text));
        } else if !key.0.is_empty() && !key.1.is_empty() {
            self.places.insert(key, place(path, node.at));
        }
        if self.files.payload_warning.is_none() {
            self.files.payload_warning = documents::untyped_payload(path, &node);
        }
        if !options.renamed_from.is_empty() {
            self.old_name(
                path,
                node.locate("renamed_from"),
                (job.node_group.clone(), options.renamed_from.clone()),
            );
        }
        if is_valid {
            let uses = resources::uses(&mut job);
            let mut mistakes = placed(path, &expansion.mistakes);
            mistakes.extend(documents::misread_payload(path, &node));
            let without_step_defaults = without_step_defaults.and_then(|node| other_job(node, &job));
            let path = Rc::clone(path);
            self.files.definitions.push(Definition {
                job,
                without_step_defaults,
                mistakes,
                secrets: findings.secrets,
                options,
                uses,
                set,
                path,
                node,
            });
        }
    }
}

fn placed(path: &Path, problems: &[Problem]) -> Vec<String> {
    problems.iter().map(|it| format!("{}: {}", place(path, it.at), it.text)).collect()
}

/// Converts another reading of `job`, if the job runs once and that reading differs.
fn other_job(node: Node, job: &pb::Job) -> Option<pb::Job> {
    let (mut other, ..) = to_definition(&with_default_group(node));
    resources::uses(&mut other);
    (other != *job).then_some(other)
}

fn with_empty_secrets(job: &pb::Job, secrets: &[Secret]) -> pb::Job {
    let secret_params = secrets.iter().map(|secret| (secret.name.clone(), String::new())).collect();
    pb::Job { secret_params, ..job.clone() }
}

fn unknown_key(key: &str) -> String {
    let advice = match nearest_name(key, KEYS) {
        Some(nearest) => format!("did you mean {nearest}?"),
        None if JOB.fields.iter().any(|field| field.path.split('.').next() == Some(key)) => {
            "put each job in the list `jobs`".into()
        }
        None => format!("a job file has the keys {}", KEYS.join(", ")),
    };
    format!("{}: is unknown; {advice}", key.escape_debug())
}

/// Runs the checks of a JobTracker that depend on neither the cluster nor the time.
fn validate(job: &pb::Job, secrets: &[Secret]) -> Vec<FieldError> {
    let mut violations =
        parse_job(with_empty_secrets(job, secrets), Timestamp::ZERO).err().unwrap_or_default();
    // Only the cluster knows whether it has the payloads.
    violations.retain(|violation| violation.field != "payload_withheld");
    violations.extend(payloads_without_kind(&job.steps, ""));
    match &job.schedule {
        Some(pb::job::Schedule::TriggerDelay(_)) => violations.push(FieldError::new(
            "trigger_delay",
            "means a different time whenever the file is applied; use trigger_time",
        )),
        // An older release may have stored a spelling that is now rejected for new jobs, and its export must apply.
        Some(pb::job::Schedule::Cron(cron)) if PreparedCron::new(&cron_schedule(cron)).is_err() => {
            let mut more = normalize_schedule(&cron_schedule(cron)).err().unwrap_or_default();
            more.retain(|found| violations.iter().all(|known| known.field != found.field));
            violations.extend(more);
        }
        _ => {}
    }
    violations
}

/// Finds the steps that have a payload but would succeed at once.
pub(super) fn payloads_without_kind(steps: &[pb::Step], path: &str) -> Vec<FieldError> {
    let mut found = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let path = format!("{path}steps[{index}].");
        let waits = step.approval || step.signal.is_some() || step.delay.is_some();
        if step.payload.is_some() && step.kind.is_empty() && step.steps.is_empty() && !waits {
            let problem = "is missing, so the step would succeed without running its payload; write a script as \
                           `command`, or set `kind` on the step, which gets it from neither the job nor `defaults`";
            found.push(FieldError::new(format!("{path}kind"), problem));
        }
        found.extend(payloads_without_kind(&step.steps, &path));
    }
    found
}

fn cron_schedule(cron: &pb::CronSchedule) -> CronSchedule {
    let time_zone = if cron.time_zone.is_empty() { "UTC".to_owned() } else { cron.time_zone.clone() };
    CronSchedule { expression: cron.expression.clone(), time_zone, dst: DstRule::Auto }
}
