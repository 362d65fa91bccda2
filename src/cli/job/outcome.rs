//! Prints the outcome of a command that acts on one job or run.

use super::super::GlobalOptions;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{JsonObject, Record, to_json};
use super::super::common::output::{Row, Shape, column};

pub(super) fn print(
    global: &GlobalOptions,
    response: &impl Record,
    id: &str,
    outcome: &str,
    state: &str,
) -> CommandResult {
    let row = Row {
        id: id.into(),
        cells: vec![id.into(), outcome.into(), state.into()],
        json: to_json(response).with("id", id).with("outcome", outcome).with("state", state),
    };
    Ok(global.output().print(Shape::One, &[column("ID"), column("OUTCOME"), column("STATE")], &[row])?)
}

/// A response, printed as one row.
pub(super) struct OutcomeRow {
    pub(super) job_id: String,
    pub(super) outcome: &'static str,
    /// The name and value of the third column: a run, a state or a time.
    pub(super) detail: (&'static str, String),
    pub(super) json: JsonObject,
}

impl OutcomeRow {
    pub(super) fn print(self, global: &GlobalOptions) -> CommandResult {
        let (name, detail) = self.detail;
        let heading = if detail.is_empty() { "" } else { name };
        let json = self.json.with("id", self.job_id.as_str()).with("outcome", self.outcome);
        let row = Row {
            id: self.job_id.clone(),
            json: json.with(name, detail.as_str()),
            cells: vec![self.job_id, self.outcome.into(), detail],
        };
        let columns = [column("ID"), column("OUTCOME"), column(heading)];
        Ok(global.output().print(Shape::One, &columns, &[row])?)
    }
}

pub(super) fn job_not_found() -> CommandResult {
    Err(Failure::NotFound("job not found; search for it with `raftsman job list`".into()))
}

#[cfg(test)]
pub(super) fn code(outcome: CommandResult) -> u8 {
    outcome.map_or_else(|failure| failure.exit_code(), |()| 0)
}
