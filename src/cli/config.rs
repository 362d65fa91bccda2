//! `raftsman config`: generates, validates and shows the configuration of a JobTracker.

use std::io::Write as _;

use anyhow::Context as _;
use clap::Subcommand;
use raftsman_domain::redact_tokens;
use raftsman_jobtracker::config::default_file;
use serde_json::json;

use super::GlobalOptions;
use super::common::failure::CommandResult;
use super::common::output::{Row, Shape, column, print_stderr};
use super::jobtracker::{Settings, host_name};

/// Generate, validate and show JobTracker configuration
#[derive(Debug, clap::Args)]
pub(super) struct ConfigCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Print a commented configuration file with every setting at its default
    ///
    /// Example:
    ///   raftsman config init > /etc/raftsman/raftsman.toml
    #[command(verbatim_doc_comment)]
    Init,
    /// Validate a configuration and report every error
    ///
    /// This also loads the TLS files, so run it as the JobTracker's user.
    ///
    /// Example:
    ///   raftsman config validate --config raftsman.toml
    #[command(verbatim_doc_comment)]
    Validate {
        #[command(flatten)]
        settings: Box<Settings>,
        /// Do not load the TLS files; use this to validate a configuration for another host
        #[arg(long)]
        skip_tls_files: bool,
    },
    /// Show settings with their values and sources
    ///
    /// Example:
    ///   RAFTSMAN_RAFT__HEARTBEAT=50ms raftsman config show --effective
    #[command(verbatim_doc_comment)]
    Show {
        #[command(flatten)]
        settings: Box<Settings>,
        /// Show every setting, including those at their default
        #[arg(long)]
        effective: bool,
    },
    /// Print a hash of the settings, to compare configuration across JobTrackers
    ///
    /// The hash covers every setting except those in the `node` and `listen` sections.
    ///
    /// Example:
    ///   raftsman config hash --config raftsman.toml
    #[command(verbatim_doc_comment)]
    Hash(Box<Settings>),
}

impl ConfigCommand {
    pub(super) fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Init => Ok(std::io::stdout().write_all(default_file().as_bytes())?),
            Subcommands::Validate { settings, skip_tls_files } => {
                let options = settings.load()?.config.node_options(&host_name());
                if !skip_tls_files {
                    let warnings = options.check_tls_files().context("cannot load the TLS files")?;
                    warnings.iter().for_each(|warning| print_stderr(format_args!("warning: {warning}")));
                }
                print_stderr("the configuration is valid");
                Ok(())
            }
            Subcommands::Show { settings, effective } => show(global, *settings, effective),
            Subcommands::Hash(settings) => {
                Ok(writeln!(std::io::stdout(), "{}", settings.load()?.config.hash())?)
            }
        }
    }
}

fn show(global: &GlobalOptions, settings: Settings, all: bool) -> CommandResult {
    let shown = settings.load()?.effective().into_iter().filter(|setting| all || setting.origin != "default");
    let rows: Vec<Row> = shown
        .map(|setting| {
            let value = redact_tokens(&setting.value).into_owned();
            Row {
                id: setting.stable_key().into(),
                json: json!({ "key": setting.stable_key(), "value": value, "origin": setting.origin }),
                cells: vec![setting.key.into(), value, setting.origin],
            }
        })
        .collect();
    Ok(global.output().print(Shape::Many, &[column("SETTING"), column("VALUE"), column("ORIGIN")], &rows)?)
}
