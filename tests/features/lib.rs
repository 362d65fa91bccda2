//! Has no code and is never compiled. Cargo chooses features from the selected packages, so `cargo test -p` with one crate
//! would compile its dependencies a second time. `make test CRATE=` also selects this package, which depends on everything.
