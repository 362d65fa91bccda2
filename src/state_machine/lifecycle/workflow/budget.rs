//! Bounds the work that the advance pass does in one log entry.

use crate::threshold::Threshold;

/// The rows that one entry may touch. Unit tests use a small budget, so that ordinary cases span several entries.
const ENTRY_ROWS_MAX: Threshold = Threshold { normal: 4096, small: 256 };
/// The payload bytes that one entry may copy into children.
const ENTRY_BYTES_MAX: usize = 1 << 20;
/// The rows of one turn. A large fan-out must leave room for the other workflows.
const TURN_ROWS_MAX: Threshold =
    Threshold { normal: ENTRY_ROWS_MAX.normal / 4, small: ENTRY_ROWS_MAX.small / 4 };
/// The rows that creating or ending a run costs.
pub(super) const RUN_ROWS: usize = 4;
/// A turn visits all steps of its workflow. This many of them cost as much as one row.
pub(super) const STEPS_PER_ROW: usize = 4;

/// The work that the advance pass has done in the current entry. The last unit of work may exceed a limit.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    rows: usize,
    bytes: usize,
    turn_rows: usize,
    turns: usize,
}

impl Budget {
    /// Returns a budget that allows no turn.
    pub(crate) fn exhausted() -> Budget {
        Budget { rows: ENTRY_ROWS_MAX.get(), ..Budget::default() }
    }

    pub(crate) fn has_room_in_entry(&self) -> bool {
        self.rows < ENTRY_ROWS_MAX.get() && self.bytes < ENTRY_BYTES_MAX
    }

    /// The number of turns so far.
    pub(crate) fn turns(&self) -> usize {
        self.turns
    }

    /// Whether the current turn may do more. Its first unit of work is always allowed, so every turn makes progress.
    pub(super) fn has_room(&self) -> bool {
        self.turn_rows == 0 || self.has_room_in_entry() && self.turn_rows < TURN_ROWS_MAX.get()
    }

    pub(super) fn spend(&mut self, rows: usize, bytes: usize) {
        self.rows += rows;
        self.turn_rows += rows;
        self.bytes += bytes;
    }

    /// Counts the rows of the parent itself, and the bytes of a definition that the turn stored.
    pub(super) fn end_turn(&mut self, bytes: usize) {
        self.spend(RUN_ROWS, bytes);
        self.turn_rows = 0;
        self.turns += 1;
    }
}
