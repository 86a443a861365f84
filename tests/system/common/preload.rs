//! Faults from below a process: small libraries that are loaded into a server in front of the C library.
//!
//! Each is a C file in the folder of this name, and says there what it does. What it is to do now stands in a file,
//! so that a test can change it while the server runs.

use super::process::Server;
use super::tell_left_out;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// A compiled library, and the file with its order.
pub struct Preload {
    dir: TempDir,
}

impl Preload {
    /// Compiles `NAME.c`. None, with a line that says so, where there is no C compiler.
    pub fn new(name: &str) -> Option<Self> {
        let preload = Self { dir: tempfile::tempdir().unwrap() };
        let source =
            PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/system/common/preload/{name}.c"));
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-pthread", "-o"]).arg(preload.library()).arg(source);
        match compiler.output() {
            Ok(done) => assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr)),
            Err(error) => {
                tell_left_out(&format!("no C compiler for {name}.c: `cc`: {error}"));
                return None;
            }
        }
        preload.order("");
        Some(preload)
    }

    fn library(&self) -> PathBuf {
        self.dir.path().join("library.so")
    }

    fn order_file(&self) -> PathBuf {
        self.dir.path().join("order")
    }

    /// Says what the library is to do from now on. No process sees half of it.
    pub fn order(&self, text: &str) {
        let draft = self.dir.path().join("draft");
        fs::write(&draft, text).unwrap();
        fs::rename(draft, self.order_file()).unwrap();
    }

    /// The words to put before a command that is to run with the library.
    pub fn words(&self) -> [String; 3] {
        let preload = format!("LD_PRELOAD={}", self.library().display());
        ["env".to_owned(), preload, format!("PRELOAD_ORDER={}", self.order_file().display())]
    }

    /// Has a server run with it from its next start on.
    pub fn load_into(&self, server: &mut Server) {
        server.under(&self.words().each_ref().map(String::as_str));
    }
}
