//! Makes the disk of a JobTracker process slow or hanging, by preloading `sync_delay.c`. It needs Linux and a
//! C compiler.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

/// A delay that outlasts every test.
pub const HANGS: Duration = Duration::from_secs(1_000_000);

/// Controls the syncs of the processes that are started with its [`environment`](SyncDelay::environment).
#[derive(Debug)]
pub struct SyncDelay {
    library: PathBuf,
    control: PathBuf,
}

impl SyncDelay {
    /// Prepares a disk without a delay. Disks with different names can share `directory`, in which the library
    /// is compiled once.
    ///
    /// # Errors
    /// If the library cannot be compiled.
    pub fn new(directory: &Path, name: &str) -> io::Result<SyncDelay> {
        let library = directory.join("sync_delay.so");
        if !library.exists() {
            compile(&library)
                .map_err(|error| io::Error::other(format!("cannot compile sync_delay.c with cc: {error}")))?;
        }
        Ok(SyncDelay { library, control: directory.join(format!("{name}.sync-delay")) })
    }

    pub fn environment(&self) -> [(&'static str, &Path); 2] {
        [("LD_PRELOAD", &self.library), ("SYNC_DELAY_FILE", &self.control)]
    }

    /// Sets the delays for the Raft log and for the state. They also apply to the syncs in progress.
    ///
    /// # Errors
    /// If the control file cannot be written.
    pub fn set(&self, log: Duration, state: Duration) -> io::Result<()> {
        let replacement = self.control.with_extension("sync-delay-new");
        fs::write(&replacement, format!("{} {}", log.as_millis(), state.as_millis()))?;
        fs::rename(replacement, &self.control)
    }

    /// Ends all delays.
    ///
    /// # Errors
    /// If the control file cannot be written.
    pub fn clear(&self) -> io::Result<()> {
        self.set(Duration::ZERO, Duration::ZERO)
    }
}

fn compile(library: &Path) -> io::Result<()> {
    let source = library.with_extension("c");
    fs::write(&source, include_str!("sync_delay.c"))?;
    let output =
        Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([library, &source]).arg("-ldl").output()?;
    if output.status.success() {
        Ok(())
    } else {
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr)))
    }
}
