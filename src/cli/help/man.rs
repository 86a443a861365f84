//! `gtstore man`: the help texts as man pages, in the macros of man(7).

use super::layout::{Block, blocks};
use super::{ABOUT, USAGE, overview, source, summary};
use crate::cli::commands;
use crate::cli::exit::{CommandResult, Exit, Failure};
use crate::cli::screen::Screen;
use crate::shell::console::say;
use std::io::Write;
use std::path::Path;

/// Prints gtstore(1), or writes every page into `dir`.
pub(in crate::cli) fn run(out: &mut dyn Write, dir: Option<&str>) -> CommandResult {
    let Some(dir) = dir else {
        if Screen::stdout().columns.is_some() {
            return Err(Failure::usage_of(
                "man",
                "this prints the page's source; read it with: gtstore man | man -l -",
            ));
        }
        return Ok(out.write_all(main_page().as_bytes())?);
    };
    let failed =
        |path: &Path, error| Failure::new(Exit::Error, format!("cannot write {}: {error}", path.display()));
    std::fs::create_dir_all(dir).map_err(|error| failed(Path::new(dir), error))?;
    let mut pages = vec![("gtstore".to_owned(), main_page())];
    pages.extend(
        commands::first_words().into_iter().map(|first| (format!("gtstore-{first}"), command_page(first))),
    );
    for (name, text) in &pages {
        let path = Path::new(dir).join(format!("{name}.1"));
        std::fs::write(&path, text).map_err(|error| failed(&path, error))?;
    }
    say(format_args!("OK, wrote {} pages to {dir}", pages.len()));
    Ok(())
}

fn main_page() -> String {
    let others = commands::first_words().into_iter().map(|first| format!("gtstore-{first}"));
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

/// `parts` are help texts, each with the title of its section unless it is the first.
fn page(
    name: &str,
    about: &str,
    parts: &[(Option<&str>, &str)],
    others: impl Iterator<Item = String>,
) -> String {
    let (title, version) = (escaped(&name.to_uppercase()), env!("CARGO_PKG_VERSION"));
    let mut lines = vec![
        format!(".TH {title} 1 \"\" \"gtstore {version}\" \"GTStore Manual\"\n.nh\n.ad l"),
        format!(".SH NAME\n{} \\- {}", escaped(name), escaped(about)),
    ];
    for &(title, text) in parts {
        let blocks = blocks(text);
        let (synopsis, body) =
            blocks.split_at(blocks.iter().take_while(|block| matches!(block, Block::Synopsis(_))).count());
        lines.push(format!(".SH {}", title.unwrap_or("synopsis").to_uppercase()));
        lines.extend(roff(synopsis));
        lines.extend(title.is_none().then(|| ".SH DESCRIPTION".to_owned()));
        lines.extend(roff(if title.is_none() { body.get(1..).unwrap_or_default() } else { body }));
    }
    let others: Vec<String> = others.map(|other| format!("\\fB{}\\fR(1)", escaped(&other))).collect();
    lines.push(format!(".SH SEE ALSO\n{}\n", others.join(",\n")));
    lines.join("\n")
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
            Block::Item { term, text, .. } => {
                format!(".TP\n\\fB{}\\fR\n{}", escaped(term.trim_start()), escaped(text))
            }
        })
    };
    blocks.iter().zip(before).filter_map(lines).collect()
}

/// Text that roff prints as it is, so that it can be copied into a shell.
fn escaped(text: &str) -> String {
    let signs =
        [('\\', "\\e"), ('-', "\\-"), ('\'', "\\(aq"), ('`', "\\(ga"), ('~', "\\(ti"), ('"', "\\(dq")];
    let text = signs.iter().fold(text.to_owned(), |text, (sign, name)| text.replace(*sign, name));
    if text.starts_with('.') { format!("\\&{text}") } else { text }
}
