//! `raftsman tls`: creates a certificate authority (CA) and issues certificates, for clusters that have no CA
//! of their own.

use std::path::PathBuf;

use clap::Subcommand;
use raftsman_net::tls::ca::{self, CertificatePaths};
use raftsman_net::tls::earlier_expiry_of_ca;
use serde_json::json;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::output::{Row, Shape, column, warn};

/// The base name of the CA's files.
const CA: &str = "ca";

/// Create a CA and issue TLS certificates
#[derive(Debug, clap::Args)]
pub(super) struct TlsCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Manage the cluster's certificate authority (CA)
    Ca {
        #[command(subcommand)]
        subcommand: CaSubcommands,
    },
    /// Manage host certificates
    Cert {
        #[command(subcommand)]
        subcommand: CertSubcommands,
    },
}

#[derive(Debug, Subcommand)]
enum CaSubcommands {
    /// Create a CA certificate (ca.pem) and its private key (ca-key.pem)
    ///
    /// Create one CA per cluster and copy ca.pem to every host. Keep ca-key.pem only where you
    /// issue certificates: anyone who has it can issue certificates for JobTrackers.
    ///
    /// Example:
    ///   raftsman tls ca create
    #[command(verbatim_doc_comment)]
    Create {
        /// Directory to write the files to
        #[arg(long, default_value = ".", value_name = "DIRECTORY")]
        directory: PathBuf,
        /// Validity period in days
        #[arg(long, default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
}

#[derive(Debug, Subcommand)]
enum CertSubcommands {
    /// Issue a host certificate (NAME.pem) and its private key (NAME-key.pem)
    ///
    /// List every name and address by which the host is reached. Names may start with `*.`. A
    /// JobTracker reads the files from tls.cert_file and tls.key_file, and picks up new ones within
    /// a second.
    ///
    /// Example:
    ///   raftsman tls cert create n1.example n1 10.0.0.1
    #[command(verbatim_doc_comment)]
    Create {
        /// Host names and IP addresses; the first one is used for the file names
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
        /// Directory that contains the CA's files and receives the new ones
        #[arg(long, default_value = ".", value_name = "DIRECTORY")]
        directory: PathBuf,
        /// Validity period in days
        #[arg(long, default_value_t = 825, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
}

impl TlsCommand {
    pub(super) fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Ca { subcommand: CaSubcommands::Create { directory, days } } => {
                let files = CertificatePaths::named(&directory, CA);
                ca::create(&files, days)?;
                print(global, &files)
            }
            Subcommands::Cert { subcommand: CertSubcommands::Create { names, directory, days } } => {
                let file = names[0].replace('*', "_").replace([':', '/'], "-");
                let files = CertificatePaths::named(&directory, &file);
                let signer = CertificatePaths::named(&directory, CA);
                ca::sign(&signer, &files, &names, days)?;
                if let Some(end) =
                    earlier_expiry_of_ca(&signer.cert, &files.cert).map_err(anyhow::Error::from)?
                {
                    warn(format!("the CA expires at {end}, before this certificate; replace the CA by then"));
                }
                print(global, &files)
            }
        }
    }
}

fn print(global: &GlobalOptions, files: &CertificatePaths) -> CommandResult {
    let [cert, key] = [&files.cert, &files.key].map(|path| path.display().to_string());
    let json = json!({ "cert_file": cert, "key_file": key });
    let row = Row { id: cert.clone(), cells: vec![cert, key], json };
    global.output().print(Shape::One, &[column("CERTIFICATE"), column("KEY")], &[row]).map_err(Failure::from)
}
