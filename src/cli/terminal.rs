//! Input from the user: questions, lines that Ctrl-C can cancel, and the state of standard input.

use super::exit::{CommandResult, Exit, Failure};
use super::interrupt;
use super::screen::Screen;
use crate::limits::TYPED_LINE_BYTES_MAX;
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_server::console::{say, show};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat, stat};
use rustix::io::Errno;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::io::{self, IsTerminal};

/// Asks before data is destroyed, unless `yes` says that `--yes` was given. `question` ends with a question mark.
///
/// # Errors
/// The answer is not yes, or there is no terminal to ask at.
pub(crate) fn confirm(question: &str, yes: bool) -> CommandResult {
    if yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        let text = format!("{question}\nThere is no terminal to ask at: add --yes. Nothing was changed.");
        return Err(Failure::new(Exit::Usage, text));
    }
    if agrees(question)? { Ok(()) } else { Err(Failure::error("nothing was changed")) }
}

/// Asks a question at the terminal. Returns true only for the answers `y` and `yes`.
///
/// # Errors
/// Ctrl-C was pressed, or the terminal cannot be read.
pub(crate) fn agrees(question: &str) -> Result<bool, Failure> {
    show(Screen::stderr().wrap(&format!("{question} [y/N]")) + " ");
    let line = read_line().map_err(|failure| match failure.exit {
        Exit::Interrupted => Failure::new(Exit::Interrupted, "nothing was changed"),
        _ => failure,
    })?;
    let Some(line) = line else {
        say("");
        return Ok(false);
    };
    Ok([&b"y"[..], b"yes"].iter().any(|yes| line.trim_ascii().eq_ignore_ascii_case(yes)))
}

/// Asks for a secret at the terminal, which does not show what is typed.
pub(crate) fn read_hidden(prompt: &str) -> Result<Vec<u8>, Failure> {
    let failed = |error| Failure::error(format!("cannot hide what is typed: {error}"));
    let shown = tcgetattr(io::stdin()).map_err(failed)?;
    let mut hidden = shown.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    // Ctrl-C must not end the process while the echo is off.
    interrupt::catch()?;
    tcsetattr(io::stdin(), OptionalActions::Now, &hidden).map_err(failed)?;
    show(prompt);
    let line = read_line();
    tcsetattr(io::stdin(), OptionalActions::Now, &shown).map_err(failed)?;
    say("");
    line?.ok_or_else(|| Failure::error("nothing was changed"))
}

/// Reads a line from the terminal, without its line feed; `None` after Ctrl-D on an empty line.
///
/// It reads byte by byte, so that it takes nothing of what was typed ahead.
pub(crate) fn read_line() -> Result<Option<Vec<u8>>, Failure> {
    let (stdin, mut line, mut byte) = (io::stdin(), Vec::new(), [0]);
    let wait = Timespec::try_from(INTERRUPT_POLL).ok();
    while line.len() < TYPED_LINE_BYTES_MAX {
        interrupt::check()?;
        let ready = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], wait.as_ref());
        // Do not read after Ctrl-C, even if the poll reported input. Ctrl-C empties the terminal's input buffer, so the
        // read would block.
        if ready == Ok(0) || interrupt::is_raised() {
            continue;
        }
        match ready.and_then(|_| rustix::io::read(&stdin, &mut byte)) {
            Ok(0) => return Ok((!line.is_empty()).then_some(line)),
            Ok(_) if byte == *b"\n" => return Ok(Some(line)),
            Ok(_) => line.extend(byte),
            Err(Errno::INTR | Errno::AGAIN) => {}
            Err(error) => {
                return Err(Failure::error(format!("cannot read the terminal: {error}")));
            }
        }
    }
    Err(Failure::error(format!("the line is longer than {TYPED_LINE_BYTES_MAX} bytes")))
}

/// Refuses a closed standard input, which would read as an empty one.
///
/// Rust's runtime replaces a closed descriptor with `/dev/null`, opened for reading and writing as daemons do it. The
/// redirection `</dev/null` opens it for reading only, and is let through.
pub(crate) fn check_stdin() -> CommandResult {
    let (Ok(input), Ok(null)) = (fstat(io::stdin()), stat("/dev/null")) else { return Ok(()) };
    let is_null = FileType::from_raw_mode(input.st_mode).is_char_device() && input.st_rdev == null.st_rdev;
    if is_null && fcntl_getfl(io::stdin()).is_ok_and(|flags| flags.contains(OFlags::RDWR)) {
        return Err(Failure::error("standard input is closed: pipe the data in, or name a file"));
    }
    Ok(())
}
