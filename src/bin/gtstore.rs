//! The `gtstore` command line. See `gtstore --help`.

use gtstore::shell::console::say;
use std::ffi::OsString;
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Result<Vec<String>, OsString> = std::env::args_os().map(OsString::into_string).collect();
    match args {
        Ok(args) => gtstore::cli::main(&args),
        // Lossy conversion could map two different keys to one.
        Err(arg) => {
            say(format_args!(
                "gtstore: the argument {arg:?} is not UTF-8 text; \
                 name such a key as in --escaped 'a\\xff', and give such a value with --file"
            ));
            ExitCode::from(2)
        }
    }
}
