//! Extension blocks: tagged fields that can be added to a stored type without a new format version.
//!
//! Stored types are encoded by position, so their own fields can never change. A type that may grow has one more field,
//! `extension`, declared with [`extension!`]. A field of an extension is stored and hashed only when it differs from its
//! default, so an unused field changes neither the bytes nor the digest that released versions compute.
//! `state_machine::schema::codec` turns the fields into bytes.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{
    CalendarName, Debounce, FanOut, JobGate, Labels, Millis, NotifyPolicy, Owner, Parent, Route, SpawnTarget,
    Tag, Timestamp, Workflow,
};

/// A set of tagged fields. Declare one with [`extension!`].
pub trait Extension: Default + 'static {
    /// The value in which every field has its default.
    const EMPTY: &'static Self;

    /// The lowest feature level that knows every field in use; 0 if all fields have their defaults.
    fn level(&self) -> u32;

    /// Writes the fields that differ from their defaults, in the order of their declaration.
    fn write_fields(&self, writer: &mut impl FieldWriter);

    /// Reads the field with this tag. Returns `None` if there is no such field.
    fn read_field<R: FieldReader>(&mut self, tag: u8, reader: &mut R) -> Option<Result<(), R::Error>>;

    #[inline]
    fn is_empty(&self) -> bool {
        self.level() == 0
    }
}

/// An extension that takes the space of one pointer until a field is written.
///
/// Plain jobs use no extension field, and their specs and runs are copied, hashed and encoded several times on every
/// replica. A mutable dereference allocates, so a path that plain jobs take uses [`Sparse::allocated_mut`] instead.
/// Whether a value is allocated affects neither equality, nor its hash, nor its bytes.
#[derive(Clone, Default)]
pub struct Sparse<E>(Option<Box<E>>);

impl<E: Extension> Sparse<E> {
    /// Returns the fields, or `None` if they were never written and therefore have their defaults.
    #[inline]
    pub fn allocated(&self) -> Option<&E> {
        self.0.as_deref()
    }

    /// Like [`Sparse::allocated`], for resetting a field.
    #[inline]
    pub fn allocated_mut(&mut self) -> Option<&mut E> {
        self.0.as_deref_mut()
    }
}

impl<E: Extension> From<E> for Sparse<E> {
    #[inline]
    fn from(fields: E) -> Sparse<E> {
        Sparse((!fields.is_empty()).then(|| Box::new(fields)))
    }
}

impl<E: Extension> Deref for Sparse<E> {
    type Target = E;

    #[inline]
    fn deref(&self) -> &E {
        self.allocated().unwrap_or(E::EMPTY)
    }
}

impl<E: Extension> DerefMut for Sparse<E> {
    fn deref_mut(&mut self) -> &mut E {
        self.0.get_or_insert_default()
    }
}

impl<E: Extension> Extension for Sparse<E> {
    const EMPTY: &'static Sparse<E> = &Sparse(None);

    #[inline]
    fn level(&self) -> u32 {
        self.allocated().map_or(0, E::level)
    }

    fn write_fields(&self, writer: &mut impl FieldWriter) {
        if let Some(fields) = self.allocated() {
            fields.write_fields(writer);
        }
    }

    fn read_field<R: FieldReader>(&mut self, tag: u8, reader: &mut R) -> Option<Result<(), R::Error>> {
        E::read_field(self, tag, reader)
    }
}

impl<E: Extension + PartialEq> PartialEq for Sparse<E> {
    fn eq(&self, other: &Sparse<E>) -> bool {
        **self == **other
    }
}

impl<E: Extension + Eq> Eq for Sparse<E> {}

impl<E: Extension + Hash> Hash for Sparse<E> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        if let Some(fields) = self.allocated() {
            fields.hash(state);
        }
    }
}

impl<E: Extension + fmt::Debug> fmt::Debug for Sparse<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        E::fmt(self, f)
    }
}

pub trait FieldWriter {
    fn write<T: Serialize>(&mut self, tag: u8, value: &T);
}

pub trait FieldReader {
    type Error;

    /// # Errors
    /// If the next bytes are not a `T`.
    fn read<T: DeserializeOwned>(&mut self) -> Result<T, Self::Error>;
}

/// Declares an [`Extension`]. Each field has a tag from 1 to 255, the feature level that introduced it, and a constant default:
///
/// ```text
/// /// Whether an operator dismissed the run.
/// [tag 2, level 7] dismissed: bool = false,
/// ```
///
/// Once released, a field keeps its tag, its type and its default.
macro_rules! extension {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident {
            $(
                $(#[doc = $doc:literal])*
                [tag $tag:literal, level $level:literal] $field:ident: $type:ty = $default:expr,
            )*
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, PartialEq, Eq)]
        $visibility struct $name {
            $($(#[doc = $doc])* pub $field: $type,)*
        }

        #[allow(clippy::derivable_impls, reason = "only some extensions have defaults other than zero")]
        impl Default for $name {
            #[inline]
            fn default() -> $name {
                $name { $($field: $default,)* }
            }
        }

        #[allow(unused, reason = "an extension may have no fields yet")]
        impl $crate::domain::extension::Extension for $name {
            const EMPTY: &'static $name = &$name { $($field: $default,)* };

            #[inline]
            fn level(&self) -> u32 {
                let (default, mut level) = (Self::EMPTY, 0);
                $(if self.$field != default.$field { level = u32::max(level, $level); })*
                level
            }

            fn write_fields(&self, writer: &mut impl $crate::domain::extension::FieldWriter) {
                let default = Self::EMPTY;
                $(if self.$field != default.$field { writer.write($tag, &self.$field); })*
            }

            #[deny(unreachable_patterns, reason = "two fields must not share a tag")]
            fn read_field<R: $crate::domain::extension::FieldReader>(
                &mut self,
                tag: u8,
                reader: &mut R,
            ) -> Option<Result<(), R::Error>> {
                match tag {
                    $($tag => Some(reader.read().map(|value| self.$field = value)),)*
                    _ => None,
                }
            }
        }

        #[allow(unused, reason = "an extension may have no fields yet")]
        impl std::hash::Hash for $name {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                let default = <$name as $crate::domain::extension::Extension>::EMPTY;
                $(if self.$field != default.$field {
                    state.write_u8($tag);
                    std::hash::Hash::hash(&self.$field, state);
                })*
            }
        }

        /// Shows only the fields in use, so that a new field changes no transcript.
        #[allow(unused, reason = "an extension may have no fields yet")]
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let default = <$name as $crate::domain::extension::Extension>::EMPTY;
                let mut fields = f.debug_map();
                $(if self.$field != default.$field {
                    fields.entry(&format_args!(stringify!($field)), &self.$field);
                })*
                fields.finish()
            }
        }
    };
}

