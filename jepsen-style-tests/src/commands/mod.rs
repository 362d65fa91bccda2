//! The subcommands of `jst`, and the code that only they share.

pub(crate) mod check;
pub(crate) mod child_run;
pub(crate) mod ci;
pub(crate) mod coverage;
pub(crate) mod damage;
pub(crate) mod doctor;
pub(crate) mod failpoints;
pub(crate) mod fuzz;
pub(crate) mod negative_control;
pub(crate) mod run;
pub(crate) mod soak;
pub(crate) mod test_submitter;
pub(crate) mod test_tracker;
pub(crate) mod workflows;
