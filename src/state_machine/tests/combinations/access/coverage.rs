//! Lists every command and field, so that a new one does not compile until it is classified here. If it can carry input,
//! name a target or decide a step, add it to the generators too.

use raftsman_domain::extension::JobExtension;
use raftsman_domain::{JobSpec, Step, Workflow};

use crate::Command;
use crate::schema::command::{Retry, RetryFrom};
use crate::schema::command_table::CommandKind;
use crate::schema::job_set::DefinitionExtension;

macro_rules! classify_commands {
    (token: $($called:ident)*; with_options: $($option:ident)*; variants: $($variant:ident)*; others: $($other:ident)*;) => {
        /// A command with which a submitter changes jobs, or one with an option that needs other rights.
        #[derive(Clone, Copy, Debug)]
        pub(super) enum Call {
            $($called,)*
            $($option,)*
        }
        pub(super) const TOKEN_CALLS: &[Call] = &[$(Call::$called,)* $(Call::$option,)*];
        const _: fn(CommandKind) = |kind| match kind {
            $(CommandKind::$called)|* | $(CommandKind::$variant)|* | $(CommandKind::$other)|* => {}
        };
    };
}

classify_commands! {
    token: Submit Cancel Terminate Retry Suspend Resume Trigger Delete Update Dismiss ApplyJobs PruneJobs;
    with_options: TriggerWith RetrySteps StopWorkflow;
    variants: ChangeScheduleSet Signal;
    // These change no job, or come from operators, TaskTrackers or the leader.
    others:
        ClientOpen TrackerOnline TrackerOffline Dispatch Return Complete Reclaim Plan Tick BizLog Expire
        SetLimits AckFeedback FeedbackFailed FeedbackRetry FeedbackDrop DeleteGroup Stats PauseQueue
        ResumeQueue Drain Undrain SetSlots SetAlarms AlarmsNotified SilenceAlarm RaiseLevel
        SetToken Note Purge SetTarget SetJobAlarms Emit ChangeGate SetCalendar TrackerStopping Checkpoint Overtake
        CancelWaiting CancelJobs PauseCluster ResumeCluster ConfirmOutbox;
}

/// These sometimes replace a similar call. A longer `TOKEN_CALLS` would change the cases of recorded seeds.
const VARIANTS: [&str; 5] = ["ChangeScheduleSet", "Signal", "RetryFromStart", "SuspendWith", "Reject"];

/// Returns the name of the call or variant that generates the command.
pub(super) fn name_of(command: &Command) -> String {
    match command {
        Command::Trigger(it) if it.overrides.is_some() => "TriggerWith".into(),
        Command::Retry(Retry { from: RetryFrom::Steps(_), .. }) => "RetrySteps".into(),
        Command::Retry(Retry { from: RetryFrom::Start, .. }) => "RetryFromStart".into(),
        Command::Terminate(it) if it.cleanup => "StopWorkflow".into(),
        Command::Suspend(it) if it.has_details() => "SuspendWith".into(),
        Command::Cancel(it) if it.rejects_approval => "Reject".into(),
        _ => format!("{:?}", command.kind()),
    }
}

const _: fn(DefinitionExtension) =
    |DefinitionExtension { renamed_from: _, suspended: _, fallback_gates: _, expired: _ }| {};

pub(super) fn states_to_reach() -> impl Iterator<Item = String> {
    let calls = TOKEN_CALLS
        .iter()
        .map(|call| format!("{call:?}"))
        .chain(VARIANTS.map(String::from))
        .flat_map(|name| ["permitted", "denied"].map(|result| format!("{name} {result}")));
    calls.chain(
        ["chosen input", "render", "review", "deploy", "returned", "cleanup"]
            .map(|what| format!("{what} ran")),
    )
}

pub(super) fn describe(job: &JobSpec) -> String {
    let JobSpec {
        schedule,
        extension,
        // The token's calls vary these.
        task_id: _,
        node_group: _,
        kind: _,
        payload: _,
        params: _,
        secret_params: _,
        on_conflict: _,
        // The server's tests of token scopes cover feedback.
        submit_node_group: _,
        need_feedback: _,
        // These give no access to other work.
        content_type: _,
        priority: _,
        retry: _,
        run_timeout: _,
        start_deadline: _,
        rely_on_previous_cycle: _,
        misfire: _,
        misfire_after: _,
        trace: _,
        submitted_by: _,
    } = job;
    let JobExtension {
        workflow,
        on_demand,
        // The token's calls vary these. The description links an old backfill to its job.
        may_spawn: _,
        parent: _,
        failure_handler: _,
        description: _,
        // These give no access to other work.
        actor: _,
        backfill: _,
        keeps_position: _,
        owner: _,
        tags: _,
        notify: _,
        sharding: _,
        route: _,
        gate: _,
        debounce: _,
        calendar: _,
        shift: _,
        start: _,
        end: _,
        spread: _,
        finish_within: _,
        report_on: _,
        at_most_once: _,
        fixed_delay: _,
        count_runs: _,
        counts_skipped: _,
        secret_payload: _,
        secret_by_kind: _,
        close_failures: _,
        reclaims_max: _,
        failure: _,
    } = &**extension;
    format!("{schedule:?}, on demand: {on_demand}{}", describe_steps(workflow.as_deref(), "\n  "))
}

fn describe_steps(steps: Option<&Workflow>, indent: &str) -> String {
    let describe = |step: &Step| {
        let Step {
            name,
            kind,
            node_group,
            payload_from,
            after,
            when,
            approval,
            fan_out,
            may_spawn,
            workflow,
            only_if,
            optional,
            secrets,
            // These act like the fields of a job.
            content_type: _,
            payload: _,
            params: _,
            priority: _,
            retry: _,
            run_timeout: _,
            start_deadline: _,
            delay: _,
            labels: _,
            sticky: _,
            need_feedback: _,
            gate: _,
            at_most_once: _,
            // A signal is sent to a run, so the scope of that run applies.
            signal: _,
            // Approvers only restrict a token further. The API's combinations of workflows vary them.
            approvers: _,
        } = step;
        format!(
            "{indent}{name}: {kind:?} in {node_group:?} after {after:?} on {when:?} if {only_if:?}, approval {approval}, \
             optional {optional}, payload {payload_from:?}, {:?}, spawns {may_spawn:?}, secrets {secrets:?}{}",
            fan_out.children,
            describe_steps(workflow.as_deref(), &format!("{indent}  "))
        )
    };
    steps.iter().flat_map(|workflow| &workflow.steps).map(describe).collect()
}
