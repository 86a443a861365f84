//! The `gtstore` command line. See `gtstore --help`.

use std::process::ExitCode;

fn main() -> ExitCode {
    gtstore::cli::main(&std::env::args_os().collect::<Vec<_>>())
}
