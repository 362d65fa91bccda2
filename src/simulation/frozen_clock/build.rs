//! Links `frozen_clock.c` into the binary of the cluster simulation. The linker is the C compiler, so it accepts a source file.

const SOURCE: &str = "frozen_clock/frozen_clock.c";

fn main() {
    // The linker runs in another directory. A copy keeps the path valid if checkouts share a target directory.
    let copy = format!("{}/frozen_clock.c", std::env::var("OUT_DIR").expect("cargo sets OUT_DIR"));
    std::fs::copy(SOURCE, &copy).expect("the source file can be copied");
    println!("cargo::rerun-if-changed={SOURCE}");
    println!("cargo::rustc-link-arg-bins={copy}");
}
