//! Compiles the Lua interpreter in `vendor/`, for which mlua has the bindings.

#![allow(clippy::disallowed_methods, reason = "a build script is no part of the pure crate")]

use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=vendor");
    let mut sources = Vec::new();
    for entry in fs::read_dir("vendor")? {
        sources.extend(Some(entry?.path()).filter(|path| path.extension().is_some_and(|it| it == "c")));
    }
    // The order of a directory's entries differs between machines. Sorting keeps the build reproducible.
    sources.sort();

    let mut build = cc::Build::new();
    build.files(sources).define("LUA_USE_POSIX", None).warnings(false);
    if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        build.define("LUA_USE_APICHECK", None);
    }
    // Link the whole archive: the linker reads this crate before mlua, so it cannot know yet which functions mlua
    // calls.
    build.link_lib_modifier("+whole-archive").compile("lua");
    Ok(())
}
