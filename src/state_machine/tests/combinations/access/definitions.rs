//! Generates the token and the admin's workflow. Params tell the workers and the oracle what each step is for.

use std::sync::Arc;

use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{
    Children, JobSpec, Kind, Millis, NodeGroup, RepeatSchedule, Schedule, Scope, SecretParams, SpawnTarget,
    Step, StepName, TaskId, When, Workflow,
};

use super::Dice;
use crate::schema::guard::Guard;

/// The text in every input that the token chooses.
pub(super) const MARK: &str = "mine";
/// The secret of the workflow while the token may not update it.
pub(super) const SECRET: &str = "classified";
pub(super) const SECRET_NAME: &str = "key";
/// The param of a check or an approval that is outside the token's scope.
pub(super) const CHECK: &str = "check";
/// The param of the step that the check protects. Its value is [`CHECK`] or [`APPROVAL`].
pub(super) const NEEDS: &str = "needs";
pub(super) const APPROVAL: &str = "approval";
/// The param that makes a worker return a step for the job's first `may_spawn` entry.
pub(super) const SPAWN: &str = "spawn";
/// The kind of failure handlers, which only the token that is limited to kinds may not submit.
pub(super) const HANDLER: &str = "handler";

/// Every token may submit the kind `plain` in the node groups `own` and `side`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    ForGroups,
    ForKinds,
    WithoutScripts,
}

impl Token {
    pub(super) fn guard(self) -> Guard {
        let (groups, kinds, script_kinds) = match self {
            Token::ForGroups => (vec![group("own"), group("side")], vec![], vec![]),
            Token::ForKinds => (vec![], vec![kind("plain")], vec![]),
            Token::WithoutScripts => (vec![], vec![], vec![kind("sh")]),
        };
        Guard { scope: Scope { groups, kinds }, script_kinds }
    }

    pub(super) fn may_submit(self, job: &JobSpec) -> bool {
        match self {
            Token::ForGroups => job.node_group.as_str() != "prod",
            Token::ForKinds => job.kind.as_str() == "plain",
            Token::WithoutScripts => job.kind.as_str() != "sh",
        }
    }

    pub(super) fn forbidden_target(self) -> SpawnTarget {
        let (in_group, of_kind) = if self == Token::ForGroups { ("prod", "plain") } else { ("own", "sh") };
        SpawnTarget { kind: kind(of_kind), node_group: Some(group(in_group)) }
    }
}

/// Two revisions of one workflow. They have the same steps, but the token is for all of those in `open`.
pub(super) struct Revisions {
    pub(super) open: JobSpec,
    pub(super) restricted: JobSpec,
}

pub(super) struct Generator<'a> {
    pub(super) dice: &'a mut Dice,
    pub(super) token: Token,
    pub(super) has_composition: bool,
}

