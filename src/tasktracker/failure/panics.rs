//! Turns a panic of user code into an error that knows where the panic happened.
//!
//! Only a panic hook sees the location, so the first TaskTracker of a process adds one. It notes the location and then calls
//! the hook that was installed before it. If the application later installs a hook that does not do the same, panics have no
//! origin, and the cluster groups them by their messages.

use std::any::Any;
use std::cell::Cell;
use std::panic::PanicHookInfo;
use std::path::Path;
use std::sync::Once;

use raftsman_protocol::pb;

/// How the files of the precompiled standard library are named.
const STANDARD_LIBRARY: [&str; 3] = ["library/core/", "library/alloc/", "library/std/"];

thread_local! {
    static LAST_PANIC: Cell<Option<Panicked>> = const { Cell::new(None) };
}

#[derive(Debug, thiserror::Error)]
#[error("panicked: {message}")]
struct Panicked {
    message: String,
    origin: Option<pb::ErrorOrigin>,
}

/// Starts to record the locations of panics. Further calls have no effect.
pub(crate) fn record_locations() {
    static INSTALLED: Once = Once::new();
    // A panicking thread must not change the hook.
    if std::thread::panicking() {
        return;
    }
    INSTALLED.call_once(|| {
        let earlier = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let panic = Panicked { message: message(info.payload()).into(), origin: origin_of_panic(info) };
            // This fails only while the thread exits.
            let _ = LAST_PANIC.try_with(|last| last.set(Some(panic)));
            earlier(info);
        }));
    });
}

/// Converts a panic that this thread has just caught.
pub(crate) fn panicked(payload: &(dyn Any + Send)) -> anyhow::Error {
    let message = message(payload);
    // `resume_unwind` calls no hook, so the record can describe another panic.
    let recorded = LAST_PANIC.take().filter(|last| last.message == message);
    recorded.unwrap_or_else(|| Panicked { message: message.into(), origin: None }).into()
}

/// Returns the origin of an error that [`panicked`] has created.
pub(super) fn origin(error: &anyhow::Error) -> Option<pb::ErrorOrigin> {
    error.downcast_ref::<Panicked>()?.origin.clone()
}

fn message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<&str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

fn origin_of_panic(info: &PanicHookInfo<'_>) -> Option<pb::ErrorOrigin> {
    let location = info.location().filter(|location| is_in_application(location.file()))?;
    let (file, line) = (location.file().into(), location.line());
    Some(pb::ErrorOrigin { r#type: "panic".into(), file, function: String::new(), line })
}

/// Cargo gives the files of a workspace relative paths. The absolute path of a dependency differs between build hosts, and
/// would give all callers of that dependency one origin.
fn is_in_application(file: &str) -> bool {
    Path::new(file).is_relative() && !STANDARD_LIBRARY.iter().any(|directory| file.starts_with(directory))
}

#[cfg(test)]
mod tests {
    use std::panic::{catch_unwind, resume_unwind};

    use super::*;

    fn origin_of(code: fn()) -> Option<pb::ErrorOrigin> {
        record_locations();
        origin(&panicked(catch_unwind(code).unwrap_err().as_ref()))
    }

    #[test]
    fn origin_is_the_line_that_panicked() {
        let (line, found) = (line!(), origin_of(|| panic!("order {}", line!())).unwrap());
        assert_eq!((found.r#type.as_str(), found.file.as_str(), found.line), ("panic", file!(), line));
    }

    /// The hook belongs to the process, so this reads the default hook's message from another one.
    #[test]
    fn earlier_hook_still_sees_the_panic() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        let output = test.args(["--nocapture", "origin_is_the_line_that_panicked"]).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && stderr.contains(concat!("panicked at ", file!())), "{output:?}");
    }

    #[test]
    fn resumed_panic_does_not_get_the_origin_of_an_earlier_one() {
        let found = origin_of(|| {
            catch_unwind(|| panic!("handled")).unwrap_err();
            resume_unwind(Box::new("from another thread"));
        });
        assert_eq!(found, None);
    }

    #[test]
    fn dependencies_and_the_standard_library_are_not_the_application() {
        let files = ["src/main.rs", "/home/ann/.cargo/registry/src/a/lib.rs", "library/core/src/time.rs"];
        assert_eq!(files.map(is_in_application), [true, false, false]);
    }
}
