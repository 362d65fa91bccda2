//! Generates the checked-in Rust code and descriptors from the protos, without protoc.
//!
//! `make proto` and `make fix` run it to write the files. `make lint` runs it with `--check`, which writes
//! nothing and fails if a file is stale.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context as _, Result, anyhow, bail, ensure};

/// The output directory, relative to the repository root.
const OUTPUT_DIR: &str = "src/protocol/generated";
const PUBLIC_PACKAGE: &str = "raftsman.v1";
const PEER_PACKAGE: &str = "raftsman.internal.v1";
/// The SDK needs only clients, so servers are compiled only for tests and with the `node` feature.
const SERVER_ATTRIBUTE: &str = r#"#[cfg(any(test, feature = "node"))]"#;
/// Code generators for other languages need these options in every public proto file.
const REQUIRED_OPTIONS: [&str; 3] = [
    r#"go_package = "github.com/raftsman/raftsman/proto/raftsman/v1;raftsmanv1""#,
    "java_multiple_files = true",
    r#"java_package = "io.github.raftsman.v1""#,
];

fn main() -> Result<()> {
    let check = match env::args().skip(1).collect::<Vec<_>>().as_slice() {
        [] => false,
        [flag] if flag == "--check" => true,
        _ => bail!("usage: proto-generator [--check]"),
    };
    check_required_options()?;

    let mut stale = Vec::new();
    for (name, content) in generate_files()? {
        let path = repository_root().join(OUTPUT_DIR).join(&name);
        // Rewriting an unchanged file would make cargo recompile the library.
        if fs::read(&path).is_ok_and(|current| current == content) {
            continue;
        }
        if check {
            stale.push(name);
        } else {
            fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
            println!("wrote {OUTPUT_DIR}/{name}");
        }
    }
    ensure!(stale.is_empty(), "stale files in {OUTPUT_DIR}: {}; run `make proto`", stale.join(", "));
    Ok(())
}

fn check_required_options() -> Result<()> {
    for proto in proto_files(PUBLIC_PACKAGE)? {
        let text = fs::read_to_string(&proto).with_context(|| format!("cannot read {}", proto.display()))?;
        for option in REQUIRED_OPTIONS {
            let line = format!("option {option};");
            ensure!(text.lines().any(|found| found == line), "{} lacks the line `{line}`", proto.display());
        }
    }
    Ok(())
}

/// Returns the name and content of each generated file.
fn generate_files() -> Result<Vec<(String, Vec<u8>)>> {
    let mut files = Vec::new();
    for (name, has_comments) in [("descriptors.bin", true), ("descriptors-without-comments.bin", false)] {
        files.push((name.to_owned(), compile(PUBLIC_PACKAGE, has_comments)?.encode_file_descriptor_set()));
    }
    for package in [PUBLIC_PACKAGE, PEER_PACKAGE] {
        files.push((format!("{package}.rs"), generate_rust(package)?.into_bytes()));
    }
    Ok(files)
}

/// Generates one package. Other packages refer to the public types instead of generating them again.
fn generate_rust(package: &str) -> Result<String> {
    let scratch = tempfile::tempdir().context("cannot create a temporary directory")?;
    let mut builder = tonic_prost_build::configure();
    if package == PUBLIC_PACKAGE {
        builder = builder.server_mod_attribute(".", SERVER_ATTRIBUTE);
    } else {
        builder = builder.extern_path(format!(".{PUBLIC_PACKAGE}"), "::raftsman_protocol::pb");
    }
    builder
        .bytes(".")
        .btree_map(".")
        .emit_rerun_if_changed(false)
        .out_dir(scratch.path())
        .compile_fds(compile(package, true)?.file_descriptor_set())
        .with_context(|| format!("cannot generate Rust for {package}"))?;
    let code = fs::read_to_string(scratch.path().join(format!("{package}.rs")))
        .with_context(|| format!("no Rust was generated for {package}"))?;
    // The peer protocol is compiled in the crate `raftsman-raft`.
    let unary = if package == PUBLIC_PACKAGE { "crate::unary" } else { "raftsman_protocol::unary" };
    Ok(use_native_async_traits(&erase_unary_types(&code, unary)))
}

/// Replaces `#[async_trait]` in the server traits by methods that return `impl Future`.
///
/// That macro adds lifetime bounds to each method, which keep the compiler from reusing its proofs that types are
/// `Send`. Repeating them for every handler takes most of the time to compile `raftsman-api`.
fn use_native_async_traits(code: &str) -> String {
    let code = code.replace("    #[async_trait]\n", "");
    // The methods of clients are `pub async fn`.
    let mut methods = code.split("\n        async fn ");
    let mut out = methods.next().unwrap_or_default().to_owned();
    for method in methods {
        let (signature, rest) = method.split_once(';').expect("a trait method has no body");
        let (head, output) = signature.split_once(" -> ").expect("a method has a return type");
        out += &format!("\n        fn {head} -> impl Future<Output = {output}> + std::marker::Send;{rest}");
    }
    out
}

/// Rewrites the generated code so that unary calls go through the type-erased module at the path `unary`.
fn erase_unary_types(code: &str, unary: &str) -> String {
    const CLIENT_CALL: &str = "self.inner.unary(req, path, codec)";
    const METHOD: &str = "let method = ";
    // Each codec declaration is followed by exactly one call.
    let mut calls = code.split("let codec = tonic_prost::ProstCodec::default();");
    let mut out = calls.next().unwrap_or_default().to_owned();
    for call in calls {
        if call.contains(CLIENT_CALL) {
            out.truncate(out.trim_end().len());
            out += &call.replacen(CLIENT_CALL, &format!("{unary}::ask(&mut self.inner, req, path)"), 1);
        } else if call.contains("grpc.unary(method, req)") {
            let method =
                out.split_off(out.rfind(METHOD).expect("a unary handler declares its method") + METHOD.len());
            let (method, space) = method.split_once(';').expect("the declaration ends with a semicolon");
            out += &format!("{unary}::Method::new({method});{space}let codec = {unary}::Untyped;{call}");
        } else {
            out += &format!("let codec = tonic_prost::ProstCodec::default();{call}");
        }
    }
    out
}

fn compile(package: &str, has_comments: bool) -> Result<protox::Compiler> {
    let mut compiler = protox::Compiler::new([repository_root().join("proto")])?;
    compiler.include_source_info(has_comments).include_imports(true);
    // Only the error's `Debug` form includes the file and line.
    compiler
        .open_files(proto_files(package)?)
        .map_err(|error| anyhow!("cannot compile {package}: {error:?}"))?;
    Ok(compiler)
}

/// Returns the sorted paths of one package's proto files.
fn proto_files(package: &str) -> Result<Vec<PathBuf>> {
    let directory = repository_root().join("proto").join(package.replace('.', "/"));
    let mut protos = Vec::new();
    for entry in fs::read_dir(&directory).with_context(|| format!("cannot list {}", directory.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "proto") {
            protos.push(path);
        }
    }
    protos.sort();
    Ok(protos)
}

fn repository_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the crate is in proto/generator")
}
