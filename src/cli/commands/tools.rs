//! `completions` and `man`: table entries, argument parsers, help texts, and the scripts for the shells.
//!
//! A script only passes the typed line to `gtstore __complete`, so it needs no change when commands do.

use super::Spec;
use crate::cli::arguments::Arguments;
use crate::cli::exit::Failure;
use crate::cli::options::Command;

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "completions",
        usage: "bash|zsh|fish",
        summary: "print the script that makes Tab work in a shell",
        options: &[],
        parse: completions,
        help: COMPLETIONS_HELP,
    },
    Spec {
        name: "man",
        usage: "[DIR]",
        summary: "print the man page, or write all pages to DIR",
        options: &[],
        parse: |given| match given.words {
            [] | [_] => Ok(Command::Manual(given.words.first().cloned())),
            [..] => Err(given.wrong()),
        },
        help: MAN_HELP,
    },
];

fn completions(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [shell] = given.exactly()?;
    match shell.as_str() {
        "bash" => Ok(Command::Completions(BASH)),
        "zsh" => Ok(Command::Completions(ZSH)),
        "fish" => Ok(Command::Completions(FISH)),
        _ => Err(given.wrong()),
    }
}

const BASH: &str = r#"# Completion of gtstore for bash.
_gtstore() {
    local word
    COMPREPLY=()
    while IFS=$'\t' read -r word _; do
        if [[ $word == :files ]]; then compopt -o default; else COMPREPLY+=("$word"); fi
    done < <("${1/#\~/$HOME}" __complete "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
}
complete -F _gtstore gtstore
"#;

const ZSH: &str = r#"#compdef gtstore
_gtstore() {
    local -a found
    found=(${(f)"$(${~words[1]} __complete "${words[1,CURRENT-1]} $PREFIX" 2>/dev/null)"})
    if [[ $found == :files ]]; then
        _files
    else
        found=(${found/$'\t'/:})
        _describe gtstore found
    fi
}
if [[ $funcstack[1] == _gtstore ]]; then _gtstore "$@"; else compdef _gtstore gtstore; fi
"#;

const FISH: &str = r#"# Completion of gtstore for fish.
function __gtstore_complete
    set -l program (commandline -opc)[1]
    set -l found ($program __complete (commandline -pc | string collect) 2>/dev/null)
    if test "$found" = :files
        __fish_complete_path (commandline -ct)
    else
        string join \n -- $found
    end
end
complete -c gtstore -f -a '(__gtstore_complete)'
"#;

const COMPLETIONS_HELP: &str = "\
gtstore completions bash|zsh|fish

Prints a script with which Tab completes commands, options, their values and files. It also
completes keyspaces, for which it asks the cluster for at most half a second. Add the line for
your shell to the file that is named beside it; in zsh, after compinit.

  source <(gtstore completions bash)   ~/.bashrc
  source <(gtstore completions zsh)    ~/.zshrc
  gtstore completions fish | source    ~/.config/fish/config.fish
";

const MAN_HELP: &str = "\
gtstore man [DIR]

Prints the man page gtstore(1). With DIR it writes that page there, and one for each command, as
gtstore-put.1. They have the text of 'gtstore help'.

  gtstore man | man -l -
  gtstore man ~/.local/share/man/man1
";
