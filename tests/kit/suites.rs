//! Reads `tests/suites.txt`, which says which tests `make test` and CI leave out. That file describes its format.

/// The sections of the file.
#[derive(Debug, Default)]
pub struct Suites {
    /// The tests of which `make test` runs only a sample of the seeds.
    pub sampled: Section,
    /// The tests that `make test` leaves to `make test-rest`.
    pub rest: Section,
    /// The slow tests that CI leaves to `make check-faults`.
    pub long: Section,
}

/// A set of tests.
#[derive(Debug, Default)]
pub struct Section {
    pub lines: Vec<Line>,
}

/// A test's full name, or a prefix that ends in `::`.
#[derive(Debug)]
pub struct Line {
    pub pattern: String,
    is_exception: bool,
}

impl Suites {
    pub fn parse(text: &str) -> Result<Suites, String> {
        let mut suites = Suites::default();
        let mut section = None;
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line {
                "[sampled]" => section = Some(&mut suites.sampled),
                "[rest]" => section = Some(&mut suites.rest),
                "[long]" => section = Some(&mut suites.long),
                _ => match &mut section {
                    Some(section) if !line.starts_with('[') => section.lines.push(Line::parse(line)),
                    _ => return Err(format!("expected [sampled], [rest] or [long], but found {line:?}")),
                },
            }
        }
        Ok(suites)
    }
}

impl Section {
    /// Returns whether the section has the test with this full name. The last line that matches decides.
    pub fn contains(&self, test: &str) -> bool {
        self.lines.iter().rfind(|line| line.matches(test)).is_some_and(|line| !line.is_exception)
    }
}

impl Line {
    pub fn matches(&self, test: &str) -> bool {
        if self.pattern.ends_with("::") { test.starts_with(&self.pattern) } else { test == self.pattern }
    }

    fn parse(line: &str) -> Line {
        Line { pattern: line.trim_start_matches('!').to_owned(), is_exception: line.starts_with('!') }
    }
}
