//! Lists the web console's files, for `gateway/ui.rs` to embed, and passes on the optimisation level.

#![allow(clippy::disallowed_methods, reason = "a build script is no part of the pure crate")]

use std::path::Path;
use std::{env, fs, io};

const ROOT: &str = "gateway/ui/";

fn main() -> io::Result<()> {
    // Cargo watches everything below a directory, so it also notices a new file.
    println!("cargo::rerun-if-changed={ROOT}");
    // Cargo gives the level only to build scripts. `IS_OPTIMISED` in `lib.rs` reads it.
    let level = env::var("OPT_LEVEL").map_err(io::Error::other)?;
    println!("cargo::rustc-env=GTSTORE_OPT_LEVEL={level}");
    let mut rows = Vec::new();
    list("", &mut rows)?;
    // The order of a directory's entries differs between machines. Sorting keeps the build reproducible.
    rows.sort();
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(Path::new(&out).join("ui_files.rs"), format!("&[\n{}]\n", rows.concat()))
}

/// Adds a row for each served file below `directory`, which is empty or ends with a slash.
fn list(directory: &str, rows: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(format!("{ROOT}{directory}"))? {
        let entry = entry?;
        let file = entry.file_name().to_string_lossy().into_owned();
        if file.starts_with('.') {
            continue;
        }
        let name = format!("{directory}{file}");
        if entry.path().is_dir() {
            list(&format!("{name}/"), rows)?;
        } else if let Some(media_type) = media_type(&file) {
            let path = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/{ROOT}\", {name:?})");
            rows.push(format!(
                "File {{ name: {name:?}, media_type: {media_type:?}, bytes: include_bytes!({path}) }},\n"
            ));
        }
    }
    Ok(())
}

/// Returns `None` for a file that is not served, such as type declarations or an editor's backup.
fn media_type(file: &str) -> Option<&'static str> {
    match file.rsplit_once('.') {
        Some((_, "html")) => Some("text/html; charset=utf-8"),
        Some((_, "css")) => Some("text/css; charset=utf-8"),
        Some((_, "js")) => Some("text/javascript; charset=utf-8"),
        Some((_, "svg")) => Some("image/svg+xml"),
        None if file.starts_with("LICENSE") => Some("text/plain; charset=utf-8"),
        _ => None,
    }
}
