//! Applies a log entry: its commands in order, each in its own transaction, and the turns of the workflows between them.

use raftsman_domain::Timestamp;

use super::apply_jobs::edited_steps;
use super::{dispatch, envelope};
use crate::lifecycle::workflow::advance;
use crate::lifecycle::workflow::budget::Budget;
use crate::schema::command::{Command, Dispatch, LogEntry};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::schema::row::{MetaRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::digest::Digest;
use crate::tables::state::Tables;
use crate::tables::transaction::{Change, IdGenerator};
use crate::tables::write_set::WriteSet;

/// The upper limit of cluster time. It is below the maximum timestamp, so that the maximum is an exclusive
/// upper bound for all events.
pub(crate) const CLOCK_MAX: Timestamp = Timestamp::from_millis(Timestamp::MAX.as_millis() - 1);

/// The result of applying one log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    pub index: u64,
    /// One reply per command, in command order.
    pub replies: Vec<Reply>,
    pub effects: Vec<Effect>,
}

/// One entry that is being applied.
pub(crate) struct EntryInProgress<'a, O> {
    tables: &'a mut Tables,
    writes: &'a mut WriteSet,
    /// Shows the writes of each transaction to the views. It returns nothing, so they cannot influence the result.
    observe: O,
    ids: IdGenerator,
    digest: Digest,
    applied: Applied,
}

impl<'a, O: FnMut(&WriteSet)> EntryInProgress<'a, O> {
    /// Begins the entry at `index`. `writes` must be empty.
    pub(crate) fn begin(
        tables: &'a mut Tables,
        writes: &'a mut WriteSet,
        index: u64,
        at: Timestamp,
        observe: O,
    ) -> Self {
        tables.advance_to(index);
        tables.rows.meta.now = tables.meta.now.max(at.min(CLOCK_MAX));
        let (ids, digest) =
            (IdGenerator::of_entry(tables.meta.id_base, index), Digest::new(tables.meta.digest, index));
        EntryInProgress {
            tables,
            writes,
            observe,
            ids,
            digest,
            applied: Applied { index, ..Applied::default() },
        }
    }

    /// Applies the commands. The budget limits the work of the workflows.
    pub(crate) fn apply(mut self, entry: &LogEntry, mut budget: Budget) -> Result<Applied, BaseError> {
        self.applied.replies.reserve_exact(entry.commands.len());
        for envelope in &entry.commands {
            let reply = if let Command::Dispatch(dispatch) = &envelope.command {
                // A dispatch can start the steps that the results earlier in this entry have released.
                self.advance_workflows(&mut budget)?;
                self.dispatch(dispatch)?
            } else {
                self.transaction(|change| envelope::apply(change, envelope))?
            };
            self.applied.replies.push(reply);
        }
        self.advance_workflows(&mut budget)?;
        Ok(self.finish())
    }

    /// The advance pass: serves the workflows that have work, in turns, until the entry's budget is used up.
    fn advance_workflows(&mut self, budget: &mut Budget) -> Result<(), BaseError> {
        while budget.has_room_in_entry()
            && let Some(run) = self.tables.indexes().next_workflow(self.tables.meta.now, budget.turns())
        {
            if let Some(edited) = self.transaction(|change| advance::take_turn(change, run, budget))? {
                self.transaction(|change| edited_steps::after_run(change, edited))?;
            }
        }
        Ok(())
    }

    /// Applies the rounds of a dispatch, and joins their replies.
    fn dispatch(&mut self, command: &Dispatch) -> Result<Reply, BaseError> {
        let first = self.transaction(|change| dispatch::apply_round(change, command))?;
        let (mut reply, mut rest) = (first.reply, Dispatch { runs_max: first.runs_left, ..*command });
        while rest.runs_max > 0 {
            let round = self.transaction(|change| dispatch::apply_round(change, &rest))?;
            rest.runs_max = round.runs_left;
            match (&mut reply, round.reply) {
                (Reply::Dispatched(all), Reply::Dispatched(more)) => all.pushes.extend(more.pushes),
                (_, other) => reply = other,
            }
        }
        Ok(reply)
    }

    /// Runs an operation, commits its writes, and caches the rows that it read from disk.
    pub(crate) fn transaction<T>(
        &mut self,
        operation: impl FnOnce(&mut Change<'_>) -> Result<T, BaseError>,
    ) -> Result<T, BaseError> {
        let mut change = Change::new(self.tables, &mut self.ids, &mut self.applied.effects, self.writes);
        let result = operation(&mut change)?;
        let (meta, disk_reads) = change.finish();
        for (key, row) in disk_reads.filter(|(key, _)| self.writes.get(key).is_none()) {
            self.tables.cache(key, row);
        }
        self.commit(meta);
        Ok(result)
    }

    fn commit(&mut self, meta: Option<MetaRow>) {
        let index = self.applied.index;
        let gate_groups =
            if self.tables.indexes().gates().is_empty() { Vec::new() } else { self.writes.groups_of_gates() };
        (self.observe)(self.writes);
        for (from, to) in self.writes.take_deleted_ranges() {
            self.digest.add_range_deletion(&from, &to);
            self.tables.delete_range(index, from, to);
        }
        for (key, write) in self.writes.drain() {
            self.digest.add(&key, write.new.as_ref());
            self.tables.commit(index, key, write);
        }
        if let Some(meta) = meta {
            self.digest.add(&Key::Meta, Some(&Row::Meta(Box::new(meta))));
            self.tables.set_meta(meta);
        }
        // Only the updated index shows that a change at a gate has left runs that may start, so no command can forget the effect.
        for group in
            gate_groups.into_iter().filter(|group| self.tables.indexes().gates().has_startable_runs(group))
        {
            let effect = Effect::Ready(group);
            if self.applied.effects.last() != Some(&effect) {
                self.applied.effects.push(effect);
            }
        }
    }

    pub(crate) fn finish(self) -> Applied {
        self.tables.rows.meta.digest = self.digest.finish();
        self.applied
    }
}
