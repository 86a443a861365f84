//! What the binaries' command lines have in common: `--help`, `--version`, usage errors, and
//! values such as addresses and sizes.

pub use gtstore_protocol::text::size;

use super::console::say;
use getopts::{Matches, Options};
pub use gtstore_net::sockets::{MANAGER_PORT, check_addr, with_default_port};
use gtstore_protocol::text::scaled;
use std::fmt::Display;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;

/// Exit code of a command line that cannot be understood.
pub const EXIT_USAGE: u8 = 2;

/// A program's command line.
#[derive(Debug)]
pub struct Program {
    /// The program's name, as it appears in messages.
    pub name: &'static str,
    /// A short description for `--help`.
    pub summary: &'static str,
    /// Runnable example command lines, each with its description.
    pub examples: &'static [(&'static str, &'static str)],
    /// The program's options. `--help` and `--version` are added to them.
    pub options: Options,
}

impl Program {
    /// Parses the arguments after the program's name. Positional arguments are rejected.
    ///
    /// # Errors
    /// The code to exit with, after help, the version or a usage error has been printed.
    pub fn parse(&mut self, args: &[String]) -> Result<Matches, ExitCode> {
        self.parse_also(args, &[])
    }

    /// Like [`parse`](Self::parse), with extra options (name, hint) that `--help` omits. These are rarely needed and
    /// documented only in `docs/reference/settings.md`.
    ///
    /// # Errors
    /// As for [`parse`](Self::parse).
    pub fn parse_also(&mut self, args: &[String], hidden: &[(&str, &str)]) -> Result<Matches, ExitCode> {
        self.options.optflag("h", "help", "print this help");
        self.options.optflag("V", "version", "print the version");
        let help = self.help();
        for (name, hint) in hidden {
            self.options.optopt("", name, "", hint);
        }
        let matches = self.options.parse(args).map_err(|error| self.usage_error(&error))?;
        if matches.opt_present("help") {
            // A closed pipe is not an error.
            let _ = write!(io::stdout(), "{help}");
            return Err(ExitCode::SUCCESS);
        }
        if matches.opt_present("version") {
            let _ = writeln!(io::stdout(), "{} {}", self.name, env!("CARGO_PKG_VERSION"));
            return Err(ExitCode::SUCCESS);
        }
        if let Some(stray) = matches.free.first() {
            return Err(self.usage_error(&format_args!("unexpected argument '{stray}'")));
        }
        Ok(matches)
    }

    /// Prints a usage error and returns its exit code.
    pub fn usage_error(&self, what: &dyn Display) -> ExitCode {
        say(format_args!("{name}: {what}\nTry '{name} --help'.", name = self.name));
        ExitCode::from(EXIT_USAGE)
    }

    /// The text of `--help`.
    #[must_use]
    pub fn help(&self) -> String {
        let head = format!("{} - {}\n\nUsage: {} [OPTIONS]", self.name, self.summary, self.name);
        let mut text = self.options.usage(&head);
        text.push_str("\nExamples:\n");
        for (line, what) in self.examples {
            text.push_str(&format!("    {line}\n        {what}\n"));
        }
        text
    }
}

/// The arguments after the program's name. Invalid UTF-8 becomes U+FFFD, so that a bad command line causes at worst a
/// usage error, never a panic.
#[must_use]
pub fn of_process() -> Vec<String> {
    std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect()
}

/// The value of an option, or its default; the error names the option.
///
/// # Errors
/// The value does not parse as `T`.
pub fn value<T: FromStr>(matches: &Matches, option: &str, default: T) -> Result<T, String> {
    Ok(given(matches, option)?.unwrap_or(default))
}

/// The value of an option, if it was given; the error names the option.
///
/// # Errors
/// The value does not parse as `T`.
pub fn given<T: FromStr>(matches: &Matches, option: &str) -> Result<Option<T>, String> {
    let text = matches.opt_str(option);
    text.map(|text| text.parse().map_err(|_| format!("--{option} cannot be '{text}'"))).transpose()
}

/// Splits the addresses of a cluster, `HOST[:PORT][,...]`, and checks their syntax. A host without a port gets
/// [`MANAGER_PORT`]. Nothing is resolved.
///
/// # Errors
/// Names the first malformed address.
pub fn addr_list(text: &str) -> Result<Vec<String>, String> {
    text.split(',').map(|addr| with_default_port(addr.trim(), MANAGER_PORT)).collect()
}

/// Resolves a path that no shell has expanded. A relative path starts at `base`, and a leading `~` is the home
/// directory.
///
/// # Errors
/// The path begins with `~`, and the home directory is not known.
pub(crate) fn resolve_path(base: &Path, path: &Path) -> Result<PathBuf, String> {
    let literal = base.join(path);
    // Release 0.2.0 did not expand `~`, and used a directory that is literally named `~`. If that path exists, keep
    // using it, so that an upgraded server still finds its data.
    let Some(rest) = path.strip_prefix("~").ok().filter(|_| is_absent(&literal)) else { return Ok(literal) };
    let home = std::env::home_dir().filter(|home| home.is_absolute());
    home.map(|home| home.join(rest)).ok_or_else(|| {
        format!("{} begins with ~, but the home directory is not known; write the whole path", path.display())
    })
}

/// Whether it is certain that nothing is at `path`. A directory that cannot be searched may hide data, and so may a
/// dangling link anywhere in the path, such as one to a disk that is not mounted.
fn is_absent(path: &Path) -> bool {
    // With a trailing slash, a link would be followed.
    let path = path.components().as_path();
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        && path.parent().is_none_or(|parent| parent.exists() || is_absent(parent))
}

