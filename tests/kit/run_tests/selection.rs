//! Decides which tests run. Every test that `--quick` leaves out or samples is run by `--rest`, with or without
//! `--slow`, unless the section `[long]` names it. `--long` runs those.

use raftsman_test_kit::suites::Suites;

use crate::Result;
use crate::discovery::{Suite, TestBinary};

/// The tests that the options select, before the filters apply.
#[derive(Default)]
pub(crate) enum Selection {
    #[default]
    All,
    Quick(Suites),
    Rest(Suites),
    Long(Suites),
}

impl Selection {
    /// Returns whether a test with this full name runs.
    pub(crate) fn contains(&self, name: &str, suite: Suite) -> bool {
        match self {
            Selection::All => true,
            Selection::Quick(suites) => !suites.rest.contains(name),
            Selection::Rest(suites) if suite == Suite::Slow => !suites.long.contains(name),
            Selection::Rest(suites) => suites.rest.contains(name) || suites.sampled.contains(name),
            Selection::Long(suites) => suites.long.contains(name),
        }
    }

    /// Returns whether the test runs only a sample of its seeds.
    pub(crate) fn samples(&self, name: &str) -> bool {
        matches!(self, Selection::Quick(suites) if suites.sampled.contains(name))
    }

    /// Rejects lines that match no test, as after a rename. Only `--rest` can tell, because it builds all tests.
    pub(crate) fn check_lines(&self, binaries: &[TestBinary]) -> Result<()> {
        let Selection::Rest(suites) = self else { return Ok(()) };
        let mut unused = Vec::new();
        for (section, suite) in
            [(&suites.sampled, Suite::Quick), (&suites.rest, Suite::Quick), (&suites.long, Suite::Slow)]
        {
            let names: Vec<String> = binaries
                .iter()
                .flat_map(|binary| binary.tests_of(suite).map(|test| binary.full_name(test)))
                .collect();
            let lines = section.lines.iter().filter(|line| !names.iter().any(|name| line.matches(name)));
            unused.extend(lines.map(|line| line.pattern.as_str()));
        }
        if unused.is_empty() {
            return Ok(());
        }
        let rule = "The tests of [long] must be marked slow, and those of the other sections must not";
        Err(format!("these lines of the list match no test. {rule}:\n{}", unused.join("\n")).into())
    }
}
