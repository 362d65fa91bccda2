//! Extension blocks: tagged fields that can be added to a stored type without a new format version.
//!
//! Stored types are encoded by position, so their own fields can never change. A type that may grow has one more field,
//! `extension`, declared with [`extension!`]. A field of an extension is stored and hashed only when it differs from its
//! default, so an unused field changes neither the bytes nor the digest that released versions compute.
//! `state_machine::schema::codec` turns the fields into bytes.
//!
//! The extension fields of a job are declared once, in `job_fields!` at the end of this file.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut, RangeBounds};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{
    CalendarName, CloseFailures, Debounce, FanOut, JobGate, Kind, Labels, Millis, NotifyPolicy, Owner,
    Parent, ReportOn, Route, SpawnTarget, Tag, Timestamp, Workflow,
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
#[doc(hidden)]
#[macro_export]
macro_rules! declare_extension {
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
        impl $crate::extension::Extension for $name {
            const EMPTY: &'static $name = &$name { $($field: $default,)* };

            #[inline]
            fn level(&self) -> u32 {
                let (default, mut level) = (Self::EMPTY, 0);
                $(if self.$field != default.$field { level = u32::max(level, $level); })*
                level
            }

            fn write_fields(&self, writer: &mut impl $crate::extension::FieldWriter) {
                let default = Self::EMPTY;
                $(if self.$field != default.$field { writer.write($tag, &self.$field); })*
            }

            #[deny(unreachable_patterns, reason = "two fields must not share a tag")]
            fn read_field<R: $crate::extension::FieldReader>(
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
                let default = <$name as $crate::extension::Extension>::EMPTY;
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
                let default = <$name as $crate::extension::Extension>::EMPTY;
                let mut fields = f.debug_map();
                $(if self.$field != default.$field {
                    fields.entry(&format_args!(stringify!($field)), &self.$field);
                })*
                fields.finish()
            }
        }
    };
}

#[doc(hidden)]
pub use declare_extension as extension;

/// Receives the job fields of type `T` with their names. A visitor must implement this for the type of every field.
#[doc(hidden)]
pub trait FieldVisitor<T> {
    fn visit(&mut self, name: &'static str, value: &T);
}

/// The jobs that start with a copy of a field from the job that they are created for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Inherit {
    None,
    /// A backfill of the job, but no children.
    Backfills,
    /// A backfill of the job, and the children of workflows, shards and backfills.
    All,
}

