//! `completions` and `man`: table entries, argument parsers, help texts, and the scripts for the shells.
//!
//! A script only passes the typed line to `gtstore __complete`, so it needs no change when commands do. To complete a
//! server's command line, it calls the `gtstore` in the server's directory.

use super::Spec;
use crate::arguments::Arguments;
use crate::execute::Command;
use crate::exit::Failure;
use crate::options::Program;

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
        parse: |given| given.optional().map(Program::Manual).map(Command::program),
        help: MAN_HELP,
    },
];

fn completions(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [shell] = given.exactly()?;
    match shell.as_str() {
        "bash" => Ok(Command::program(Program::Completions(BASH))),
        "zsh" => Ok(Command::program(Program::Completions(ZSH))),
        "fish" => Ok(Command::program(Program::Completions(FISH))),
        _ => Err(given.wrong()),
    }
}

const BASH: &str = r#"# Completion of gtstore and its servers for bash.
_gtstore() {
    local word program=${1/#\~/$HOME}
    program=${program%-manager}
    COMPREPLY=()
    while IFS=$'\t' read -r word _; do
        if [[ $word == :files ]]; then compopt -o default; else COMPREPLY+=("$word"); fi
    done < <("${program%-storage}" __complete "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
}
complete -F _gtstore gtstore gtstore-manager gtstore-storage
"#;

const ZSH: &str = r#"#compdef gtstore gtstore-manager gtstore-storage
_gtstore() {
    local -a found
    local program=${${words[1]%-manager}%-storage}
    found=(${(f)"$(${~program} __complete "${words[1,CURRENT-1]} $PREFIX" 2>/dev/null)"})
    if [[ $found == :files ]]; then
        _files
    else
        found=(${found/$'\t'/:})
        _describe gtstore found
    fi
}
if [[ $funcstack[1] == _gtstore ]]; then
    _gtstore "$@"
else
    compdef _gtstore gtstore gtstore-manager gtstore-storage
fi
"#;

const FISH: &str = r#"# Completion of gtstore and its servers for fish.
function __gtstore_complete
    set -l program (string replace -r -- '-(manager|storage)$' '' (commandline -opc)[1])
    set -l found ($program __complete (commandline -pc | string collect) 2>/dev/null)
    if test "$found" = :files
        __fish_complete_path (commandline -ct)
    else
        string join \n -- $found
    end
end
for program in gtstore gtstore-manager gtstore-storage
    complete -c $program -e
    complete -c $program -f -a '(__gtstore_complete)'
end
"#;

const COMPLETIONS_HELP: &str = "\
gtstore completions bash|zsh|fish

Prints a script with which Tab completes commands, options, their values and files, for gtstore,
gtstore-manager and gtstore-storage. It also completes keyspaces, for which it asks the cluster
for at most half a second. Add the line for your shell to the file that is named beside it; in
zsh, after compinit.

  source <(gtstore completions bash)   ~/.bashrc
  source <(gtstore completions zsh)    ~/.zshrc
  gtstore completions fish | source    ~/.config/fish/config.fish
";

const MAN_HELP: &str = "\
gtstore man [DIR]

Prints the man page gtstore(1). With DIR it writes that page there, one for each command, as
gtstore-put.1, and gtstore-manager.1 and gtstore-storage.1. They have the text of 'gtstore help all'
and of each command's help, and every setting of the servers.

  gtstore man | man -l -
  gtstore man ~/.local/share/man/man1
";