#[cfg(feature = "machine")]
pub(crate) use extension;

extension! {
    /// Fields of a [`JobSpec`](super::JobSpec) from feature level 7 on.
    pub struct JobExtension {
        /// The caller of a submit that may replace a job, for the audit log. It is not stored with the job.
        [tag 1, level 7] actor: Option<Box<super::Actor>> = None,
        /// What the job does, at most [`DESCRIPTION_BYTES_MAX`](super::limits::DESCRIPTION_BYTES_MAX) bytes.
        [tag 2, level 8] description: String = String::new(),
        /// The person or team that is responsible for the job.
        [tag 3, level 8] owner: Option<Owner> = None,
        /// Sorted and unique, at most [`TAGS_MAX`](super::limits::TAGS_MAX).
        [tag 4, level 8] tags: Vec<Tag> = Vec::new(),
        /// The conditions that raise an alarm for the job.
        [tag 5, level 8] notify: NotifyPolicy = NotifyPolicy::DEFAULT,
        /// The steps that each run executes. Only the child of a step that just waits has a workflow without steps.
        [tag 6, level 9] workflow: Option<Arc<Workflow>> = None,
        /// Splits each run into shards or a broadcast. It excludes `workflow`.
        [tag 7, level 9] sharding: Option<Box<FanOut>> = None,
        /// Restricts the TaskTrackers that may execute the job. It is never an empty route.
        [tag 8, level 9] route: Option<Box<Route>> = None,
        /// The steps that an execution of the job may return. Sorted and unique.
        [tag 9, level 9] may_spawn: Vec<SpawnTarget> = Vec::new(),
        /// Set if a step created the job. Only the state machine sets it.
        [tag 10, level 9] parent: Option<Box<Parent>> = None,
        /// The gate that decides when the job's runs may start.
        [tag 11, level 10] gate: Option<Box<JobGate>> = None,
        /// Merges the submits of a real-time job into one run.
        [tag 12, level 10] debounce: Option<Debounce> = None,
        /// The business calendar of a cron job.
        [tag 13, level 10] calendar: Option<CalendarName> = None,
        /// Moves each occurrence to the Nth working day from its date. With 0, non-working days have no occurrences.
        [tag 14, level 10] shift: i32 = 0,
        /// A periodic job has no occurrence before this time.
        [tag 15, level 10] start: Option<Timestamp> = None,
        /// A periodic job has no occurrence at or after this time.
        [tag 16, level 10] end: Option<Timestamp> = None,
        /// The bound of the fixed offset by which the occurrences of a periodic job are delayed.
        [tag 17, level 10] spread: Option<Millis> = None,
    }
}

extension! {
    /// Fields of a [`JobPatch`](super::JobPatch) from feature level 7 on.
    pub struct PatchExtension {
        /// An empty text removes the description.
        [tag 1, level 8] description: Option<String> = None,
        /// `Some(None)` removes the owner.
        [tag 2, level 8] owner: Option<Option<Owner>> = None,
        /// Replaces all tags. The list must be sorted and unique.
        [tag 3, level 8] tags: Option<Vec<Tag>> = None,
        /// Replaces the whole notification policy.
        [tag 4, level 8] notify: Option<NotifyPolicy> = None,
        /// Replaces all steps and `on_failure`. `Some(None)` makes the job a plain one.
        [tag 5, level 9] workflow: Option<Option<Arc<Workflow>>> = None,
        /// `Some(None)` removes the sharding.
        [tag 6, level 9] sharding: Option<Option<Box<FanOut>>> = None,
        /// Replaces all required labels.
        [tag 7, level 9] labels: Option<Labels> = None,
        /// `Some(None)` removes the sticky key.
        [tag 8, level 9] sticky_key: Option<Option<String>> = None,
        /// Replaces the whole list.
        [tag 9, level 9] may_spawn: Option<Vec<SpawnTarget>> = None,
        /// `Some(None)` removes the gate, and likewise for the following fields.
        [tag 10, level 10] gate: Option<Option<Box<JobGate>>> = None,
        [tag 11, level 10] calendar: Option<Option<CalendarName>> = None,
        [tag 12, level 10] shift: Option<i32> = None,
        [tag 13, level 10] start: Option<Option<Timestamp>> = None,
        [tag 14, level 10] end: Option<Option<Timestamp>> = None,
        [tag 15, level 10] spread: Option<Option<Millis>> = None,
    }
}