/// Declares [`JobExtension`], and derives [`PatchExtension`] and the code that copies fields between jobs and patches.
///
/// | Property | Value |
/// |---|---|
/// | `tag`, `level` | As in [`extension!`]. |
/// | `patch` | The field's tag in a patch, or `none` if it cannot be updated. `parts(...)` lists the members of an optional struct that are updated separately, each with its tag. |
/// | `inherit` | A variant of [`Inherit`]. |
/// | `metadata` | `true` if the field affects neither what runs nor when. The stored hash of a job's definition omits it. |
///
/// Fields are stored and hashed in the order of their declaration, so only append new ones.
macro_rules! job_fields {
    ($(
        $(#[doc = $doc:literal])*
        [
            tag $tag:literal, level $level:literal,
            patch $(none)? $($patch_tag:literal)? $(parts($($part_tag:literal $part:ident: $part_type:ty),*))?,
            inherit $inherit:ident, metadata $is_metadata:literal
        ]
        $field:ident: $type:ty = $default:expr,
    )*) => {
        extension! {
            /// Fields of a [`JobSpec`](super::JobSpec) from feature level 7 on.
            pub struct JobExtension {
                $($(#[doc = $doc])* [tag $tag, level $level] $field: $type = $default,)*
            }
        }

        extension! {
            /// Fields of a [`JobPatch`](super::JobPatch) from feature level 7 on. `None` leaves a field of the
            /// [`JobExtension`] unchanged, and `Some` replaces its whole value.
            pub struct PatchExtension {
                $(
                    $([tag $patch_tag, level $level] $field: Option<$type> = None,)?
                    $($([tag $part_tag, level $level] $part: Option<$part_type> = None,)*)?
                )*
            }
        }

        impl JobExtension {
            /// The number of fields that are not metadata.
            #[doc(hidden)]
            pub const WORK_FIELDS: usize = 0 $(+ !$is_metadata as usize)*;

            /// Visits the fields that differ from their defaults.
            #[doc(hidden)]
            pub fn visit_fields<V>(&self, visitor: &mut V)
            where
                $(V: FieldVisitor<$type>,)*
            {
                $(if self.$field != Self::EMPTY.$field {
                    FieldVisitor::<$type>::visit(visitor, stringify!($field), &self.$field);
                })*
            }

            /// Resets the fields that affect neither what runs nor when.
            #[doc(hidden)]
            pub fn clear_metadata(&mut self) {
                $(if $is_metadata { self.$field = $default; })*
            }

            /// The fields with which a backfill of this job starts.
            #[doc(hidden)]
            pub fn inherited_by_backfill(&self) -> JobExtension {
                self.inherited(&[Inherit::Backfills, Inherit::All])
            }

            /// The fields with which a child of this job starts, before its step overrides them.
            pub(crate) fn inherited_by_child(&self) -> JobExtension {
                self.inherited(&[Inherit::All])
            }

            fn inherited(&self, wanted: &[Inherit]) -> JobExtension {
                let mut fields = JobExtension::default();
                $(if wanted.contains(&Inherit::$inherit) { fields.$field.clone_from(&self.$field); })*
                fields
            }
        }

        // `let _ = $patch_tag` restricts a repetition to the fields that have a patch tag.
        impl PatchExtension {
            /// Visits the new values of the fields that the patch changes.
            #[doc(hidden)]
            pub fn visit_fields<V>(&self, visitor: &mut V)
            where
                $(V: FieldVisitor<$type>, $($(V: FieldVisitor<$part_type>,)*)?)*
            {
                $(
                    $(if let Some(value) = &self.$field {
                        let _ = $patch_tag;
                        FieldVisitor::<$type>::visit(visitor, stringify!($field), value);
                    })?
                    $($(if let Some(value) = &self.$part {
                        FieldVisitor::<$part_type>::visit(visitor, stringify!($part), value);
                    })*)?
                )*
            }

            /// Returns the patch that sets every updatable field to its value in `job`.
            pub(crate) fn restoring(job: &JobExtension) -> PatchExtension {
                let (job, mut patch) = (job.clone(), PatchExtension::default());
                $(
                    $(
                        let _ = $patch_tag;
                        patch.$field = Some(job.$field);
                    )?
                    $(
                        let whole = *job.$field.unwrap_or_default();
                        $(patch.$part = Some(whole.$part);)*
                    )?
                )*
                patch
            }

            /// Returns the patch that sets the named fields to their values in `job`.
            #[doc(hidden)]
            pub fn of_named(job: &JobExtension, is_named: impl Fn(&str) -> bool) -> PatchExtension {
                let mut patch = PatchExtension::restoring(job);
                $(
                    $(if !is_named(stringify!($field)) {
                        let _ = $patch_tag;
                        patch.$field = None;
                    })?
                    $($(if !is_named(stringify!($part)) { patch.$part = None; })*)?
                )*
                patch
            }

            /// Unsets the fields that keep their default, because even clearing a field needs its feature level.
            #[doc(hidden)]
            pub fn drop_unchanged_defaults(&mut self, current: &JobExtension) {
                $($(if current.$field == JobExtension::EMPTY.$field && self.$field.as_ref() == Some(&current.$field) {
                    let _ = $patch_tag;
                    self.$field = None;
                })?)*
            }

            pub(crate) fn apply_to(&self, job: &mut JobExtension) {
                $(
                    $(if let Some(value) = &self.$field {
                        let _ = $patch_tag;
                        job.$field.clone_from(value);
                    })?
                    $(
                        let mut whole = job.$field.take().map(|whole| *whole).unwrap_or_default();
                        $(if let Some(value) = &self.$part { whole.$part.clone_from(value); })*
                        job.$field = whole.unless_empty();
                    )?
                )*
            }

            /// Unsets the fields that these feature levels introduced.
            pub(crate) fn clear_levels(&mut self, levels: impl RangeBounds<u32>) {
                $(
                    $(if levels.contains(&$level) {
                        let _ = $patch_tag;
                        self.$field = None;
                    })?
                    $($(if levels.contains(&$level) { self.$part = None; })*)?
                )*
            }
        }
    };
}

job_fields! {
    /// The caller of a submit that may replace a job, for the audit log. It is not stored with the job.
    [tag 1, level 7, patch none, inherit None, metadata true]
    actor: Option<Box<super::Actor>> = None,

    /// What the job does, at most [`DESCRIPTION_BYTES_MAX`](super::limits::DESCRIPTION_BYTES_MAX) bytes.
    [tag 2, level 8, patch 1, inherit None, metadata true]
    description: String = String::new(),

    /// The person or team that is responsible for the job.
    [tag 3, level 8, patch 2, inherit Backfills, metadata true]
    owner: Option<Owner> = None,

    /// Sorted and unique, at most [`TAGS_MAX`](super::limits::TAGS_MAX).
    [tag 4, level 8, patch 3, inherit Backfills, metadata true]
    tags: Vec<Tag> = Vec::new(),

    /// The conditions that raise an alarm for the job.
    [tag 5, level 8, patch 4, inherit None, metadata true]
    notify: NotifyPolicy = NotifyPolicy::DEFAULT,

    /// The steps that each run executes. Only the child of a step that just waits has a workflow without steps.
    [tag 6, level 9, patch 5, inherit None, metadata false]
    workflow: Option<Arc<Workflow>> = None,

    /// Splits each run into shards or a broadcast. It excludes `workflow`.
    [tag 7, level 9, patch 6, inherit None, metadata false]
    sharding: Option<Box<FanOut>> = None,

    /// Restricts the TaskTrackers that may execute the job. It is never an empty route.
    [tag 8, level 9, patch parts(7 labels: Labels, 8 sticky_key: Option<String>), inherit All, metadata false]
    route: Option<Box<Route>> = None,

    /// The steps that an execution of the job may return. Sorted and unique.
    [tag 9, level 9, patch 9, inherit All, metadata false]
    may_spawn: Vec<SpawnTarget> = Vec::new(),

    /// Set if a step created the job. Only the state machine sets it.
    [tag 10, level 9, patch none, inherit None, metadata false]
    parent: Option<Box<Parent>> = None,

    /// The gate that decides when the job's runs may start.
    [tag 11, level 10, patch 10, inherit None, metadata false]
    gate: Option<Box<JobGate>> = None,

    /// Merges the submits of a real-time job into one run.
    [tag 12, level 10, patch none, inherit None, metadata false]
    debounce: Option<Debounce> = None,

    /// The business calendar of a cron job.
    [tag 13, level 10, patch 11, inherit None, metadata false]
    calendar: Option<CalendarName> = None,

    /// Moves each occurrence to the Nth working day from its date. With 0, non-working days have no occurrences.
    [tag 14, level 10, patch 12, inherit None, metadata false]
    shift: i32 = 0,

    /// A periodic job has no occurrence before this time.
    [tag 15, level 10, patch 13, inherit None, metadata false]
    start: Option<Timestamp> = None,

    /// A periodic job has no occurrence at or after this time.
    [tag 16, level 10, patch 14, inherit None, metadata false]
    end: Option<Timestamp> = None,

    /// The bound of the fixed offset by which the occurrences of a periodic job are delayed.
    [tag 17, level 10, patch 15, inherit None, metadata false]
    spread: Option<Millis> = None,

    /// Whether the job runs only when it is triggered. Its schedule is then a placeholder that is never due.
    [tag 30, level 13, patch none, inherit None, metadata false]
    on_demand: bool = false,

    /// Each run must have finished this long after its scheduled time. The API shows it in the notification policy.
    [tag 31, level 15, patch 16, inherit None, metadata true]
    finish_within: Option<Millis> = None,

    /// Whether a run gets at most one execution, even if that is lost.
    [tag 32, level 16, patch 17, inherit All, metadata false]
    at_most_once: bool = false,

    /// Whether the interval of a repeat job counts from the end of the previous run. The API shows it in the schedule.
    [tag 33, level 16, patch 18, inherit None, metadata false]
    fixed_delay: bool = false,

    /// Whether a repeat job numbers its runs. Below level 20, only such a job leaves skipped occurrences out of its count. The API shows it in the schedule.
    [tag 100, level 18, patch 100, inherit None, metadata false]
    count_runs: bool = false,

    /// Whether skipped occurrences use up the count of a repeat job. The API shows it as `count_runs: false`.
    [tag 210, level 20, patch 210, inherit None, metadata true]
    counts_skipped: bool = false,

    /// The runs that send a report. The API shows it in the notification policy.
    [tag 80, level 18, patch 80, inherit None, metadata true]
    report_on: Option<ReportOn> = None,

    /// Set for a backfill. Only the JobTracker sets it.
    [tag 90, level 18, patch none, inherit None, metadata false]
    backfill: Option<super::BackfillOrigin> = None,

    /// Whether a submit continues the schedule of the repeat job that it replaces. It is not stored with the job.
    [tag 91, level 18, patch none, inherit None, metadata true]
    keeps_position: bool = false,

    /// Whether only the executing TaskTracker receives the payloads of the job, of its steps and of its triggers.
    [tag 125, level 19, patch 125, inherit All, metadata true]
    secret_payload: bool = false,

    /// What closes the failures of a schedule.
    [tag 160, level 19, patch 160, inherit None, metadata true]
    close_failures: CloseFailures = CloseFailures::Manually,

    /// Whether the cluster has set `secret_payload`, because a TaskTracker declared the kind secret. It is no part of the definition.
    [tag 200, level 20, patch none, inherit None, metadata true]
    secret_by_kind: bool = false,

    /// The kind of the job that the cluster creates for each failed run.
    [tag 220, level 20, patch 220, inherit Backfills, metadata false]
    failure_handler: Option<Kind> = None,

    /// Lowers the cluster's limit on the reclaims of a run.
    [tag 221, level 20, patch 221, inherit All, metadata false]
    reclaims_max: Option<u32> = None,

    /// Set for a failure handler. Only the state machine sets it.
    [tag 222, level 20, patch none, inherit None, metadata false]
    failure: Option<Box<super::RunFailure>> = None,
}
