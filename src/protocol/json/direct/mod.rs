//! Converts directly between JSON text and encoded protobuf, several times as fast as through a `DynamicMessage`.
//!
//! Both directions handle only what is common and valid, and return `None` for everything else. The caller then uses
//! [`read`](fn@super::read) or [`write`](fn@super::write), which define the JSON form and produce all error messages. Property
//! tests check that both ways have the same result for every message type.

mod layout;
mod read;
mod write;

#[doc(hidden)]
pub use layout::Layout;
#[doc(hidden)]
pub use read::put_delimited;
