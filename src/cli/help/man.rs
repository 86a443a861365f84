//! `gtstore man`: the help texts and the servers' settings as man pages, in the macros of man(7).

use super::layout::{Block, blocks};
use super::{ABOUT, USAGE, overview, source, summary};
use crate::commands;
use crate::exit::{CommandResult, Failure};
use crate::screen::Screen;
use gtstore_server::console::say;
use gtstore_server::settings::Server;
use std::io::Write;
use std::path::Path;

/// What both servers' pages say after their own summary.
const SETTINGS: &str = "Most options are also environment variables, and keys in the TOML file of --config, \
                        without their dashes. An option beats a variable, and that beats the file.";
const SIGNALS: [(&str, &str); 2] = [
    ("SIGTERM, SIGINT", "Finish the requests in flight, sync, and exit. A second signal ends it at once."),
    ("SIGHUP", "With --config, read that file again. Without, the same as SIGTERM."),
];
const EXIT_CODES: [(&str, &str); 4] = [
    ("0", "It has stopped in order, or has done what an option asked in place of serving."),
    ("1", "It cannot start or go on, or a check has failed. Standard error says why."),
    ("2", "An option, a variable or the file of --config is wrong."),
    ("130", "A second signal has ended it."),
];

/// Prints gtstore(1), or writes every page into `dir`.
pub(crate) fn run(out: &mut dyn Write, dir: Option<&str>) -> CommandResult {
    let Some(dir) = dir else {
        if Screen::stdout().columns.is_some() {
            return Err(Failure::usage_of(
                "man",
                "this prints the page's source; read it with: gtstore man | man -l -",
            ));
        }
        return Ok(out.write_all(main_page().as_bytes())?);
    };
    let failed = |path: &Path, error| Failure::error(format!("cannot write {}: {error}", path.display()));
    std::fs::create_dir_all(dir).map_err(|error| failed(Path::new(dir), error))?;
    let mut pages = vec![("gtstore".to_owned(), main_page())];
    pages.extend(
        commands::first_words().into_iter().map(|first| (format!("gtstore-{first}"), command_page(first))),
    );
    pages.extend(Server::BOTH.map(|server| (server.name().to_owned(), server_page(server))));
    for (name, text) in &pages {
        let path = Path::new(dir).join(format!("{name}.1"));
        std::fs::write(&path, text).map_err(|error| failed(&path, error))?;
    }
    say(format_args!("OK, wrote {} pages to {dir}", pages.len()));
    Ok(())
}

fn main_page() -> String {
    let others = commands::first_words().into_iter().map(|first| format!("gtstore-{first}"));
    let others = Server::BOTH.map(|server| server.name().to_owned()).into_iter().chain(others);
    page("gtstore", ABOUT, &[(None, &format!("{}\n\n{}", USAGE.join("\n"), overview()))], others)
}

/// The page of a command, with a section for each subcommand that has a text of its own.
fn command_page(first: &str) -> String {
    let own = source(first).unwrap_or_default();
    let specs = commands::all().filter(|spec| spec.first_word() == first && spec.help != own);
    let parts: Vec<_> =
        [(None, own)].into_iter().chain(specs.map(|spec| (Some(spec.name), spec.help))).collect();
    page(&format!("gtstore-{first}"), &summary(first), &parts, ["gtstore".to_owned()].into_iter())
}

/// Formats a man page. `parts` are help texts, each with the title of its section, except the first.
fn page(
    name: &str,
    about: &str,
    parts: &[(Option<&str>, &str)],
    others: impl Iterator<Item = String>,
) -> String {
    let mut lines = vec![head(name, about)];
    for &(title, text) in parts {
        let blocks = blocks(text);
        let (synopsis, body) =
            blocks.split_at(blocks.iter().take_while(|block| matches!(block, Block::Synopsis(_))).count());
        lines.push(format!(".SH {}", title.unwrap_or("synopsis").to_uppercase()));
        lines.extend(roff(synopsis));
        lines.extend(title.is_none().then(|| ".SH DESCRIPTION".to_owned()));
        lines.extend(roff(if title.is_none() { body.get(1..).unwrap_or_default() } else { body }));
    }
    lines.push(see_also(others));
    lines.join("\n")
}

