//! Names every Rust path and alias that is kept for earlier releases, so that removing one fails to compile.
//! See `src/compat.rs`.

use raftsman::client::{Act, FailStoreContents, JobClientBuilder};
use raftsman::domain::{FieldError, JobSpec, Millis, Timestamp};
use raftsman::link::{FailStore, Link};
use raftsman::process::Probe;
use raftsman::tasktracker::TaskTrackerHandle;
use raftsman::wire::{Fault, LtsAnswer};

#[expect(unused_imports, reason = "the imports only have to resolve")]
mod paths {
    use raftsman::client::{CancelAnswer, UntilDeadline, UpdateAnswer, Via};
    use raftsman::dispatch::{client_notifier, planner};
    use raftsman::domain::Who;
    use raftsman::jobtracker::leader::lanes;
    use raftsman::jobtracker::{introductions, session};
    use raftsman::link::{Access, Line, View, identity, mode};
    use raftsman::machine::{
        Command, alarm, audit, codec, command, command_table, extension, guard, level, limits, reply, row,
        series, stats, token,
    };
    use raftsman::raft::server;
    use raftsman::refusals::{HANDSHAKE, Refusals};
    use raftsman::store::{anew, data_dir, encoding, engine, fatal, log, mem, snapshot, state, types};
    use raftsman::wire::{cut, json, pb};
    use raftsman::{dkron, failpoint, lts, planted, ports, rpc, tls, xxl_job};
    #[cfg(feature = "simulation")]
    use raftsman::{sim, store::mem_disk};
}

#[test]
fn old_methods_exist() {
    let _: fn(Act, String) -> Act = Act::because;
    let _ = Act::of_revision;
    let _ = FailStoreContents::look;
    let _ = JobClientBuilder::patience;
    let _ = JobSpec::has_grown;
    let _ = (Link::asked, Link::broken, Link::refused);
    let _ = Probe::look;
    let _ = TaskTrackerHandle::set_slots;
    let _ = FailStore::look;
    let _ = FailStore::forget_through;
    let _ = |store: &mut FailStore| store.forget([1]);
}

#[test]
fn old_methods_forward_to_the_new_ones() {
    let violations = vec![FieldError::new("kind", "is empty")];
    assert_eq!(Fault::wrong_fields(violations.clone()), Fault::invalid_fields(violations));
    assert!(!LtsAnswer::refused("code", "message").success);
    assert!(Timestamp::from_millis(0).has_after(Millis::new(1)));
    assert!(!Timestamp::MAX.has_after(Millis::new(1)));
}
