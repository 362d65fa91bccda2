//! A certificate authority for tests.

use tempfile::TempDir;

use super::Files;
use super::ca::{self, CertificatePaths};

/// A temporary CA and the certificates that it has issued.
#[derive(Debug)]
pub struct TestCa(pub TempDir);

impl TestCa {
    #[expect(clippy::new_without_default, reason = "it creates files")]
    pub fn new() -> TestCa {
        let directory = tempfile::tempdir().expect("a directory");
        ca::create(&CertificatePaths::named(directory.path(), "ca"), 30).expect("the CA can be created");
        TestCa(directory)
    }

    /// Issues a certificate for these names and returns its files.
    pub fn files(&self, names: &[&str]) -> Files {
        let to = CertificatePaths::named(self.0.path(), &names[0].replace(':', "-"));
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        ca::sign(&CertificatePaths::named(self.0.path(), "ca"), &to, &names, 10).expect("a certificate");
        Files { ca: Some(self.0.path().join("ca.pem")), cert: Some(to.cert), key: Some(to.key) }
    }

    /// Returns the files for a side that trusts this CA and has no certificate.
    pub fn trusted(&self) -> Files {
        Files { ca: Some(self.0.path().join("ca.pem")), ..Files::default() }
    }
}