/// Parses a duration into milliseconds: `1500ms`, `10s`, `5m`, `1.5h`, `1h30m`, `2 h 5 min`, `1d` or `2w`.
///
/// # Errors
/// The text is not a duration, or is zero.
pub fn span_ms(text: &str) -> Result<u64, String> {
    span_or_zero_ms(text)
        .filter(|&ms| ms > 0)
        .ok_or_else(|| format!("'{text}' is not a span of time: use 1500ms, 10s, 5m, 2h or 1d"))
}

/// Like [`span_ms`], but accepts zero. Units are in lower case, because `1M` could be a minute or a month.
pub(crate) fn span_or_zero_ms(text: &str) -> Option<u64> {
    let mut rest = text.trim();
    let mut total_ms = 0u64;
    loop {
        let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let after = after.trim_start();
        let (unit, after) =
            after.split_at(after.find(|c: char| !c.is_ascii_lowercase()).unwrap_or(after.len()));
        let unit_ms = match unit {
            "ms" => 1,
            "s" | "sec" => 1000,
            "m" | "min" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            "w" => 604_800_000,
            _ => return None,
        };
        total_ms = total_ms.checked_add(scaled(number, unit_ms)?)?;
        rest = after.trim_start();
        if rest.is_empty() {
            return Some(total_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program() -> Program {
        let mut options = Options::new();
        options.optopt("", "listen", "where to listen", "HOST:PORT");
        Program { name: "thing", summary: "does things", examples: &[("thing", "does one")], options }
    }

    fn parse(args: &[&str]) -> Result<Matches, ExitCode> {
        program().parse(&args.iter().map(|arg| (*arg).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn what_is_not_understood_is_a_usage_error_and_help_is_not() {
        let code = |result: Result<Matches, ExitCode>| format!("{:?}", result.unwrap_err());
        let usage = format!("{:?}", ExitCode::from(EXIT_USAGE));
        assert_eq!(code(parse(&["--nonsense"])), usage);
        assert_eq!(code(parse(&["stray"])), usage);
        assert_eq!(code(parse(&["--help"])), format!("{:?}", ExitCode::SUCCESS));
        assert_eq!(code(parse(&["-V"])), format!("{:?}", ExitCode::SUCCESS));
        assert!(parse(&["--listen", "x"]).is_ok());
    }

    #[test]
    fn addresses_are_hosts_with_ports() {
        assert_eq!(addr_list("a:1, [::1]:2, b").unwrap(), ["a:1", "[::1]:2", "b:7400"]);
        for wrong in ["", ":1", "a:", "a:x", "a:70000", "a:1,,b:2", "a\tb:1", "a b:1"] {
            assert!(addr_list(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn spans_of_time_have_units_and_are_not_nothing() {
        for (text, ms) in
            [("1500ms", 1500), ("10s", 10_000), ("5m", 300_000), ("2h", 7_200_000), ("1d", 86_400_000)]
        {
            assert_eq!(span_ms(text), Ok(ms));
        }
        for text in ["1.5h", "1h30m", "90min", "1 h 30 min", "5400sec", "90m\n"] {
            assert_eq!(span_ms(text), Ok(5_400_000), "{text}");
        }
        assert_eq!(span_ms("2w"), span_ms("14d"));
        assert_eq!(span_ms("0.1ms"), Ok(1));
        for wrong in
            ["", "10", "s", "0s", "-1s", "+1s", ".s", "1.2.3s", "1M", "1m30", "999999999999999999d", "1é"]
        {
            assert!(span_ms(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_tilde_is_the_home_directory_unless_the_literal_path_exists() {
        let base = tempfile::tempdir().unwrap();
        let resolve = |text: &str| resolve_path(base.path(), Path::new(text)).ok();
        let home = std::env::home_dir().filter(|home| home.is_absolute());
        assert_eq!(resolve("~/data"), home.map(|home| home.join("data")));
        std::fs::create_dir_all(base.path().join("~/data")).unwrap();
        for literal in ["~/data", "./~/other", "~other", "a/~", "/srv"] {
            assert_eq!(resolve(literal), Some(base.path().join(literal)));
        }
    }

    #[test]
    fn a_literal_path_that_cannot_be_examined_stays_in_use() {
        // The last link is a loop, which fails with another error than "not found", also for root.
        for (link, target) in [("~", "unmounted"), ("~/data", "unmounted"), ("~", "~")] {
            let base = tempfile::tempdir().unwrap();
            let link = base.path().join(link);
            std::fs::create_dir_all(link.parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(target, &link).unwrap();
            for path in ["~/data", "~/data/", "~/data/node"] {
                assert_eq!(resolve_path(base.path(), Path::new(path)), Ok(base.path().join(path)));
            }
        }
    }

    #[test]
    fn sizes_have_units() {
        assert_eq!((size("7"), size("64K"), size("1g")), (Ok(7), Ok(65536), Ok(1 << 30)));
        assert_eq!((size("64KiB"), size("16MiB"), size("1GiB")), (Ok(65536), Ok(16 << 20), Ok(1 << 30)));
        for text in ["2Gi", "2GB", "2gb", "2 GiB", "2048mb", "+2G", "2147483648B", "2Gi\n"] {
            assert_eq!(size(text), Ok(2 << 30), "{text}");
        }
        assert_eq!(size("1.5GiB"), Ok(3 << 29));
        assert_eq!(size("2TiB"), Ok(2 << 40));
        assert_eq!(size("0.0001K"), Ok(1), "a small limit must not become no limit");
        assert_eq!(size(&u64::MAX.to_string()), Ok(u64::MAX));
        for wrong in ["", "K", "iB", "7iB", "-1", "1.5", ".K", "1,5G", "1.2.3M", "99999999999G", "1Gbit", "ü"]
        {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }
}
