//! `raftsman tls`: creates a certificate authority (CA) and issues certificates, for clusters that have no CA
//! of their own.

use std::path::PathBuf;

use clap::Subcommand;
use serde_json::json;

use super::Global;
use super::failure::{Failure, Outcome};
use super::output::{Row, Shape, column};
use crate::tls::authority::{self, Pair};

/// The base name of the CA's files.
const CA: &str = "ca";

/// Create a CA and issue TLS certificates
#[derive(Debug, clap::Args)]
pub(super) struct TlsCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Manage the cluster's certificate authority (CA)
    Ca {
        #[command(subcommand)]
        verb: CaVerb,
    },
    /// Manage host certificates
    Cert {
        #[command(subcommand)]
        verb: CertVerb,
    },
}

#[derive(Debug, Subcommand)]
enum CaVerb {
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
enum CertVerb {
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
    pub(super) fn run(self, global: &Global) -> Outcome {
        match self.verb {
            Verb::Ca { verb: CaVerb::Create { directory, days } } => {
                let made = Pair::named(&directory, CA);
                authority::create(&made, days)?;
                print(global, &made)
            }
            Verb::Cert { verb: CertVerb::Create { names, directory, days } } => {
                let file = names[0].replace('*', "_").replace([':', '/'], "-");
                let made = Pair::named(&directory, &file);
                authority::sign(&Pair::named(&directory, CA), &made, &names, days)?;
                print(global, &made)
            }
        }
    }
}

fn print(global: &Global, made: &Pair) -> Outcome {
    let [cert, key] = [&made.cert, &made.key].map(|path| path.display().to_string());
    let json = json!({ "cert_file": cert, "key_file": key });
    let row = Row { id: cert.clone(), cells: vec![cert, key], json };
    global.output().print(Shape::One, &[column("CERTIFICATE"), column("KEY")], &[row]).map_err(Failure::from)
}
