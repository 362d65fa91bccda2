//! The binary that simulates whole clusters deterministically from seeds. The implementation is in
//! `full_cluster`.

use std::process::ExitCode;

fn main() -> ExitCode {
    raftsman_simulation::main()
}
