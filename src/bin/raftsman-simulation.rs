//! The binary that simulates whole clusters deterministically from seeds. The implementation is in
//! `raftsman::simulation`.

use std::process::ExitCode;

fn main() -> ExitCode {
    raftsman::simulation::main()
}
