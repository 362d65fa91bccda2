//! Tests that the same log produces the same state on every replay and with any flush pattern.

use crate::fixture::Fixture;

/// Replays the log on replicas that never flush, only seal their write buffers, flush them, or reopen the tables.
pub(super) fn check(original: &Fixture) {
    let [mut plain, mut sealing, mut flushing, mut reopening] = [(); 4].map(|()| Fixture::for_replay());
    for (index, entry) in &original.log {
        let expected = plain.apply_at(*index, entry.clone());
        for (name, it) in
            [("sealing", &mut sealing), ("flushing", &mut flushing), ("reopening", &mut reopening)]
        {
            assert_eq!(it.apply_at(*index, entry.clone()), expected, "{name} changes the result");
            assert_eq!(it.machine.digest(), plain.machine.digest(), "{name} changes the digest of {entry:?}");
        }
        if index.is_multiple_of(3) {
            sealing.machine.seal();
        }
        if index.is_multiple_of(2) {
            flushing.flush();
        }
        if reopening.flush().is_some() {
            reopening.reopen();
            assert_eq!(reopening.machine.tables().meta(), plain.machine.tables().meta());
        }
    }
    assert_eq!(plain.machine.digest(), original.machine.digest(), "a replay changes the digest");
}

#[test]
fn every_write_and_every_changed_limit_is_in_the_digest() {
    let digest = |line: &str| {
        let mut it = Fixture::new();
        it.play("at 0 tick");
        it.play(line);
        it.machine.digest()
    };
    let (one, other) = (digest("at 1 submit t1 trade"), digest("at 1 submit t1 trade payload=x"));
    assert_ne!(one, other, "the payload must affect the digest");
    assert_ne!(digest("at 1 limits runs=1"), digest("at 1 limits runs=2"), "a limit must affect the digest");
    assert_ne!(one, digest("at 2 submit t1 trade"), "the time must affect the digest");
}

#[test]
fn idle_tick_does_not_affect_the_digest() {
    let mut it = Fixture::with_tracker();
    let before = it.machine.digest();
    it.play("at 2000000 tick");
    assert_eq!(it.machine.digest(), before);
}
