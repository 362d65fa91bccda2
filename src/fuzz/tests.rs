//! Runs every fuzz target on its corpus, unchanged and mutated, and checks for panics and excessive memory
//! use.
//!
//! `RAFTSMAN_SEED=7` tries another seed and `RAFTSMAN_SEEDS=100` tries a hundred. A failure prints the
//! minimized input as the bytes of a regression file.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Once;

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestRng, TestRunner};
use raftsman_test_seeds::Seeds;

use super::{Target, targets};

/// The default number of mutated inputs per target.
const MUTATIONS: u32 = 150;
/// The memory allowed per byte of input.
const MEMORY_PER_INPUT_BYTE: u64 = 64;
/// The memory allowed per byte of stored rows, which covers indexes, a second state machine and the invariant
/// checks of both. Rows are counted separately because a job of a few bytes can have `ACTIVE_RUNS_MAX` runs
/// after a clock jump.
const MEMORY_PER_ROW_BYTE: u64 = 8;
/// The memory allowed regardless of the input. Serde preallocates up to 1 MiB for a claimed length, and the
/// snapshot receiver has fixed costs.
const MEMORY_BASELINE: u64 = 2 << 20;
/// To suggest a replacement for an unknown flag, clap builds every subcommand, which takes about 2 MiB.
const COMMAND_LINE_BASELINE: u64 = 3 << 20;

/// Returns the corpus and the regression inputs of a target, each with its location.
fn seeds(target: &str) -> Vec<(String, Vec<u8>)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../jepsen-style-tests/fuzz");
    let corpus = root.join(format!("corpus/{target}.seeds"));
    let text = fs::read_to_string(&corpus).unwrap_or_else(|error| panic!("{}: {error}", corpus.display()));
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.starts_with('#'));
    let seeds = lines.map(|(line, number)| (format!("{}:{number}", corpus.display()), unescape(line)));

    let directory = root.join("regressions").join(target);
    let mut regressions = Vec::new();
    if directory.exists() {
        let files = fs::read_dir(directory).expect("the regressions can be listed");
        regressions.extend(files.map(|file| file.expect("the regressions can be listed").path()));
        regressions.sort();
    }
    let read =
        |path: PathBuf| (path.display().to_string(), fs::read(&path).expect("a regression can be read"));
    seeds.chain(regressions.into_iter().map(read)).collect()
}

/// Decodes a line of a corpus file, in which `\xNN` is the only escape sequence.
fn unescape(line: &str) -> Vec<u8> {
    let mut parts = line.split('\\');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let byte = part.strip_prefix('x').and_then(|rest| u8::from_str_radix(rest.get(..2)?, 16).ok());
        bytes.push(byte.unwrap_or_else(|| panic!("invalid escape sequence in {line}; write \\xNN")));
        bytes.extend_from_slice(&part.as_bytes()[3..]);
    }
    bytes
}

#[test]
fn corpus_lines_are_unescaped() {
    assert_eq!(unescape(r"a \x00\xff1\x5cx41"), b"a \x00\xff1\\x41");
}

/// Runs `target` on `data` and describes the failure, if there is one.
fn find_failure(target: Target, data: &[u8]) -> Option<String> {
    // The protocol's descriptors are decoded once per process, which is not a cost of the input.
    static WARM_UP: Once = Once::new();
    WARM_UP.call_once(|| crate::run("job_file", b"jobs: [{task_id: a, node_group: g, kind: sh}]"));
    let mut caught = Ok(0);
    let memory =
        allocation_counter::measure(|| caught = catch_unwind(AssertUnwindSafe(|| (target.run)(data))));
    let rows = match caught {
        Ok(rows) => rows,
        Err(panic) => {
            let message = panic.downcast_ref::<String>().cloned();
            let message =
                message.or_else(|| panic.downcast_ref::<&str>().map(|message| (*message).to_owned()));
            return Some(message.unwrap_or_default());
        }
    };
    let (input, used) = (data.len(), memory.bytes_max);
    let baseline = if target.name == "command_line" { COMMAND_LINE_BASELINE } else { MEMORY_BASELINE };
    let allowed = baseline + MEMORY_PER_INPUT_BYTE * input as u64 + MEMORY_PER_ROW_BYTE * rows as u64;
    (used > allowed)
        .then(|| format!("used {used} bytes of memory for {input} bytes of input and {rows} bytes of rows"))
}

