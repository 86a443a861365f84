//! The `gtstore` command line. See `gtstore --help`.

use std::process::ExitCode;

fn main() -> ExitCode {
    gtstore_cli::main(&std::env::args_os().collect::<Vec<_>>())
}
