//! Lets Ctrl-C end the running command instead of the whole process.
//!
//! After [`catch`], SIGINT only raises a flag. Every wait of a command looks at it: those of a store from
//! [`open_store`], [`sleep`], and the reads in `terminal`. The prompt clears the flag before each command.

use super::credentials;
use super::exit::{CommandResult, Exit, Failure};
use gtstore_client::{Credentials, Store, StoreOptions};
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_server::process::{heeded, take_over};
use signal_hook::consts::SIGINT;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant};

static RAISED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
/// Whether Ctrl-C is caught, once that is decided.
static CAUGHT: OnceLock<bool> = OnceLock::new();

/// From now on, Ctrl-C raises the flag, unless [`never_catch`] was called. Idempotent.
pub(crate) fn catch() -> CommandResult {
    if CAUGHT.set(true).is_ok() { catch_also(SIGINT) } else { Ok(()) }
}

/// Makes Ctrl-C end the whole process, even if a command calls `catch` later. This is for a shell that runs a script,
/// which must not continue with its next line after Ctrl-C.
pub(crate) fn never_catch() {
    let _ = CAUGHT.set(false);
}

/// Treats another signal as Ctrl-C, unless it was inherited as ignored. Where Ctrl-C ends the process,
/// so does that signal.
pub(crate) fn catch_also(signal: i32) -> CommandResult {
    for signal in heeded(&[signal]).into_iter().filter(|_| is_caught()) {
        signal_hook::flag::register(signal, Arc::clone(&RAISED))?;
        take_over(&[signal]);
    }
    Ok(())
}

/// Whether Ctrl-C raises the flag.
pub(crate) fn is_caught() -> bool {
    CAUGHT.get() == Some(&true)
}

/// Whether Ctrl-C was pressed since the last [`clear`].
pub(crate) fn is_raised() -> bool {
    RAISED.load(Ordering::SeqCst)
}

/// Lowers the flag. Returns whether it was raised.
pub(crate) fn clear() -> bool {
    RAISED.swap(false, Ordering::SeqCst)
}

/// Fails if the flag is raised.
pub(crate) fn check() -> CommandResult {
    if is_raised() { Err(Failure::new(Exit::Interrupted, "interrupted")) } else { Ok(()) }
}

/// Ends the process by SIGINT. A calling shell then stops its loop, which it does not for exit code 130. Returns in the
/// first process of a container, which cannot die of its own signal.
pub(crate) fn end_process() {
    if !rustix::process::getpid().is_init() {
        let _ = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
}

/// Opens a store whose waits fail while the flag is raised. After an interruption the store must be dropped, or it
/// would send the calls of the interrupted command along with the next ones.
pub(crate) fn open_store(options: StoreOptions) -> Result<Store, Failure> {
    open_store_with(options, credentials::current())
}

/// Like [`open_store`], with explicit credentials, as for another cluster.
pub(crate) fn open_store_with(options: StoreOptions, credentials: Credentials) -> Result<Store, Failure> {
    let mut store = Store::open_with(options, credentials)?;
    store.interrupt_on(Arc::clone(&RAISED));
    Ok(store)
}

/// Sleeps, unless Ctrl-C comes first.
pub(crate) fn sleep(time: Duration) -> CommandResult {
    let start = Instant::now();
    loop {
        check()?;
        let Some(left) = time.checked_sub(start.elapsed()) else { return Ok(()) };
        std::thread::sleep(left.min(INTERRUPT_POLL));
    }
}

/// Runs work that may block forever, such as reading a named pipe, on its own thread. Ctrl-C abandons the thread.
pub(crate) fn abandoning<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Failure> {
    let (sender, done) = channel();
    std::thread::Builder::new().spawn(move || drop(sender.send(work())))?;
    loop {
        match done.recv_timeout(INTERRUPT_POLL) {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Timeout) => check()?,
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::error("a thread has failed"));
            }
        }
    }
}

/// A writer that drops what is written while the flag is raised. A command that tolerates silent nodes would otherwise
/// report its interrupted requests as their fault.
pub(crate) struct Muted<'a>(pub(crate) &'a mut dyn Write);

impl Write for Muted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if is_raised() { Ok(bytes.len()) } else { self.0.write(bytes) }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_of_a_script_catches_no_signal() {
        // SIGURG stands in for SIGTERM, which would end the test.
        let signal = signal_hook::consts::SIGURG;
        never_catch();
        catch().and_then(|()| catch_also(signal)).unwrap();
        signal_hook::low_level::raise(signal).unwrap();
        assert!(!clear());
    }
}
