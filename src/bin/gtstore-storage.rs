//! `gtstore-storage`: see [`gtstore_server::storage`].

use std::process::ExitCode;

fn main() -> ExitCode {
    gtstore_server::storage::main(&gtstore_server::args::of_process())
}
