//! The flags that split a job into shards, route it to TaskTrackers and let it return steps.

use raftsman_protocol::pb;
use raftsman_protocol::pb::job::Sharding;

use super::submit::name_and_value;

/// The value of `tolerate` that accepts any number of failures.
pub(super) const TOLERATE_ALL: i32 = -1;

/// The flags that `job submit` and `job update` share.
#[derive(Debug, clap::Args)]
pub(super) struct WorkflowFlags {
    /// Split each run into this many child jobs, or with `auto` into as many as there are eligible TaskTrackers
    #[arg(long, value_name = "COUNT|auto", value_parser = shards, conflicts_with = "broadcast")]
    shards: Option<Sharding>,
    /// Split each run into one child job on every eligible TaskTracker
    #[arg(long)]
    broadcast: bool,
    /// With shards or a broadcast: the maximum number of active children; 1024 for a new job
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    parallel: Option<i32>,
    /// With shards or a broadcast: how many children may fail before the run fails; 0 for a new job
    #[arg(long, value_name = "COUNT|all", value_parser = tolerate)]
    tolerate: Option<i32>,
    /// Label that a TaskTracker must have to run the job; repeatable. Replaces all existing labels
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = name_and_value)]
    labels: Vec<(String, String)>,
    /// Run jobs with this key on the same TaskTracker while it is online; an empty value removes the key
    #[arg(long, value_name = "KEY")]
    sticky_key: Option<String>,
    /// Kind of step that an execution may return; repeatable. Replaces the existing list
    #[arg(long, value_name = "KIND[@GROUP]", value_parser = spawn_target)]
    may_spawn: Vec<pb::SpawnTarget>,
}

impl WorkflowFlags {
    /// Returns `job` with the sharding, labels, sticky key and spawn targets of these flags.
    pub(super) fn applied_to(&self, job: pb::Job) -> pb::Job {
        pb::Job {
            sharding: self.shards.or(self.broadcast.then_some(Sharding::Broadcast(true))),
            parallel: self.parallel,
            tolerate: self.tolerate.unwrap_or_default(),
            labels: self.labels.iter().cloned().collect(),
            sticky_key: self.sticky_key.clone().unwrap_or_default(),
            may_spawn: self.may_spawn.clone(),
            ..job
        }
    }

    /// Returns the update mask paths of the flags that were given.
    pub(super) fn paths(&self) -> Vec<String> {
        let paths = [
            ("shards", matches!(self.shards, Some(Sharding::Shards(_)))),
            ("auto_shards", matches!(self.shards, Some(Sharding::AutoShards(_)))),
            ("broadcast", self.broadcast),
            ("parallel", self.parallel.is_some()),
            ("tolerate", self.tolerate.is_some()),
            ("labels", !self.labels.is_empty()),
            ("sticky_key", self.sticky_key.is_some()),
            ("may_spawn", !self.may_spawn.is_empty()),
        ];
        paths.into_iter().filter(|(_, is_given)| *is_given).map(|(path, _)| path.to_owned()).collect()
    }
}

fn shards(text: &str) -> Result<Sharding, String> {
    if text.eq_ignore_ascii_case("auto") {
        return Ok(Sharding::AutoShards(true));
    }
    let count = text.parse::<i32>().ok().filter(|count| *count > 0);
    count.map(Sharding::Shards).ok_or_else(|| "expected a positive number or auto".into())
}

fn tolerate(text: &str) -> Result<i32, String> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(TOLERATE_ALL);
    }
    let count = text.parse::<i32>().ok().filter(|count| *count >= 0);
    count.ok_or_else(|| "expected a number from 0, or all".into())
}

fn spawn_target(text: &str) -> Result<pb::SpawnTarget, String> {
    let (kind, node_group) = text.rsplit_once('@').unwrap_or((text, ""));
    if kind.is_empty() || text.ends_with('@') {
        return Err("expected KIND or KIND@GROUP".into());
    }
    Ok(pb::SpawnTarget { kind: kind.into(), node_group: node_group.into() })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        flags: WorkflowFlags,
    }

    fn parse(line: &str) -> Result<WorkflowFlags, clap::Error> {
        TestCli::try_parse_from(std::iter::once("submit").chain(line.split(' '))).map(|cli| cli.flags)
    }

    #[test]
    fn every_flag_reaches_its_field_and_the_update_mask() {
        let line = "--shards auto --parallel 2 --tolerate all --label gpu=a100 --sticky-key k --may-spawn resize@media";
        let flags = parse(line).unwrap();
        let expected = pb::Job {
            sharding: Some(Sharding::AutoShards(true)),
            parallel: Some(2),
            tolerate: -1,
            labels: [("gpu".into(), "a100".into())].into(),
            sticky_key: "k".into(),
            may_spawn: vec![pb::SpawnTarget { kind: "resize".into(), node_group: "media".into() }],
            ..Default::default()
        };
        assert_eq!(flags.applied_to(pb::Job::default()), expected);
        assert_eq!(
            flags.paths(),
            ["auto_shards", "parallel", "tolerate", "labels", "sticky_key", "may_spawn"]
        );
    }

    #[test]
    fn invalid_values_are_rejected() {
        for line in
            ["--shards 0", "--shards 2 --broadcast", "--tolerate some", "--may-spawn @g", "--may-spawn k@"]
        {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
