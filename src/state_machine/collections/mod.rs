//! Ordered collections that are tuned for the ids and keys of the tables.

pub(crate) mod dense_set;
pub(crate) mod id_map;
pub(crate) mod id_set;
pub(crate) mod key_map;
pub(crate) mod small_set;
mod tree_map;
