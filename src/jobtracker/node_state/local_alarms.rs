//! The alarms that only this node can detect, with the earlier occasions that its targets may still need. They follow
//! the rules of the replicated queue of notifications.

use std::collections::BTreeMap;

#[cfg(feature = "server")]
use bytes::{Buf as _, BufMut as _, Bytes};
use raftsman_domain::{AlarmId, Timestamp};
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::alarm_delivery::DeliveryState;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState};
use raftsman_state_machine::schema::limits::ALARM_QUEUE_PER_ALARM_MAX;
#[cfg(feature = "server")]
use raftsman_state_machine::{
    Key,
    schema::codec::{decode_row, encode_row},
    schema::row::Row,
};

use super::alarms::{AlarmKey, AlarmRows};

/// Beyond this number of local alarms, the oldest recovered ones are dropped. The local rules have far fewer subjects.
const LOCAL_ALARMS_MAX: usize = 64;

/// The occasions of each alarm, oldest first. The last one is the current one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LocalAlarms(BTreeMap<AlarmKey, Vec<AlarmRow>>);

impl LocalAlarms {
    pub(crate) fn current(&self) -> AlarmRows {
        self.0.iter().filter_map(|(key, rows)| Some((key.clone(), rows.last()?.clone()))).collect()
    }

    pub(crate) fn apply(&mut self, change: AlarmChange, now: Timestamp) {
        let key = (change.rule, change.subject);
        let current = self.0.get_mut(&key).and_then(|rows| rows.last_mut());
        match (change.to, current) {
            (AlarmState::Raised(reading), Some(row)) if row.is_raised() => {
                (row.reading, row.seen) = (reading, now);
            }
            (AlarmState::Raised(reading), earlier) => {
                let id = now.as_millis().max(earlier.map_or(0, |row| row.id.as_u64() + 1));
                self.push(key, AlarmRow::raise(None, AlarmId::from_u64(id), reading, now));
            }
            (AlarmState::Recovered, Some(row)) if row.is_raised() => {
                (row.recovered, row.extension.delivery) = (Some(now), DeliveryState::Pending);
            }
            (AlarmState::Recovered, _) => {}
        }
    }

    /// Makes `row` the alarm's current occasion.
    pub(crate) fn push(&mut self, key: AlarmKey, row: AlarmRow) {
        let rows = self.0.entry(key).or_default();
        rows.retain(AlarmRow::needs_delivery);
        if rows.len() > ALARM_QUEUE_PER_ALARM_MAX {
            let oldest = rows.remove(0);
            rows[0].merge(&oldest);
        }
        rows.push(row);
        if self.0.len() > LOCAL_ALARMS_MAX {
            let over = self.0.iter().filter_map(|(key, rows)| Some((rows.last()?.recovered?, key.clone())));
            if let Some((_, oldest)) = over.min() {
                self.0.remove(&oldest);
            }
        }
    }
}

#[cfg(feature = "server")]
impl LocalAlarms {
    /// Returns the occasions that targets may still need, ordered by alarm and then by age.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = (&AlarmKey, &AlarmRow)> {
        let all = self.0.iter().flat_map(|(key, rows)| rows.iter().map(move |row| (key, row)));
        all.filter(|(_, row)| row.extension.delivery != DeliveryState::Finished)
    }

    /// Writes a key and a row for each occasion, in the encoding of the tables, each preceded by its length.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for ((rule, subject), row) in self.unfinished() {
            let key = Key::Alarm(*rule, subject.clone()).to_bytes();
            for part in [Bytes::from(key), encode_row(&Row::Alarm(Box::new(row.clone())))] {
                bytes.put_u32_le(part.len() as u32);
                bytes.put(part);
            }
        }
        bytes
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Option<LocalAlarms> {
        let take = |bytes: &mut Bytes| {
            let length = bytes.try_get_u32_le().ok()? as usize;
            (length <= bytes.len()).then(|| bytes.split_to(length))
        };
        let mut alarms = LocalAlarms::default();
        while !bytes.is_empty() {
            let (key, row) = (Key::from_bytes(&take(&mut bytes)?)?, decode_row(take(&mut bytes)?).ok()?);
            let (Key::Alarm(rule, subject), Row::Alarm(row)) = (key, row) else { return None };
            alarms.push((rule, subject), *row);
        }
        Some(alarms)
    }

    pub(crate) fn occasion(&mut self, key: &AlarmKey, id: AlarmId) -> Option<&mut AlarmRow> {
        self.0.get_mut(key)?.iter_mut().find(|row| row.id == id)
    }
}