/// The page of a server, from its table of settings and the examples of its `--help`.
fn server_page(server: Server) -> String {
    let (name, program) = (server.name(), server.program());
    let about = program.summary.split('.').next().unwrap_or_default();
    let mut lines = vec![
        head(name, about),
        format!(".SH SYNOPSIS\n\\fB{}\\fR [OPTIONS]", escaped(name)),
        format!(".SH DESCRIPTION\n{}", escaped(&format!("{name} {}", program.summary.replace('\n', " ")))),
        format!(".PP\n{}\n.SH OPTIONS", escaped(SETTINGS)),
    ];
    for setting in server.described() {
        let hint = setting.hint.unwrap_or_default();
        let term = match setting.flag {
            Some(flag) => format!("{flag} {hint}"),
            None => format!("{} = {hint} (no option)", setting.name),
        };
        lines.push(item(term.trim_end(), &format!("{}.", setting.help)));
        lines.extend(setting.facts.iter().map(|fact| format!(".br\n{}", escaped(fact))));
    }
    lines.extend([item("-h, --help", "print the help."), item("-V, --version", "print the version.")]);
    for (title, items) in [("SIGNALS", &SIGNALS[..]), ("EXIT STATUS", &EXIT_CODES)] {
        lines.push(format!(".SH {title}"));
        lines.extend(items.iter().map(|(term, text)| item(term, text)));
    }
    lines.push(".SH EXAMPLES".to_owned());
    lines.extend(program.examples.iter().map(|(line, what)| item(line, what)));
    let others = Server::BOTH.into_iter().filter(|&other| other != server).map(Server::name);
    lines.push(see_also(["gtstore", "gtstore-certs"].into_iter().chain(others).map(str::to_owned)));
    lines.join("\n")
}

fn head(name: &str, about: &str) -> String {
    let (title, version) = (escaped(&name.to_uppercase()), env!("CARGO_PKG_VERSION"));
    format!(
        ".TH {title} 1 \"\" \"gtstore {version}\" \"GTStore Manual\"\n.nh\n.ad l\n.SH NAME\n{} \\- {}",
        escaped(name),
        escaped(about)
    )
}

fn item(term: &str, text: &str) -> String {
    format!(".TP\n\\fB{}\\fR\n{}", escaped(term), escaped(text))
}

fn see_also(others: impl Iterator<Item = String>) -> String {
    let others: Vec<String> = others.map(|other| format!("\\fB{}\\fR(1)", escaped(&other))).collect();
    format!(".SH SEE ALSO\n{}\n", others.join(",\n"))
}

fn roff(blocks: &[Block<'_>]) -> Vec<String> {
    let before = [None].into_iter().chain(blocks.iter().map(Some));
    let lines = |(block, before): (&Block<'_>, Option<&Block<'_>>)| {
        let start = match before {
            None | Some(Block::Heading(_)) => "",
            Some(Block::Empty | Block::Item { .. }) => ".PP\n",
            Some(Block::Prose(_)) if matches!(block, Block::Prose(_)) => ".PP\n",
            Some(Block::Prose(_) | Block::Synopsis(_) | Block::Example(_)) => "",
        };
        Some(match block {
            Block::Empty => return None,
            Block::Heading(line) => format!(".SS\n{}", escaped(line)),
            Block::Synopsis(line) => format!(".nf\n\\fB{}\\fR\n.fi", escaped(line)),
            Block::Example(line) => format!("{start}.nf\n{}\n.fi", escaped(line)),
            Block::Prose(text) => format!("{start}{}", escaped(text)),
            Block::Item { term, text, .. } => item(term.trim_start(), text),
        })
    };
    blocks.iter().zip(before).filter_map(lines).collect()
}

/// Escapes text so that roff prints it literally, and it can be copied into a shell.
fn escaped(text: &str) -> String {
    let signs =
        [('\\', "\\e"), ('-', "\\-"), ('\'', "\\(aq"), ('`', "\\(ga"), ('~', "\\(ti"), ('"', "\\(dq")];
    let text = signs.iter().fold(text.to_owned(), |text, (sign, name)| text.replace(*sign, name));
    if text.starts_with('.') { format!("\\&{text}") } else { text }
}
