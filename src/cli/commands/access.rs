//! Commands for users, tokens and the mode: table entries, argument parsers and help texts.

use super::{Opt, Spec, YES, flag, value};
use crate::access::password::PasswordSource;
use crate::access::{self, redis_password, security, tokens, users};
use crate::arguments::Arguments;
use crate::execute::Command;
use crate::exit::Failure;
use gtstore_access::User;
use gtstore_access::admin::{Change, UserEdit};
use gtstore_admin::access::check_token_id;
use gtstore_ports::limits::TOKEN_LIFETIME_MS_DEFAULT;
use gtstore_protocol::limits::access::{PATTERNS_MAX, TOKEN_NOTE_BYTES_MAX};
use gtstore_protocol::limits::{KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX};
use gtstore_server::args;

use std::str::FromStr;

const READ: Opt = value("read");
const WRITE: Opt = value("write");
const ROLE: Opt = value("role");
const REQUESTS: Opt = value("requests-per-s");
const BYTES: Opt = value("bytes-per-s");
const PASSWORD_STDIN: Opt = flag("password-stdin");
const NO_PASSWORD: Opt = flag("no-password");

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "whoami",
        usage: "",
        summary: "your user and its rights",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(users::whoami)),
        help: WHOAMI_HELP,
    },
    Spec {
        name: "user add",
        usage: "NAME",
        summary: "add a user with rights to keys, roles and limits",
        options: &[READ, WRITE, ROLE, REQUESTS, BYTES, PASSWORD_STDIN, NO_PASSWORD],
        parse: add,
        help: USER_HELP,
    },
    Spec {
        name: "user list",
        usage: "",
        summary: "the users and their rights",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(users::list)),
        help: USER_HELP,
    },
    Spec {
        name: "user set",
        usage: "NAME",
        summary: "replace its rights or limits",
        options: &[READ, WRITE, ROLE, REQUESTS, BYTES, NO_PASSWORD],
        parse: set,
        help: USER_HELP,
    },
    Spec {
        name: "user passwd",
        usage: "[NAME]",
        summary: "set its password, or your own",
        options: &[PASSWORD_STDIN],
        parse: passwd,
        help: USER_HELP,
    },
    Spec {
        name: "user drop",
        usage: "NAME",
        summary: "remove it, and end its sessions",
        options: &[],
        parse: |given| {
            name(given).map(|name| change(Change::DropUser(name.clone()), format!("dropped user {name}")))
        },
        help: USER_HELP,
    },
    Spec {
        name: "token create",
        usage: "[USER]",
        summary: "print a new token with a user's rights",
        options: &[value("expires"), value("note")],
        parse: create_token,
        help: TOKEN_HELP,
    },
    Spec {
        name: "token list",
        usage: "",
        summary: "the tokens and when they expire",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(tokens::list)),
        help: TOKEN_HELP,
    },
    Spec {
        name: "token revoke",
        usage: "ID",
        summary: "revoke a token, and end its sessions",
        options: &[],
        parse: revoke_token,
        help: TOKEN_HELP,
    },
    Spec {
        name: "security status",
        usage: "",
        summary: "whether the cluster is secure, node by node",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(security::status)),
        help: SECURITY_HELP,
    },
    Spec {
        name: "security close",
        usage: "",
        summary: "require TLS and a login from now on",
        options: &[flag("allow-plain"), flag("force"), YES],
        parse: close,
        help: SECURITY_HELP,
    },
    Spec {
        name: "security password",
        usage: "",
        summary: "give Redis clients one password, like requirepass",
        options: &[PASSWORD_STDIN, flag("require-tls"), YES],
        parse: set_redis_password,
        help: SECURITY_HELP,
    },
    Spec {
        name: "security open",
        usage: "",
        summary: "let anybody in again, after a question",
        options: &[YES],
        parse: open,
        help: SECURITY_HELP,
    },
    Spec {
        name: "security audit",
        usage: "KEYSPACE...",
        summary: "audit reads and writes in these keyspaces",
        options: &[flag("none")],
        parse: audit,
        help: SECURITY_HELP,
    },
    super::upkeep::AUDIT,
];

fn change(change: Change, done: String) -> Command {
    Command::change(move |store, out| access::apply(store, out, change, &done))
}

fn close(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.none()?;
    let (allows_plain, is_forced, yes) = (given.has("allow-plain"), given.has("force"), given.has("yes"));
    Ok(Command::change(move |store, out| security::close(store, out, allows_plain, (is_forced, yes))))
}

fn set_redis_password(given: &Arguments<'_>) -> Result<Command, Failure> {
    if !given.words.is_empty() {
        let text = "the password is no argument, which others could see: type it when asked, or use --password-stdin";
        return Err(Failure::usage_of("security", text));
    }
    let source =
        if given.has(PASSWORD_STDIN.long) { PasswordSource::Stdin } else { PasswordSource::Terminal };
    let options =
        redis_password::Options { source, allows_plain: !given.has("require-tls"), yes: given.has("yes") };
    Ok(Command::change(move |store, out| redis_password::run(store, out, options)))
}

