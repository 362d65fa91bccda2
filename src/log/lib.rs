//! The logging macros of all Raftsman crates. They take the same arguments as those of `tracing`.
//!
//! `tracing` would name an event after its crate, as in `raftsman_storage::log`. Log filters and JSON logs use
//! the public path, `raftsman::storage::log`, so these macros set that target at compile time.

#[doc(hidden)]
pub use tracing;

#[macro_export]
macro_rules! error {
    ($($argument:tt)+) => { $crate::with_target!(error, $($argument)+) };
}

#[macro_export]
macro_rules! warn {
    ($($argument:tt)+) => { $crate::with_target!(warn, $($argument)+) };
}

#[macro_export]
macro_rules! info {
    ($($argument:tt)+) => { $crate::with_target!(info, $($argument)+) };
}

#[macro_export]
macro_rules! debug {
    ($($argument:tt)+) => { $crate::with_target!(debug, $($argument)+) };
}

#[macro_export]
macro_rules! info_span {
    ($($argument:tt)+) => { $crate::with_target!(info_span, $($argument)+) };
}

/// Calls a macro of `tracing` with the public path of the calling module, unless the caller names a target.
#[doc(hidden)]
#[macro_export]
macro_rules! with_target {
    ($name:ident, target: $($argument:tt)+) => { $crate::tracing::$name!(target: $($argument)+) };
    ($name:ident, $($argument:tt)+) => {{
        const TARGET: &str = $crate::as_str(&$crate::public_path::<{ module_path!().len() + 1 }>(module_path!()));
        $crate::tracing::$name!(target: TARGET, $($argument)+)
    }};
}

/// Replaces the prefix `raftsman_` of a module path with `raftsman::`, which is one byte longer.
#[doc(hidden)]
pub const fn public_path<const LENGTH: usize>(module: &str) -> [u8; LENGTH] {
    const PREFIX: &[u8] = b"raftsman::";
    let mut path = [0; LENGTH];
    let (prefix, rest) = path.split_at_mut(PREFIX.len());
    prefix.copy_from_slice(PREFIX);
    rest.copy_from_slice(module.as_bytes().split_at("raftsman_".len()).1);
    path
}

#[doc(hidden)]
pub const fn as_str(path: &[u8]) -> &str {
    match str::from_utf8(path) {
        Ok(path) => path,
        Err(_) => panic!("a module path is UTF-8"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn target_is_the_public_path_of_the_module() {
        let _subscriber = tracing::subscriber::set_default(tracing_subscriber::registry());
        assert_eq!(info_span!("job", run = 1).metadata().unwrap().target(), "raftsman::log::tests");
        assert_eq!(info_span!(target: "other", "job").metadata().unwrap().target(), "other");
    }
}
