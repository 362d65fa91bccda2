//! Validates the `[outbox]` section, and converts it to `OutboxOptions`.

use std::collections::BTreeMap;
use std::str::FromStr;

use raftsman_domain::{FieldError, Millis, OutboxName, Scope};

use super::constraints::Constraint;
use super::{Config, OutboxSettings};
use crate::node_state::outboxes::{OutboxOptions, OutboxSource};

/// Each outbox has a connection, a task and its own metrics.
const OUTBOXES_MAX: usize = 64;
/// The name of the submitter, `outbox:NAME`, must be as short as that of a token.
const NAME_CHARS_MAX: usize = 48;
/// The table is surveyed every few seconds.
const LAG_MAX_MIN: Millis = Millis::from_secs(1);

/// Converts the settings to options. Validation has already rejected invalid entries.
pub(super) fn options(settings: &OutboxSettings) -> Vec<OutboxOptions> {
    parse(settings).unwrap_or_default()
}

/// Does not read the files, because an unavailable one must not keep the node from starting.
pub(super) fn check(config: &Config) -> Vec<Constraint> {
    let (count, lag_max) = (config.outbox.url_files.len(), config.outbox.lag_max);
    let mut checks = vec![
        (
            count <= OUTBOXES_MAX,
            "outbox.url_files",
            format!("has {count} entries; must be at most {OUTBOXES_MAX}"),
        ),
        (lag_max >= LAG_MAX_MIN, "outbox.lag_max", format!("is {lag_max}; must be at least {LAG_MAX_MIN}")),
    ];
    checks.extend(parse(&config.outbox).err().map(|(key, problem)| (false, key, problem)));
    checks
}

type Problem = (&'static str, String);

fn parse(settings: &OutboxSettings) -> Result<Vec<OutboxOptions>, Problem> {
    let files = by_name(&settings.url_files).map_err(|problem| ("outbox.url_files", problem))?;
    if let Some((name, _)) = files.iter().find(|(_, file)| file.is_empty() || file.contains("://")) {
        let problem = format!("names no file for outbox {name}; put the URL into a file, and give its path");
        return Err(("outbox.url_files", problem));
    }
    let groups =
        scope_part(&settings.node_groups, &files).map_err(|problem| ("outbox.node_groups", problem))?;
    let kinds = scope_part(&settings.kinds, &files).map_err(|problem| ("outbox.kinds", problem))?;
    let outbox = |(((name, file), groups), kinds): (((OutboxName, &str), _), _)| OutboxOptions {
        name,
        source: OutboxSource::File(file.into()),
        scope: Scope { groups, kinds },
        lag_max: settings.lag_max,
    };
    Ok(files.into_iter().zip(groups).zip(kinds).map(outbox).collect())
}

/// Returns the sorted node groups or kinds of each outbox, in the order of the outboxes.
fn scope_part<T: FromStr<Err = FieldError> + Ord>(
    entries: &[String],
    outboxes: &BTreeMap<OutboxName, &str>,
) -> Result<Vec<Vec<T>>, String> {
    let lists = by_name(entries)?;
    if let Some(name) = lists.keys().find(|name| !outboxes.contains_key(*name)) {
        return Err(format!("names outbox {name}, which is not in outbox.url_files"));
    }
    let parse_list = |name: &OutboxName| {
        let list = lists
            .get(name)
            .ok_or_else(|| format!("has no entry for outbox {name}; add {name}=FIRST+SECOND, or {name}=*"))?;
        if list.contains(',') {
            return Err(format!("has a comma for outbox {name}; separate the values with +"));
        }
        let values: Result<Vec<T>, FieldError> = list.split('+').map(|value| value.trim().parse()).collect();
        let mut values =
            values.map_err(|error| format!("has a value for outbox {name} that {}", error.problem))?;
        values.sort();
        Ok(values)
    };
    outboxes.keys().map(parse_list).collect()
}

/// No error quotes an entry, because it may be a URL with a password.
fn by_name(entries: &[String]) -> Result<BTreeMap<OutboxName, &str>, String> {
    let is_valid = |name: &&str| {
        name.len() <= NAME_CHARS_MAX
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let mut values = BTreeMap::new();
    for entry in entries {
        let (name, value) = entry.split_once('=').unwrap_or_default();
        let Some(Ok(name)) = Some(name.trim()).filter(is_valid).map(OutboxName::new) else {
            return Err(format!(
                "has an entry without a valid name; expected NAME=VALUE, where NAME has 1 to {NAME_CHARS_MAX} letters, digits, - or _"
            ));
        };
        if values.insert(name.clone(), value.trim()).is_some() {
            return Err(format!("has two entries for outbox {name}; remove one"));
        }
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(url_files: &str, node_groups: &str, kinds: &str) -> Result<Vec<OutboxOptions>, String> {
        let list = |text: &str| text.split_whitespace().map(str::to_owned).collect();
        let (url_files, node_groups, kinds) = (list(url_files), list(node_groups), list(kinds));
        let settings = OutboxSettings { url_files, node_groups, kinds, ..OutboxSettings::default() };
        parse(&settings).map_err(|(key, problem)| format!("{key}: {problem}"))
    }

    #[test]
    fn each_outbox_gets_its_own_file_and_scope() {
        let outboxes =
            parsed("shop=/s bank=/b", "bank=money shop=orders+mail", "shop=ship bank=pay").unwrap();
        let shown = outboxes
            .iter()
            .map(|it| format!("{} {:?} {:?} {:?}\n", it.name, it.source, it.scope.groups, it.scope.kinds));
        assert_eq!(
            String::from_iter(shown),
            "bank File(\"/b\") [money] [pay]\nshop File(\"/s\") [mail, orders] [ship]\n"
        );
    }

    #[test]
    fn outbox_without_a_scope_or_with_a_url_for_a_file_is_rejected() {
        let cases = [
            ("shop=/s", "", "shop=k"),
            ("shop=/s", "shop=g", "shop="),
            ("shop=/s", "shop=g", "shop=k,l"),
            ("shop=/s", "shop=g bank=g", "shop=k"),
            ("shop=/s shop=/t", "shop=g", "shop=k"),
            ("shop=postgres://app:hunter2@db/shop", "shop=g", "shop=k"),
            ("postgres://app:hunter2@db/shop?sslmode=disable", "", ""),
        ];
        let errors = cases.map(|(files, groups, kinds)| parsed(files, groups, kinds).unwrap_err() + "\n");
        expect_test::expect![[r#"
            outbox.node_groups: has no entry for outbox shop; add shop=FIRST+SECOND, or shop=*
            outbox.kinds: has a value for outbox shop that is empty; give 1 to 64 printable characters
            outbox.kinds: has a comma for outbox shop; separate the values with +
            outbox.node_groups: names outbox bank, which is not in outbox.url_files
            outbox.url_files: has two entries for outbox shop; remove one
            outbox.url_files: names no file for outbox shop; put the URL into a file, and give its path
            outbox.url_files: has an entry without a valid name; expected NAME=VALUE, where NAME has 1 to 48 letters, digits, - or _
        "#]]
        .assert_eq(&errors.concat());
    }
}
