//! Runs the scenarios at released feature levels, where their results must never change. Otherwise, replicas would
//! diverge during a rolling upgrade.
//!
//! Each line of `testdata/released_scenarios.txt` has a scenario, the level at which it starts, the final digest, and
//! a hash of the transcript. To add a line, write its first two columns and run the test with `UPDATE_EXPECT=1`.
//! Before you change the commands of a listed scenario, copy it to `testdata/up_to_level_N/`, where N is the highest
//! level that the old commands are for.

use std::fmt::Write as _;
use std::path::Path;

use expect_test::expect_file;
use xxhash_rust::xxh3::xxh3_64;

use crate::schema::level::NEWEST;
use crate::tests::scenario_runner::Scenario;

/// Returns the version of a scenario that is meant for this level.
pub(super) fn released_script(name: &str, level: u32) -> String {
    let testdata = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut copies = (level..NEWEST).map(|last| testdata.join(format!("up_to_level_{last}/{name}.story")));
    let path = copies.find(|path| path.exists()).unwrap_or_else(|| testdata.join(format!("{name}.story")));
    std::fs::read_to_string(path).unwrap()
}

#[test]
fn scenarios_keep_their_digests_and_transcripts_at_released_levels() {
    let (table, mut actual) = (expect_file!["../../testdata/released_scenarios.txt"], String::new());
    for line in table.data().lines() {
        let mut columns = line.split(' ');
        let (name, level) = (columns.next().unwrap(), columns.next().unwrap().parse().unwrap());
        let Scenario { fixture, transcript } = Scenario::at_level(level, &released_script(name, level));
        let results: String = transcript.lines().filter(|line| !line.starts_with('#')).collect();
        let (digest, hash) = (fixture.machine.digest(), xxh3_64(results.as_bytes()));
        writeln!(actual, "{name} {level} {digest:016x} {hash:016x}").unwrap();
    }
    table.assert_eq(&actual);
}
