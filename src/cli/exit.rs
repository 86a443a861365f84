//! Exit codes, and the failures that map to them.

use super::screen::{Screen, Style};
use gtstore_client::{Error, ErrorKind};
use gtstore_protocol::text::{printable, quoted};
use gtstore_protocol::wire::client::{Fault, Objection, Rejection};
use gtstore_server::console::{say, show};
use std::fmt;
use std::io;
use std::process::ExitCode;

/// How a command fails. The numbers are part of the command line's contract.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Exit {
    /// 1: any other error.
    Error,
    /// 2: the command, an option or an argument is wrong.
    Usage,
    /// 3: no such key.
    NotFound,
    /// 4: too few nodes could be reached or answered in time, and nothing was applied.
    Unavailable,
    /// 5: a write may or may not have been applied.
    Unknown,
    /// 6: not applied, because it conflicts with the current state.
    Conflict,
    /// 7: `health` found a problem.
    NotWell,
    /// 8: a backup or a restore is partial, and the message names what it lacks.
    Partial,
    /// 130: Ctrl-C ended it.
    Interrupted,
    /// 141: the reader closed our output. Shells report this code for programs that die of SIGPIPE.
    NoReader,
    /// The code given to `exit CODE` in the shell, or the exit code of the command that `lock` has run.
    Asked(u8),
}

impl Exit {
    fn code(self) -> u8 {
        match self {
            Exit::Error => 1,
            Exit::Usage => 2,
            Exit::NotFound => 3,
            Exit::Unavailable => 4,
            Exit::Unknown => 5,
            Exit::Conflict => 6,
            Exit::NotWell => 7,
            Exit::Partial => 8,
            Exit::Interrupted => 130,
            Exit::NoReader => 141,
            Exit::Asked(code) => code,
        }
    }
}

/// A command that did not succeed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    /// The message for standard error; empty if the failure has been reported already.
    pub(crate) text: String,
    /// The client library's error, if the failure came from a call.
    pub(crate) cause: Option<Box<Error>>,
}

pub(crate) type CommandResult = Result<(), Failure>;

impl Failure {
    pub(crate) fn new(exit: Exit, text: impl Into<String>) -> Self {
        Self { exit, text: text.into(), cause: None }
    }

    /// A failure that has no exit code of its own.
    pub(crate) fn error(text: impl Into<String>) -> Self {
        Self::new(Exit::Error, text)
    }

    /// A command line that cannot be understood.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        Self::new(Exit::Usage, format!("{}\nTry 'gtstore help'.", text.into()))
    }

    /// A usage error that points to the command's own help.
    pub(crate) fn usage_of(command: &str, text: &str) -> Self {
        Self::new(Exit::Usage, format!("{text}\nTry 'gtstore help {command}'."))
    }

    /// Returns this failure with its hint changed from `gtstore help` to the prompt's own `help`.
    pub(crate) fn at_prompt(&self) -> Self {
        Self { text: self.text.replace("\nTry 'gtstore help", "\nTry 'help"), ..self.clone() }
    }

    /// Returns this failure with a line appended to its message.
    pub(crate) fn followed_by(self, line: &str) -> Self {
        Self { text: format!("{self}\n{line}"), ..self }
    }

    /// A failed call, prefixed with the operation.
    pub(crate) fn of(what: &str, error: &Error) -> Self {
        Self { text: format!("{what}: {error}"), ..error.clone().into() }
    }

    /// A failed call, prefixed with the command and its key.
    pub(crate) fn of_key(command: &str, key: &[u8], error: &Error) -> Self {
        Self::of(&format!("{command} {}", quoted(key)), error)
    }
}

/// The exit code of a failed call.
pub(crate) fn exit_of(error: &Error) -> Exit {
    match error.kind {
        ErrorKind::Unknown => Exit::Unknown,
        ErrorKind::Conflict => Exit::Conflict,
        ErrorKind::Usage => Exit::Usage,
        ErrorKind::Timeout => Exit::Unavailable,
        ErrorKind::Refused if Objection::of(error) == Some(Objection::NotYet) => Exit::Unavailable,
        ErrorKind::Refused => Exit::Error,
        ErrorKind::Failed => match error.reason.map(Rejection::from) {
            Some(why) if matches!(why.fault(), Fault::Cluster | Fault::Clock) || why.may_pass() => {
                Exit::Unavailable
            }
            Some(_) => Exit::Error,
            // No server could be reached.
            None => Exit::Unavailable,
        },
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit.code())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { exit: exit_of(&error), text: error.to_string(), cause: Some(Box::new(error)) }
    }
}

impl From<io::Error> for Failure {
    /// A broken pipe ends the command without a message.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(Exit::NoReader, "");
        }
        Self::error(error.to_string())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Prints a failure on standard error.
pub(crate) fn tell(failure: &Failure) {
    let screen = Screen::stderr();
    if failure.exit == Exit::Interrupted && screen.columns.is_some() {
        // The terminal has echoed ^C, perhaps behind a progress bar.
        show(if screen.redraws { "\r\x1b[K" } else { "\n" });
    }
    if !failure.text.is_empty() {
        warn(failure);
    }
}

/// Prints a problem on standard error, behind the program's name and fitted to the terminal.
pub(crate) fn warn(problem: impl fmt::Display) {
    // Escape control characters, because the message may quote a file or a server.
    let (screen, problem) = (Screen::stderr(), printable(problem.to_string().as_bytes()));
    say(screen.wrap(&format!("{} {problem}", screen.paint(Style::Bad, "gtstore:"))));
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_client::Reason;
    use gtstore_protocol::types::NodeId;

    #[test]
    fn each_outcome_has_its_own_code() {
        let failed = |kind, reason| {
            let mut error = Error::new(kind, "");
            error.reason = reason;
            exit_of(&error).code()
        };
        assert_eq!(failed(ErrorKind::Failed, Some(Reason::NoQuorum)), 4);
        assert_eq!(failed(ErrorKind::Failed, Some(Reason::NotServing { members: 1, needed: 3 })), 4);
        assert_eq!(failed(ErrorKind::Failed, Some(Reason::DiskFull { node: NodeId(2) })), 4);
        assert_eq!(failed(ErrorKind::Timeout, None), 4);
        assert_eq!(failed(ErrorKind::Failed, Some(Reason::WRONG_CLOCK)), 4);
        assert_eq!(failed(ErrorKind::Unknown, Some(Reason::Unconfirmed)), 5);
        assert_eq!(failed(ErrorKind::Conflict, Some(Reason::TooManySiblings { max: 64 })), 6);
        assert_eq!(failed(ErrorKind::Usage, Some(Reason::EmptyKey)), 2);
        assert_eq!(failed(ErrorKind::Failed, None), 4);
        assert_eq!(failed(ErrorKind::Refused, None), 1);
        assert_eq!(exit_of(&Error::new(ErrorKind::Refused, "nothing was changed: try again")).code(), 4);
    }
}
