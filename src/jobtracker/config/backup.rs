//! Validates the `[backup]` section, and converts it to `BackupOptions`.

use std::path::absolute;

use raftsman_domain::Millis;

use super::constraints::Constraint;
use super::{BackupSettings, Config};
use crate::backup::BackupOptions;

/// Each backup flushes and reads all tables.
const EVERY_MIN: Millis = Millis::from_secs(1);

pub(super) fn options(settings: &BackupSettings) -> Option<BackupOptions> {
    let default_age_max = Millis::new((settings.every.get() / 2).saturating_mul(3));
    (!settings.dir.as_os_str().is_empty()).then(|| BackupOptions {
        dir: settings.dir.clone(),
        every: settings.every,
        keep: usize::try_from(settings.keep).unwrap_or(usize::MAX),
        age_max: if settings.age_max.is_zero() { default_age_max } else { settings.age_max },
    })
}

/// Does not access the directory, because an unavailable one must not keep the node from starting.
pub(super) fn check(config: &Config) -> Vec<Constraint> {
    let BackupSettings { dir, every, keep, age_max } = &config.backup;
    let paths = absolute(dir).ok().zip(absolute(&config.node.data_dir).ok());
    vec![
        (
            paths.is_none_or(|(dir, data_dir)| !dir.starts_with(data_dir)),
            "backup.dir",
            "is inside node.data_dir, which must be emptied for a restore; use another directory".into(),
        ),
        (*every >= EVERY_MIN, "backup.every", format!("is {every}; must be at least {EVERY_MIN}")),
        (*keep > 0, "backup.keep", "is 0; must be at least 1".into()),
        (
            age_max.is_zero() || age_max > every,
            "backup.age_max",
            format!("is {age_max}; must be more than backup.every, {every}"),
        ),
    ]
}