fn open(given: &Arguments<'_>) -> Result<Command, Failure> {
    let yes = given.has("yes");
    given.none().map(|()| Command::change(move |store, out| security::open(store, out, yes)))
}

/// Requires a user's name as the only positional argument.
fn name(given: &Arguments<'_>) -> Result<String, Failure> {
    let [name] = given.exactly()?;
    User::check_name(&name).map_err(|why| Failure::usage_of(given.name, &why))?;
    Ok(name)
}

fn optional_name(given: &Arguments<'_>) -> Result<Option<String>, Failure> {
    if given.words.is_empty() { Ok(None) } else { name(given).map(Some) }
}

fn add(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (name, edit, password) = (name(given)?, edit(given)?, password(given)?);
    Ok(Command::change(move |store, out| users::add(store, out, (&name, &edit), password)))
}

fn set(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (name, edit) = (name(given)?, edit(given)?);
    if edit == UserEdit::default() {
        let text =
            "say what to change: --read, --write, --role, --requests-per-s, --bytes-per-s or --no-password";
        return Err(Failure::usage_of("user", text));
    }
    Ok(change(Change::SetUser { name: name.clone(), edit }, format!("changed user {name}")))
}

fn passwd(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (name, password) = (optional_name(given)?, password(given)?);
    Ok(Command::change(move |store, out| users::passwd(store, out, name.as_deref(), password)))
}

fn password(given: &Arguments<'_>) -> Result<PasswordSource, Failure> {
    given.at_most_one(&[PASSWORD_STDIN.long, NO_PASSWORD.long])?;
    Ok(match (given.has(PASSWORD_STDIN.long), given.has(NO_PASSWORD.long)) {
        (true, _) => PasswordSource::Stdin,
        (_, true) => PasswordSource::Nowhere,
        (false, false) => PasswordSource::Terminal,
    })
}

fn edit(given: &Arguments<'_>) -> Result<UserEdit, Failure> {
    let count = |text: &str| text.parse().map_err(|_| format!("'{text}' is not a number"));
    Ok(UserEdit {
        read: items(given, READ)?,
        write: items(given, WRITE)?,
        roles: items(given, ROLE)?,
        requests_per_s: limit(given, REQUESTS, count)?,
        bytes_per_s: limit(given, BYTES, args::size)?,
        password: given.has(NO_PASSWORD.long).then_some(None),
    })
}

