//! The fields that rows and limits gained from feature level 7 on. To add one, add a line to its block, and set it only
//! when the cluster has reached the line's level. The blocks of jobs and patches are in [`crate::domain::extension`].

use crate::domain::extension::extension;

extension! {
    /// Further fields of a [`LiveRun`](super::row::LiveRun).
    pub struct LiveExtension {}
}

extension! {
    /// Further fields of a [`LedgerRow`](super::row::LedgerRow).
    pub struct LedgerExtension {}
}

extension! {
    /// Further [`Limits`](super::limits::Limits).
    #[derive(Copy)]
    pub struct LimitsExtension {}
}

extension! {
    /// Further fields of the [`MetaRow`](super::row::MetaRow).
    #[derive(Copy)]
    pub struct MetaExtension {}
}
