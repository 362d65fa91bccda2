//! `raftsman version`: prints the version and commit of this binary.

use raftsman_domain::build_commit;
use serde_json::json;

use super::GlobalOptions;
use super::common::failure::CommandResult;
use super::common::output::{Row, Shape, column, wide};

/// Print the version of this binary; -o wide adds its commit
///
/// Example:
///   raftsman version
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Version {}

impl Version {
    pub(super) fn run(self, global: &GlobalOptions) -> CommandResult {
        let (version, commit) = (env!("CARGO_PKG_VERSION"), build_commit());
        let row = Row {
            id: version.into(),
            cells: vec![version.into(), commit.into()],
            json: json!({ "version": version, "commit": commit }),
        };
        Ok(global.output().print(Shape::One, &[column("VERSION"), wide("COMMIT")], &[row])?)
    }
}
