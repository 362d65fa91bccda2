//! `raftsman job wait`: waits for a job or run to finish, and reports its final state in the exit code.

use std::time::Duration;

use super::super::Global;
use super::super::failure::{Failure, Outcome};
use super::super::json::{self, Shown};
use super::super::output::{Row, Shape, column, say, wide, write_raw};
use super::shortened;
use super::target::RunTarget;
use crate::client::{ClientError, JobClient};
use crate::domain::Millis;
use crate::wire::{Reason, pb};

/// Wait for a job or run to finish; exits 7 if it does not succeed
///
/// Examples:
///   raftsman job wait 42.0 --timeout 5m
///   raftsman job wait 42.0/3 -o json
///   raftsman job wait --task-id ship-1 -g trade --raw > label.pdf
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Wait {
    #[command(flatten)]
    target: RunTarget,
    /// Time limit; exits 4 if it is exceeded. Default: no limit
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Millis>,
    /// Write only the result to stdout, as raw bytes
    #[arg(long)]
    raw: bool,
}

impl Wait {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        let client = global.connect.client().await?;
        let id = self.target.id(&client).await?;
        End { global, timeout: self.timeout, raw: self.raw }.of(&client, &id).await
    }
}

/// After this long, the command prints why the job is still waiting.
const WHY_AFTER: Duration = Duration::from_secs(3);

/// Waits for a job or run to finish and prints its result.
pub(super) struct End<'a> {
    pub(super) global: &'a Global,
    pub(super) timeout: Option<Millis>,
    /// Whether to print only the raw bytes of the result.
    pub(super) raw: bool,
}

impl End<'_> {
    /// Waits for `id` to finish, prints its final state, and fails unless it succeeded.
    pub(super) async fn of(self, client: &JobClient, id: &str) -> Outcome {
        let why = async {
            tokio::time::sleep(WHY_AFTER).await;
            say_why(client, id).await;
            std::future::pending().await
        };
        let ended = tokio::select! {
            ended = client.wait(id, self.timeout.map(Into::into)) => ended,
            never = why => never,
            _ = tokio::signal::ctrl_c() => {
                say(format_args!("{}", self.goes_on(id, "is no longer being waited for")));
                return Err(Failure::Interrupted);
            }
        };
        if matches!(&ended, Err(error) if error.reason() == Some(Reason::DeadlineExceeded)) {
            say_why(client, id).await;
        }
        let ended = ended.map_err(|error| self.not_seen(id, error))?;
        let succeeded = succeeded(id, &ended);
        if self.raw {
            let run = ended.run.unwrap_or_default();
            write_raw(&run.result)?;
            if !succeeded {
                say(format_args!("{id} finished as {}: {}", json::run_state(run.state()), run.error));
            }
        } else {
            let columns =
                [column("ID"), column("STATE"), column("RESULT"), column("ERROR"), wide("ATTEMPTS")];
            self.global.output().print(Shape::One, &columns, &[row(id, &ended)])?;
        }
        if succeeded { Ok(()) } else { Err(Failure::Unsuccessful) }
    }

    /// Explains that only the wait failed. A user who mistook this for a failed submission would submit the
    /// job twice.
    fn not_seen(&self, id: &str, error: ClientError) -> Failure {
        let (ClientError::Refused(fault) | ClientError::NotDone(fault) | ClientError::Unknown(fault)) =
            &error
        else {
            return error.into();
        };
        let why = match (fault.reason, self.timeout) {
            (Reason::DeadlineExceeded, Some(timeout)) => format!("did not finish within {timeout}"),
            (reason, _) if reason.exit_code() == 4 => {
                format!("could not be queried: {} [{reason}]", fault.message)
            }
            _ => return error.into(),
        };
        Failure::GoesOn(self.goes_on(id, &why))
    }

    fn goes_on(&self, id: &str, why: &str) -> String {
        let command = self.global.next(format_args!("job wait {id}"));
        format!("{id} {why}\n  The job is still submitted. Do not submit it again; wait for it with \
         `{command}`")
    }
}

/// Prints why the job is waiting. Prints nothing if it is executing or the lookup fails.
async fn say_why(client: &JobClient, id: &str) {
    let job = id.split('/').next().unwrap_or(id);
    let why = client.get(job).await.map(|job| job.why_waiting).unwrap_or_default();
    if !why.is_empty() {
        say(format_args!("{id} is waiting: {why}"));
    }
}

fn succeeded(id: &str, ended: &pb::WaitResponse) -> bool {
    match (id.contains('/'), &ended.run) {
        (true, Some(run)) => run.state() == pb::RunState::Succeeded,
        (true, None) | (false, _) => ended.state() == pb::JobState::Succeeded,
    }
}

fn row(id: &str, ended: &pb::WaitResponse) -> Row<Shown> {
    let run = ended.run.clone().unwrap_or_default();
    let (state, job_id) = match id.split_once('/') {
        Some((job_id, _)) => (json::run_state(run.state()), job_id),
        None => (json::job_state(ended.state()), id),
    };
    Row {
        id: id.into(),
        cells: vec![
            id.into(),
            state.into(),
            shortened(&run.result),
            run.error.clone(),
            run.attempts.len().to_string(),
        ],
        json: json::shown(ended)
            .with("id", id)
            .with("job_id", job_id)
            .with("state", state)
            .with("run", json::shown(&run)),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::wire::Fault;

    #[test]
    fn a_run_is_judged_by_its_own_fate_and_a_job_by_its_state() {
        let run = pb::Run { state: pb::RunState::Succeeded.into(), ..Default::default() };
        let ended =
            pb::WaitResponse { state: pb::JobState::Waiting.into(), run: Some(run), ..Default::default() };
        assert!(succeeded("42.0/3", &ended));
        assert!(!succeeded("42.0", &ended));
        assert_eq!(row("42.0/3", &ended).cells[1], "SUCCEEDED");
        let dead = pb::WaitResponse { state: pb::JobState::Dead.into(), ..Default::default() };
        assert!(!succeeded("42.0", &dead));
        assert_eq!(row("42.0", &dead).cells[1], "DEAD");
    }

    #[test]
    fn a_wait_that_fails_says_that_the_job_goes_on_and_how_to_wait_for_it() {
        let line = ["raftsman", "--addr", "n1:5870", "job", "list"];
        let global = super::super::super::Cli::try_parse_from(line).expect("the command line is valid").global;
        let end = End { global: &global, timeout: Some(Millis::from_secs(1)), raw: false };
        let told = |reason| {
            let failure =
                end.not_seen("42.0", ClientError::NotDone(Fault::not_applied(reason, "no leader")));
            (failure.exit_code(), failure.message())
        };
        let (codes, texts): (Vec<u8>, Vec<String>) =
            [Reason::DeadlineExceeded, Reason::NoLeader, Reason::JobNotFound].map(told).into_iter().unzip();
        assert_eq!(codes, [4, 4, 3]);
        expect_test::expect![[r#"
            error: 42.0 did not finish within 1s
              The job is still submitted. Do not submit it again; wait for it with `raftsman job wait 42.0 --addr n1:5870`
            error: 42.0 could not be queried: no leader [NO_LEADER]
              The job is still submitted. Do not submit it again; wait for it with `raftsman job wait 42.0 --addr n1:5870`
            error: request not applied: no leader [JOB_NOT_FOUND]
              Look for it with `raftsman job list`; `raftsman cluster limits` shows both limits.
        "#]]
        .assert_eq(&texts.concat());
    }
}