impl Generator<'_> {
    pub(super) fn revisions(&mut self) -> Revisions {
        let mut open = plain_job("flow");
        match self.dice.below(5) {
            0 if self.has_composition => open = open.into_on_demand(),
            1 => {
                open.schedule = Schedule::Repeat(RepeatSchedule {
                    interval: Millis::from_secs(3600),
                    count: None,
                    first: None,
                })
            }
            _ => {}
        }
        if self.has_composition && self.dice.seed % 6 == 5 {
            open.extension.failure_handler = Some(kind(HANDLER));
        }
        let steps = self.steps();
        let mut restricted = JobSpec { secret_params: secret(SECRET), ..open.clone() };
        open.secret_params = secret("shared");
        open.extension.workflow = Some(opened(&steps));
        restricted.extension.workflow = Some(workflow(steps));
        Revisions { open, restricted }
    }

    /// A step of the token's, a check before or after it, a step that uses both, and sometimes a cleanup.
    fn steps(&mut self) -> Vec<Step> {
        let (mut render, mut review, mut deploy) =
            (step("render"), self.forbidden("review"), self.forbidden("deploy"));
        review.approval = !self.dice.one_in(3);
        if review.approval && self.token == Token::ForGroups && self.dice.one_in(2) {
            review.kind = None;
        }
        match self.dice.below(5) {
            0 => deploy = step("deploy"),
            1 => {
                deploy = Step { may_spawn: vec![self.token.forbidden_target()], ..step("deploy") };
                deploy.params.insert(SPAWN.into(), String::new());
            }
            _ => {}
        }
        // Script kinds restrict only the input, so that token may decide every step.
        if self.token != Token::WithoutScripts {
            review.params.insert(CHECK.into(), String::new());
            deploy.params.insert(NEEDS.into(), if review.approval { APPROVAL } else { CHECK }.into());
        }
        render.approval = self.dice.one_in(5);
        if self.has_composition {
            render.optional = self.dice.one_in(3);
            render.secrets = self.dice.pick(&[None, Some(Vec::new()), Some(vec![SECRET_NAME.to_owned()])]);
        }
        let [mut render, mut review, mut deploy] =
            [render, review, deploy].map(|step| self.sometimes_nested(step));
        let mut operand = Operand::Param("mode".into());
        if self.dice.one_in(2) {
            render.after = vec![name("review")];
        } else {
            review.after = vec![name("render")];
            operand =
                self.dice.pick(&[operand, Operand::Result { step: name("render"), field: String::new() }]);
        }
        if self.has_composition && self.dice.one_in(2) {
            review.only_if =
                Some(Box::new(Condition { operand, comparison: Comparison::NotEquals, value: MARK.into() }));
        }
        deploy.after = vec![name("render"), name("review")];
        match self.dice.below(3) {
            0 => deploy.payload_from = Some(name("render")),
            1 => deploy.fan_out.children = Children::ItemsFrom(name("render")),
            _ => {}
        }
        let mut steps = vec![render, review, deploy];
        if self.dice.one_in(3) {
            let when = self.dice.pick(&[When::Failure, When::Always]);
            steps.push(Step { when, after: vec![name("deploy")], ..self.forbidden("cleanup") });
        }
        if self.dice.one_in(6) { vec![nested(name("all"), steps)] } else { steps }
    }

    fn sometimes_nested(&mut self, step: Step) -> Step {
        if self.dice.one_in(4) { nested(step.name.clone(), vec![step]) } else { step }
    }

    fn forbidden(&self, text: &str) -> Step {
        let SpawnTarget { kind, node_group } = self.token.forbidden_target();
        Step { kind: Some(kind), node_group, ..step(text) }
    }
}

fn opened(steps: &[Step]) -> Arc<Workflow> {
    let open = |step: &Step| Step {
        kind: step.kind.as_ref().map(|_| kind("plain")),
        node_group: None,
        params: Default::default(),
        may_spawn: Vec::new(),
        workflow: step.workflow.as_ref().map(|inner| opened(&inner.steps)),
        ..step.clone()
    };
    workflow(steps.iter().map(open).collect())
}

fn nested(name: StepName, steps: Vec<Step>) -> Step {
    Step { workflow: Some(workflow(steps)), ..Step::new(name) }
}

fn secret(value: &str) -> SecretParams {
    SecretParams::new([(SECRET_NAME.to_owned(), value.to_owned())].into())
}

pub(super) fn workflow(steps: Vec<Step>) -> Arc<Workflow> {
    Arc::new(Workflow { steps, ..Workflow::default() })
}

pub(super) fn step(text: &str) -> Step {
    Step { kind: Some(kind("plain")), ..Step::new(name(text)) }
}

pub(super) fn plain_job(task: &str) -> JobSpec {
    JobSpec::new(group("own"), TaskId::new(task).unwrap(), kind("plain"))
}

pub(super) fn group(text: &str) -> NodeGroup {
    NodeGroup::new(text).unwrap()
}

fn kind(text: &str) -> Kind {
    Kind::new(text).unwrap()
}

fn name(text: &str) -> StepName {
    StepName::new(text).unwrap()
}
