//! A running hash of all events, so that two runs of a seed can be compared by one number.

use std::sync::Arc;

use parking_lot::Mutex;

const PRIME: u64 = 0x0000_0100_0000_01B3;

#[derive(Debug)]
struct Hash {
    value: u64,
    events: u64,
    /// Whether to print each event.
    verbose: bool,
}

/// The event hash of a run. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct Trace(Arc<Mutex<Hash>>);

impl Trace {
    pub(super) fn new(verbose: bool) -> Trace {
        Trace(Arc::new(Mutex::new(Hash { value: 0xCBF2_9CE4_8422_2325, events: 0, verbose })))
    }

    pub(super) fn record(&self, event: &str, numbers: &[u64]) {
        let mut hash = self.0.lock();
        hash.events += 1;
        let bytes = event.bytes().chain(numbers.iter().flat_map(|number| number.to_le_bytes()));
        hash.value = bytes.fold(hash.value, |value, byte| (value ^ u64::from(byte)).wrapping_mul(PRIME));
        if hash.verbose {
            eprintln!("{event} {numbers:?}");
        }
    }

    /// Returns the current hash and the number of events that it covers.
    pub(super) fn value(&self) -> (u64, u64) {
        let hash = self.0.lock();
        (hash.value, hash.events)
    }
}