#[test]
fn corpus_inputs_pass() {
    for target in targets() {
        let seeds = seeds(target.name);
        assert!(!seeds.is_empty(), "{} has no corpus", target.name);
        for (path, data) in seeds {
            if let Some(problem) = find_failure(target, &data) {
                panic!("{}: {path}: {problem}", target.name);
            }
        }
    }
}

#[test]
fn mutated_inputs_pass() {
    Seeds::select(2535..2536).iter().for_each(check_mutations);
}

fn check_mutations(seed: u64) {
    println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
    for target in targets() {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        let config = Config { cases: MUTATIONS, failure_persistence: None, ..Config::default() };
        let mut runner = TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &bytes));
        let inputs = mutated(seeds(target.name).into_iter().map(|(_, data)| data).collect());
        let outcome = runner.run(&inputs, |data| match find_failure(target, &data) {
            Some(problem) => Err(TestCaseError::fail(problem)),
            None => Ok(()),
        });
        if let Err(found) = outcome {
            panic!("target {}, RAFTSMAN_SEED={seed}: {found}", target.name);
        }
    }
}

/// A mutation of an input.
#[derive(Clone, Debug)]
enum Edit {
    Set(Index, u8),
    Flip(Index, u8),
    Insert(Index, Vec<u8>),
    Remove(Index, usize),
    /// Joins the start of the input to the end of another input.
    Splice(Index, Vec<u8>),
}

fn edit(corpus: Vec<Vec<u8>>) -> impl Strategy<Value = Edit> {
    // Boundary values of integer types, encoded as bincode, protobuf and fixed-width integers.
    let edges: Vec<Vec<u8>> = vec![
        vec![0],
        vec![0xff],
        vec![0xff; 4],
        vec![0xff; 8],
        vec![0xfd, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
        vec![0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
        vec![0x80, 0, 0, 0, 0, 0, 0, 0],
    ];
    prop_oneof![
        (any::<Index>(), any::<u8>()).prop_map(|(at, byte)| Edit::Set(at, byte)),
        (any::<Index>(), 0..8_u8).prop_map(|(at, bit)| Edit::Flip(at, 1 << bit)),
        (any::<Index>(), select(edges)).prop_map(|(at, bytes)| Edit::Insert(at, bytes)),
        (any::<Index>(), vec(any::<u8>(), 1..8)).prop_map(|(at, bytes)| Edit::Insert(at, bytes)),
        (any::<Index>(), 1..16_usize).prop_map(|(at, length)| Edit::Remove(at, length)),
        (any::<Index>(), select(corpus)).prop_map(|(at, other)| Edit::Splice(at, other)),
    ]
}

fn mutated(corpus: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let base = prop_oneof![8 => select(corpus.clone()), 1 => vec(any::<u8>(), 0..64), 1 => Just(Vec::new())];
    (base, vec(edit(corpus), 1..6)).prop_map(|(base, edits)| edits.into_iter().fold(base, apply))
}

fn apply(mut data: Vec<u8>, edit: Edit) -> Vec<u8> {
    let at = |index: &Index, data: &[u8]| index.index(data.len() + 1);
    match edit {
        Edit::Set(offset, byte) => {
            let offset = at(&offset, &data);
            data.get_mut(offset).into_iter().for_each(|old| *old = byte);
        }
        Edit::Flip(offset, bits) => {
            let offset = at(&offset, &data);
            data.get_mut(offset).into_iter().for_each(|old| *old ^= bits);
        }
        Edit::Insert(offset, bytes) => {
            let offset = at(&offset, &data);
            data.splice(offset..offset, bytes);
        }
        Edit::Remove(offset, length) => {
            let offset = at(&offset, &data);
            let end = (offset + length).min(data.len());
            data.drain(offset..end);
        }
        Edit::Splice(offset, other) => {
            let offset = at(&offset, &data);
            data.truncate(offset);
            data.extend_from_slice(&other[offset.min(other.len())..]);
        }
    }
    data
}