/// Parses an option's value as a comma-separated list, or as `none` for the empty list.
fn items<T>(given: &Arguments<'_>, option: Opt) -> Result<Option<Vec<T>>, Failure>
where
    T: FromStr<Err = String> + PartialEq,
{
    let wrong = |why: String| Failure::usage_of("user", &format!("--{}: {why}", option.long));
    let Some(text) = given.text(option.long) else { return Ok(None) };
    let mut items = Vec::new();
    for item in text.split(',').filter(|_| text != "none") {
        let item = item.trim_start().parse().map_err(wrong)?;
        if !items.contains(&item) {
            items.push(item);
        }
    }
    if items.len() > PATTERNS_MAX {
        return Err(wrong(format!("a user has at most {PATTERNS_MAX} of these; use shorter prefixes")));
    }
    Ok(Some(items))
}

/// Parses an option's value as a number above 0, or as `none` for no limit.
fn limit<T: Default + PartialEq>(
    given: &Arguments<'_>,
    option: Opt,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<Option<T>>, Failure> {
    let wrong = |why: String| Failure::usage_of("user", &format!("--{}: {why}", option.long));
    let Some(text) = given.text(option.long) else { return Ok(None) };
    let limit = (text != "none").then(|| parse(&text)).transpose().map_err(wrong)?;
    if limit == Some(T::default()) {
        return Err(wrong("a limit is 1 or more, or 'none'".to_owned()));
    }
    Ok(Some(limit))
}

fn create_token(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (user, note) = (optional_name(given)?, given.text("note").unwrap_or_default());
    if note.len() > TOKEN_NOTE_BYTES_MAX {
        return Err(Failure::usage_of("token", &format!("--note has at most {TOKEN_NOTE_BYTES_MAX} bytes")));
    }
    let lifetime_ms = match given.text("expires").as_deref() {
        Some("never") => None,
        Some(_) => given.span_ms("expires")?,
        None => Some(TOKEN_LIFETIME_MS_DEFAULT),
    };
    Ok(Command::data(move |store, out| tokens::create(store, out, (user.as_deref(), &note), lifetime_ms)))
}

fn revoke_token(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [id] = given.exactly()?;
    let id = check_token_id(&id).map_err(|why| Failure::usage_of("token", why))?;
    Ok(change(Change::RevokeToken(id.clone()), format!("revoked token {id}")))
}

fn audit(given: &Arguments<'_>) -> Result<Command, Failure> {
    if given.has("none") {
        given.none()?;
        return Ok(change(Change::Audit(Vec::new()), "no keyspace is audited".to_owned()));
    }
    let names = given.some()?;
    if names.len() > KEYSPACES_MAX || names.iter().any(|name| name.len() > KEYSPACE_NAME_BYTES_MAX) {
        let text = format!(
            "name at most {KEYSPACES_MAX} keyspaces, of at most {KEYSPACE_NAME_BYTES_MAX} bytes each"
        );
        return Err(Failure::usage_of("security", &text));
    }
    Ok(change(Change::Audit(names.to_vec()), format!("reads and writes are audited in {}", names.join(", "))))
}

const WHOAMI_HELP: &str = "\
gtstore whoami

Prints the user as which you are logged in, how, whether the connection is encrypted, and the
user's rights and limits.
";

const USER_HELP: &str = "\
gtstore user add NAME [--read PATTERNS --write PATTERNS --role ROLES
                       --requests-per-s N --bytes-per-s SIZE]
                      [--password-stdin | --no-password]
gtstore user list
gtstore user set NAME [--read PATTERNS --write PATTERNS --role ROLES
                       --requests-per-s N --bytes-per-s SIZE --no-password]
gtstore user passwd [NAME] [--password-stdin]
gtstore user drop NAME

A user may do only what it is given. PATTERNS and ROLES have commas between them, or are 'none'.
Quote patterns for your shell. The right to write does not include the right to read.

  carts/*        every key of the keyspace carts
  carts/ann:*    its keys that begin with ann:
  carts/ann      its key ann alone
  */tmp:*        the keys that begin with tmp:, in every keyspace
  *              everything

  keyspaces      create, change and delete keyspaces
  cluster        change the membership, and start repairs
  transactions   prepare, list and decide prepared transactions
  faults         inject faults
  backup         take backups, and thereby read every key and the hashes of all passwords
  scripts        run Lua scripts in Redis, on the keys that it has rights to
  admin          manage users, tokens and certificates; includes every other right

--requests-per-s and --bytes-per-s limit the user on each node; 'none' lifts a limit.

'add' and 'passwd' ask for the password at a terminal, or with --password-stdin read one line.
Elsewhere 'add' makes a user without a password, which logs in with a token or a certificate.
'passwd' without a name changes the password with which you have logged in.

'set' replaces each part that is given, and keeps the others. 'drop' also ends the user's
sessions, tokens and certificates. All but your own 'passwd' need the role admin. 'set',
'passwd' and 'drop' exit with 5 if a node that is up has not confirmed the change in 5 seconds.
";

const TOKEN_HELP: &str = "\
gtstore token create [USER] [--expires SPAN|never] [--note TEXT]
gtstore token list
gtstore token revoke ID

A token logs a program in with the rights of a user: yours, if none is named. 'create' prints it
once, and the cluster keeps only its hash. It expires after 90d unless --expires says otherwise.
Give it to gtstore in GTSTORE_TOKEN, to HTTP as a Bearer token, and to Redis as the password.

'revoke' takes an id from 'list', and ends the token's sessions. All three need the role admin.
";

const SECURITY_HELP: &str = "\
gtstore security status
gtstore security close [--allow-plain] [--yes] [--force]
gtstore security password [--password-stdin] [--require-tls] [--yes]
gtstore security open [--yes]
gtstore security audit KEYSPACE... | --none

  open     the servers run without --tls: anybody who reaches a port gets in
  mixed    the manager of an open cluster was restarted with --tls: both ways work
  closed   a secure cluster: servers need certificates, and clients TLS and a login

A cluster that 'gtstore serve' runs is secure. Administer it with --cluster-key FILE.

A new cluster whose manager starts with --tls is secure ('gtstore help certs'). To secure an open
one while it serves, restart the manager and then each node with --tls, give the clients their
logins, and run 'close'. 'status' shows the nodes and clients that are not ready. All managers share
one row, which has the mode of the acting manager, and the clients that any of them has seen.

'close' lists the clients that it would cut off while they read or write keys, and asks; -y, --yes
answers. It refuses while a node is away or has no certificate; --force locks such nodes and clients
out. With --allow-plain clients must log in, but need no TLS, as behind a proxy that terminates TLS.

'password' does what requirepass does in Redis, in a cluster whose servers run with --tls. It asks
for a password, or with --password-stdin reads one line, and gives it to the user 'default'. If that
is new, it may read and write all keys, and run scripts. Then the command does 'close --allow-plain',
so passwords and data may cross the network unencrypted. With --require-tls it does 'close'.

'open' goes back to mixed, after a question that -y, --yes answers. Servers may then start
with --open in place of --tls.

'audit' records every read and write in exactly these keyspaces, in DATA_DIR/audit of the node
that is asked. All but 'status' need the role admin.
";
