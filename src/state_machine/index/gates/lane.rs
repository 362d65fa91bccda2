//! Lanes: the classes of ready runs that the same TaskTrackers may take and that pass a gate in the same way.

use raftsman_domain::{GateHold, Identity};

use crate::index::trackers::{Bucket, Requirement};
use crate::schema::breaker::ProbeClass;
use crate::schema::command::RunClass;
use crate::schema::row::ActiveRun;

/// The lanes of workflows sort after all others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lane {
    pub(super) is_workflow: bool,
    pub(super) has_begun: bool,
    pub(super) is_suspect: bool,
    pub(super) required: Requirement,
    pub(super) target: Target,
    pub(super) class: ProbeClass,
    /// Whether the runs have left their places in the gate's total to other keys.
    pub(super) has_yielded: bool,
}

/// Which of the TaskTrackers that match the kind and the labels may take a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Any,
    Sticky(Bucket),
    Pinned(Identity),
}

/// What a run needs from its gate in order to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// The run is a workflow that only passes the gate on to its steps.
    Nothing,
    /// The run holds its permit from an earlier execution.
    Token,
    /// The run holds its permit of the key, but needs a free place in the gate's total.
    PlaceAndToken,
    PermitAndToken,
}

impl Need {
    pub(super) fn takes_place(self) -> bool {
        matches!(self, Need::PlaceAndToken | Need::PermitAndToken)
    }
}

impl Lane {
    pub(super) fn of(live: &ActiveRun) -> Lane {
        let route = live.dispatch_route();
        let target = match route.map(|route| (&route.pin, &route.sticky_key)) {
            Some((Some(pin), _)) => Target::Pinned(pin.clone()),
            Some((None, Some(key))) => Target::Sticky(Bucket::of(key)),
            Some((None, None)) | None => Target::Any,
        };
        Lane {
            is_workflow: live.extension.is_workflow,
            has_begun: live.executions > 0,
            is_suspect: live.is_suspected_poison(),
            required: Requirement::of(live),
            target,
            class: ProbeClass::of(live),
            has_yielded: live.executions > 0 && live.extension.yields_permit,
        }
    }

    pub(super) fn need(&self, hold: GateHold) -> Need {
        match hold {
            GateHold::Execution if self.is_workflow => Need::Nothing,
            GateHold::Run if self.has_yielded => Need::PlaceAndToken,
            GateHold::Run if self.has_begun => Need::Token,
            GateHold::Execution | GateHold::Run => Need::PermitAndToken,
        }
    }

    /// Whether a `Dispatch` for all runs, or for those of one class, covers the lane.
    pub(super) fn is_dispatched_with(&self, only: Option<RunClass>) -> bool {
        !self.is_workflow && only.is_none_or(|class| self.is_suspect == (class == RunClass::SuspectedPoison))
    }
}
