//! Generates Rust from the protos without protoc, and fails when the checked-in code is stale.
//!
//! `UPDATE_EXPECT=1 cargo test --lib wire::generate` regenerates the code. The generated servers are compiled
//! only for tests and with the `node` feature.

use std::path::{Path, PathBuf};
use std::{env, fs};

const SERVERS_ARE_FOR: &str = r#"#[cfg(any(test, feature = "node"))]"#;
const PUBLIC: &str = "raftsman.v1";

fn here(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Returns the sorted paths of one package's proto files, or none if the package does not exist.
fn protos(package: &str) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(here("proto").join(package)) else { return Vec::new() };
    let files = entries.map(|entry| entry.expect("the directory can be read").path());
    let mut protos: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|ext| ext == "proto")).collect();
    protos.sort();
    protos
}

/// Generates one package. Other packages refer to the public types in `wire::pb` instead of generating them
/// again.
fn generate(package: &str, protos: &[PathBuf], into: &Path) {
    let mut builder = tonic_prost_build::configure();
    if package != PUBLIC {
        builder = builder.extern_path(format!(".{PUBLIC}"), "crate::wire::pb");
    }
    builder
        .bytes(".")
        .btree_map(".")
        .server_mod_attribute(".", SERVERS_ARE_FOR)
        .emit_rerun_if_changed(false)
        .out_dir(into)
        .compile_fds(compiler(protos).file_descriptor_set())
        .expect("valid protos generate valid Rust");
    let file = into.join(format!("{package}.rs"));
    let made = fs::read_to_string(&file).expect("the package was generated");
    fs::write(&file, without_types(&made)).expect("the generated file is writable");
}

/// Rewrites the generated code so that unary calls go through the type-erased `wire::unary`.
fn without_types(made: &str) -> String {
    const ASK: &str = "self.inner.unary(req, path, codec)";
    const METHOD: &str = "let method = ";
    // Each codec declaration is followed by exactly one call.
    let mut calls = made.split("let codec = tonic_prost::ProstCodec::default();");
    let mut out = calls.next().unwrap_or_default().to_owned();
    for call in calls {
        if call.contains(ASK) {
            out.truncate(out.trim_end().len());
            out += &call.replacen(ASK, "crate::wire::unary::ask(&mut self.inner, req, path)", 1);
        } else if call.contains("grpc.unary(method, req)") {
            let method = out.split_off(out.rfind(METHOD).expect("a unary handler declares its method") + METHOD.len());
            let (method, space) = method.split_once(';').expect("the declaration ends with a semicolon");
            out += &format!(
                "crate::wire::unary::Method::new({method});{space}let codec = crate::wire::unary::Untyped;{call}"
            );
        } else {
            out += &format!("let codec = tonic_prost::ProstCodec::default();{call}");
        }
    }
    out
}

fn compiler(protos: &[PathBuf]) -> protox::Compiler {
    let mut compiler = protox::Compiler::new([here("proto")]).expect("proto/ exists");
    compiler.include_source_info(true).include_imports(true);
    if let Err(error) = compiler.open_files(protos) {
        panic!("the protos do not compile:\n{error:?}");
    }
    compiler
}

fn check(package_dir: &str, package: &str) {
    let protos = protos(package_dir);
    if protos.is_empty() {
        return;
    }
    let made = tempfile::tempdir().expect("a temporary directory");
    generate(package, &protos, made.path());
    let file = format!("{package}.rs");
    let made = fs::read(made.path().join(&file)).expect("the package was generated");
    assert_fresh(&file, &made);
}

fn assert_fresh(file: &str, made: &[u8]) {
    let checked_in = here("src/wire/generated").join(file);
    if env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&checked_in, made).expect("the checkout is writable");
    }
    let checked_in = fs::read(&checked_in).unwrap_or_default();
    assert!(checked_in == made, "{file} is stale: run UPDATE_EXPECT=1 cargo test --lib wire::generate");
}

/// Code generators for other languages need these options in every file.
#[test]
fn every_proto_says_where_its_go_and_java_belong() {
    for proto in protos("raftsman/v1") {
        let text = fs::read_to_string(&proto).expect("a proto is UTF-8");
        for option in [
            r#"go_package = "github.com/raftsman/raftsman/proto/raftsman/v1;raftsmanv1""#,
            "java_multiple_files = true",
            r#"java_package = "io.github.raftsman.v1""#,
        ] {
            assert!(text.contains(&format!("\noption {option};\n")), "{option} in {}", proto.display());
        }
    }
}

#[test]
fn the_generated_public_protocol_is_fresh() {
    check("raftsman/v1", PUBLIC);
}

#[test]
fn the_generated_peer_protocol_is_fresh() {
    check("raftsman/internal/v1", "raftsman.internal.v1");
}

/// The descriptors include the comments of the protos. `wire::json` reads them at run time.
#[test]
fn the_generated_descriptors_are_fresh() {
    let made = compiler(&protos("raftsman/v1")).encode_file_descriptor_set();
    assert_fresh("descriptors.bin", &made);
}
