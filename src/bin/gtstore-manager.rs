//! `gtstore-manager`: see [`gtstore_server::manager`].

use std::process::ExitCode;

fn main() -> ExitCode {
    gtstore_server::manager::main(&gtstore_server::args::of_process())
}
