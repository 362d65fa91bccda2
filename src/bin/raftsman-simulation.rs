//! The binary that simulates whole clusters deterministically from seeds. The implementation is in
//! `raftsman::sim`.

use std::process::ExitCode;

fn main() -> ExitCode {
    raftsman::sim::main()
}
