//! The settings as people read them: the commented file that `config init` prints, and the page in `docs/`.

use std::fmt::Write as _;

use super::{Config, SECTIONS};

/// A file with every setting, commented, at its default.
pub fn default_file() -> String {
    let mut file = String::from(
        "# Settings of a JobTracker, each at its default; take the `#` away to change one.\n\
         #\n\
         # The order is default < this file < environment < flag. In the environment `raft.heartbeat` is\n\
         # RAFTSMAN_RAFT__HEARTBEAT. `raftsman config validate` checks a file, `raftsman config show --effective` tells\n\
         # where each value comes from.\n",
    );
    let defaults = Config::default().values();
    let mut values = defaults.iter();
    for section in SECTIONS {
        file.push('\n');
        write_about(&mut file, section.about);
        writeln!(file, "[{}]", section.name).expect("a String takes everything");
        for setting in section.settings {
            let (_, value) = values.next().expect("every setting has a value");
            write_about(&mut file, setting.about);
            writeln!(file, "#{} = {value}", setting.name).expect("a String takes everything");
        }
    }
    file
}

fn write_about(file: &mut String, about: &[&str]) {
    for line in about {
        writeln!(file, "# {}", line.trim()).expect("a String takes everything");
    }
}

/// `docs/reference/configuration.md`.
#[cfg(test)]
fn page(allowed: impl Fn(&str, &str) -> String) -> String {
    let mut page = String::from(
        "# Configuration\n\n\
         <!-- made from src/jobtracker/config: UPDATE_EXPECT=1 cargo test --features server config -->\n\n\
         A JobTracker takes each setting from the last of these that has it: the default, a TOML file\n\
         (`--config FILE`, else `/etc/raftsman/raftsman.toml` if it is there), the environment, a flag.\n\
         `raft.heartbeat` in the environment is `RAFTSMAN_RAFT__HEARTBEAT`; names without `__` are not settings.\n\
         Spans are written `250ms`, `10s`, `5m`, `2h`, `7d`, sizes `512KiB`, `64MiB`, `2GiB`.\n\n\
         `raftsman config init` prints a commented file, `raftsman config validate` checks one and names\n\
         everything that is wrong, `raftsman config show --effective` tells where each value comes from. A setting that\n\
         does not exist is an error, and so is one that contradicts another.\n",
    );
    let defaults = Config::default().values();
    let mut values = defaults.iter();
    for section in SECTIONS {
        let about: Vec<&str> = section.about.iter().map(|line| line.trim()).collect();
        write!(page, "\n## [{}]\n\n{}\n\n", section.name, about.join(" "))
            .expect("a String takes everything");
        page.push_str("| setting | default | allowed | |\n|---|---|---|---|\n");
        for setting in section.settings {
            let (key, value) = values.next().expect("every setting has a value");
            let about: Vec<&str> = setting.about.iter().map(|line| line.trim()).collect();
            let allowed = allowed(key, value);
            writeln!(page, "| `{}` | `{value}` | {allowed} | {} |", setting.name, about.join(" "))
                .expect("a String takes everything");
        }
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{FieldError, Millis};
    use crate::jobtracker::config::setting::{Setting, Size};
    use crate::jobtracker::config::{ConfigError, Flag, Layers, load};
    use crate::machine::limits::{FIELDS, LimitField, LimitUnit, Limits};

    #[test]
    fn the_page_in_docs_and_the_file_beside_it_are_fresh() {
        expect_test::expect_file!["../../../docs/reference/configuration.md"].assert_eq(&(page(allowed) + &limits()));
        expect_test::expect_file!["../../../raftsman.toml"].assert_eq(&default_file());
    }

    /// What a setting may be, as the refusals of its smallest and greatest values say.
    fn allowed(key: &str, default: &str) -> String {
        let default = default.trim_matches('"');
        let values = if default.parse::<u64>().is_ok() {
            ["0", "99999999999"]
        } else if default.parse::<Millis>().is_ok() {
            ["0ms", "99999d"]
        } else if default.parse::<Size>().is_ok() {
            ["0B", "99999GiB"]
        } else {
            return String::new();
        };
        let refusal = |value: &str| {
            let flag = Flag { name: "--set".into(), key: key.into(), value: value.into() };
            match load(&Layers { flags: vec![flag], ..Layers::default() }) {
                Err(ConfigError::Wrong(wrong)) => wrong.into_iter().find(|wrong| wrong.key == key),
                _ => None,
            }
        };
        right(values.into_iter().filter_map(refusal).map(|wrong| wrong.problem))
    }

    /// The half of each refusal that says what would be right.
    fn right(problems: impl Iterator<Item = String>) -> String {
        let mut told: Vec<String> = Vec::new();
        for problem in problems {
            let right = problem.split_once("; ").map_or(problem.as_str(), |(_, right)| right).to_owned();
            if !told.contains(&right) {
                told.push(right);
            }
        }
        told.join("; ")
    }

    /// The limits of the whole cluster, which are no settings of a node.
    fn limits() -> String {
        let mut page = String::from(
            "\n## Limits of the cluster\n\n\
             What is kept, and for how long. These are no settings: they are in the replicated log, the same for all JobTrackers, and\n\
             change at run time. `raftsman cluster limits` shows them, `raftsman cluster limits --set finished_kept=3d` changes one.\n\n\
             | limit | default | allowed | |\n|---|---|---|---|\n",
        );
        for field in FIELDS {
            let default = match (field.unit, field.get(&Limits::default())) {
                (LimitUnit::Count, count) => count.to_string(),
                (LimitUnit::Bytes, bytes) => Size(bytes).to_string(),
                (LimitUnit::Millis, span) => Millis::new(span).toml().trim_matches('"').to_owned(),
            };
            let allowed = right([0, u64::MAX].into_iter().flat_map(|value| refused(field, value)));
            writeln!(page, "| `{}` | `{default}` | {allowed} | {} |", field.name, field.meaning)
                .expect("a String");
        }
        page
    }

    fn refused(field: &LimitField, value: u64) -> Vec<String> {
        let mut limits = Limits::default();
        field.set(&mut limits, value);
        let wrong: Vec<FieldError> = limits.check().err().unwrap_or_default();
        wrong.into_iter().map(|wrong| wrong.problem).collect()
    }

    #[test]
    fn the_default_file_with_every_comment_taken_away_is_the_default() {
        let uncommented: String = default_file()
            .lines()
            .map(|line| line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line))
            .map(|line| format!("{line}\n"))
            .collect();
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [("commented.toml", default_file()), ("uncommented.toml", uncommented)] {
            let file = directory.path().join(name);
            std::fs::write(&file, text).unwrap();
            let loaded = load(&Layers { file: Some(file), ..Layers::default() });
            let loaded = loaded.unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(loaded.config, Config::default());
            let from_file = loaded.effective().iter().filter(|setting| setting.origin != "default").count();
            let expected = if name == "commented.toml" { 0 } else { loaded.effective().len() };
            assert_eq!(from_file, expected, "{name}");
        }
    }
}
