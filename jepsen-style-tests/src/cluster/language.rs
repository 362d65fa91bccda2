//! The languages of the TaskTrackers and clients, and the commands that start their programs. The Python and Java
//! programs are in `programs/`. They use the SDKs of the checkout from which `jst` was built.

use std::path::PathBuf;

use anyhow::Context as _;

use crate::cluster::process::ProcessSpec;

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
/// These options shorten the startup of a JVM, and keep it small on a host that also runs the cluster.
const JVM_OPTIONS: [&str; 4] =
    ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx256m"];

/// The language of an SDK.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Language {
    /// The Rust SDK, which uses gRPC.
    Rust,
    /// The Python SDK, which polls over HTTP. Requires `python3`.
    Python,
    /// The Java SDK, which polls over HTTP. Requires JDK 25 and Maven.
    Java,
}

impl Language {
    pub(crate) const ALL: [Language; 3] = [Language::Rust, Language::Python, Language::Java];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Language::Rust => "rust",
            Language::Python => "python",
            Language::Java => "java",
        }
    }

    /// Returns the value of `--languages`.
    pub(crate) fn list(languages: &[Language]) -> String {
        languages.iter().map(|language| language.name()).collect::<Vec<_>>().join(",")
    }
}

/// One of the programs that each language has.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Program {
    Worker,
    Client,
}

/// The languages of a test run, whose programs are ready to start.
#[derive(Clone, Debug)]
pub(crate) struct Programs {
    languages: Vec<Language>,
    java_class_path: String,
}

impl Programs {
    pub(crate) fn rust_only() -> Programs {
        Programs { languages: vec![Language::Rust], java_class_path: String::new() }
    }

    /// Compiles what the languages need. Call it outside the namespaces, because the first build downloads libraries.
    ///
    /// # Errors
    /// If a compiler is missing or fails.
    pub(crate) async fn prepare(languages: &[Language]) -> anyhow::Result<Programs> {
        let mut java_class_path = String::new();
        if languages.contains(&Language::Java) {
            let script = format!("{PACKAGE}/programs/java/build.sh");
            let output = tokio::process::Command::new(&script).kill_on_drop(true).output().await;
            let output = output.with_context(|| format!("cannot start {script}"))?;
            anyhow::ensure!(
                output.status.success(),
                "cannot build the Java programs; run scripts/test/setup-faults.sh, or leave java out of --languages\n{}",
                String::from_utf8_lossy(&output.stderr)
            );
            java_class_path = String::from_utf8(output.stdout)?.trim().to_owned();
        }
        Ok(Programs { languages: languages.to_vec(), java_class_path })
    }

    pub(crate) fn languages(&self) -> &[Language] {
        &self.languages
    }

    /// Returns the language of the TaskTracker with this index. The TaskTrackers take the languages in turn.
    pub(crate) fn language_of(&self, tracker: usize) -> Language {
        self.languages[tracker % self.languages.len()]
    }

    /// Changes the specification of a `jst` subcommand so that it starts the language's program with the same flags.
    pub(crate) fn select(&self, language: Language, program: Program, spec: &mut ProcessSpec) {
        let (script, class) = match program {
            Program::Worker => ("worker.py", "jst.Worker"),
            Program::Client => ("client.py", "jst.Client"),
        };
        let (interpreter, arguments) = match language {
            Language::Rust => return,
            Language::Python => {
                // It comes first, so that `--env` can select the SDK of a release.
                spec.env.insert(0, ("PYTHONPATH".into(), format!("{PACKAGE}/../sdk/python/src")));
                // Without cached bytecode, every restart would compile the SDK again.
                spec.env.push(("PYTHONDONTWRITEBYTECODE".into(), String::new()));
                ("python3", vec![python_program(script)])
            }
            Language::Java => {
                let arguments = JVM_OPTIONS.into_iter().chain(["-cp", &self.java_class_path, class]);
                ("java", arguments.map(str::to_owned).collect())
            }
        };
        spec.program = PathBuf::from(interpreter);
        spec.args.splice(..1, arguments);
    }
}

/// Returns the path of a file in `programs/python`.
pub(crate) fn python_program(name: &str) -> String {
    format!("{PACKAGE}/programs/python/{name}")
}
