//! Runs the script of `make planted` on a tiny repository, whose only test fails while the source contains `bug`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::read;

const SCRIPT: &str = "scripts/test/planted-patches.sh";
const SOURCE: &str = "first\nfn check()\nmiddle\nfirst\nfn check()\n";

/// The context matches twice, so the patch still applies after it has been applied.
fn patch_inserting(line: &str) -> String {
    format!(
        "Suite: unit\nCommand: cargo test -- check\nExpect: violation\n\ndiff --git a/src/lib.rs b/src/lib.rs\n\
         --- a/src/lib.rs\n+++ b/src/lib.rs\n@@ -4,2 +4,3 @@\n first\n+{line}\n fn check()\n"
    )
}

#[test]
fn a_planted_bug_does_not_fail_the_test_of_the_next_one() {
    let dir = tempfile::tempdir().unwrap();
    for (path, text) in [
        (SCRIPT, read(SCRIPT).as_str()),
        ("src/lib.rs", SOURCE),
        ("docs/internals/planted-bugs.md", "`detected` `undetected`"),
        ("jepsen-style-tests/planted/detected.patch", &patch_inserting("bug")),
        ("jepsen-style-tests/planted/undetected.patch", &patch_inserting("harmless")),
        (
            "bin/cargo",
            "#!/bin/sh\ncase $* in *--no-run) exit;; esac\necho violation\n! grep bug src/lib.rs\n",
        ),
    ] {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
    }
    let commit =
        "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test";
    let output = Command::new("sh")
        .args(["-c", &format!("{commit} && PATH=$PWD/bin:$PATH {SCRIPT}")])
        .current_dir(&dir)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .output()
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "planted-patches: these bugs were not detected: undetected\n"
    );
    assert_eq!(fs::read_to_string(dir.path().join("src/lib.rs")).unwrap(), SOURCE);
}
