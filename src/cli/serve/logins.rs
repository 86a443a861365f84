//! The logins that the settings ask for: the Redis password, the token for monitoring, and whether TLS is optional.
//!
//! A start applies only the settings that are new, so that it undoes no change that was made since the last one.
//! `last_start` has the rule for the secrets.

use super::last_start::{Known, LastStart, Past, Seen, Supplied, Verdict};
use crate::access::{self, password, random_bits, redis_password, standing, unexpected};
use crate::exit::{CommandResult, Failure};
use crate::limits::SECRET_FILE_BYTES_MAX;
use gtstore_access::admin::{self, AccessReply, AccessRequest, Change, Standing};
use gtstore_access::{DEFAULT_USER, Digest, Former, HashMemory, Hashed, MONITOR, Mode, Rights, Token, User};
use gtstore_admin::access::check_password;
use gtstore_client::{Store, Target};
use gtstore_net::whole_file;
use gtstore_protocol::ring::Level;
use gtstore_protocol::secret::Secret;
use gtstore_server::settings::ServeSettings;
use std::path::Path;

/// The note by which the token of the file is told from those that an administrator has made.
const TOKEN_NOTE: &str = "from --monitor-token-file";

pub(super) struct Logins {
    redis_password: Option<Supplied>,
    monitor_token: Option<Supplied>,
    allows_plain: Option<bool>,
    /// All hashes share this block. glibc returns only the first of this size to the system, and the node's budget has
    /// no room for others.
    memory: HashMemory,
}

/// The cluster's logins, and its record of the former ones.
struct Cluster {
    logins: admin::Logins,
    former: Former,
}

impl Logins {
    /// Reads the secrets' files, which may be pipes. No error quotes them.
    pub(super) fn read(settings: &ServeSettings) -> Result<Self, String> {
        Ok(Self {
            redis_password: settings.redis_password_file.as_deref().map(read_password).transpose()?,
            monitor_token: settings.monitor_token_file.as_deref().map(read_token).transpose()?,
            allows_plain: settings.allows_plain,
            memory: HashMemory::default(),
        })
    }

    /// Gives the cluster the settings that are new since the last start, of which `record` is the file.
    pub(super) fn apply(&mut self, store: &mut Store, record: &Path) -> CommandResult {
        let last = LastStart::read(record);
        let mut next = last.unwrap_or_default();
        let past = |seen: Option<Seen>| last.map_or(Past::Unknown, |_| seen.map_or(Past::NoFile, Past::Seen));
        if let Some(allows_plain) = self.allows_plain {
            let is_changed = last.is_some_and(|last| last.allows_plain != Some(allows_plain));
            apply_mode(store, allows_plain, is_changed)?;
            next.allows_plain = Some(allows_plain);
        }
        if let Some(file) = &self.redis_password {
            next.password = Some(apply_password(store, file, past(next.password), &mut self.memory)?);
        }
        if let Some(file) = &self.monitor_token {
            next.token = Some(apply_token(store, file, past(next.token), &mut self.memory)?);
        }
        // A full disk must not keep the machine from getting ready.
        if last != Some(next)
            && let Err(error) = next.write(record)
        {
            log::warn!(
                "cannot write {}, so the next start may ignore a new secret: {error}",
                record.display()
            );
        }
        Ok(())
    }
}

impl Cluster {
    /// Asks for the logins first, so that a secret which is replaced meanwhile is in one of the two replies.
    fn ask(store: &mut Store) -> Result<Self, Failure> {
        let AccessReply::Logins(logins) = access::ask(store, &Target::Manager, &AccessRequest::Logins)?
        else {
            return Err(unexpected());
        };
        if store.table(Target::Manager)?.level < Level::THIRTEEN {
            return Ok(Self { logins, former: Former::default() });
        }
        let reply = access::ask(store, &Target::Manager, &AccessRequest::Former)?;
        if let AccessReply::Former(former) = reply { Ok(Self { logins, former }) } else { Err(unexpected()) }
    }

    fn user(&self, name: &str) -> Option<&User> {
        self.logins.users.iter().find(|user| user.name == name)
    }

    fn known(&self, present: Option<Hashed>, is_of_kind: fn(&Hashed) -> bool) -> Known {
        let former = self.former.secrets.iter().copied().filter(is_of_kind).collect();
        Known { present, former, is_whole: self.former.is_whole }
    }
}

/// Applies `--allow-plain` if it has changed on this machine, or if nobody has ever changed the cluster's mode.
fn apply_mode(store: &mut Store, allows_plain: bool, is_changed: bool) -> CommandResult {
    let Standing { mode, version, .. } = standing(store)?;
    if mode != (Mode::Closed { allows_plain: !allows_plain }) {
        return Ok(());
    }
    if is_changed || version.has_first_mode() {
        change(store, Change::Close { allows_plain, is_forced: false })?;
        log::info!("clients {} TLS from now on", if allows_plain { "may log in without" } else { "need" });
    } else {
        let option = if allows_plain { " --allow-plain" } else { "" };
        log::warn!(
            "this machine's --allow-plain is outdated, and is ignored. Correct it, or run 'gtstore security \
             close{option}'"
        );
    }
    Ok(())
}

fn apply_password(
    store: &mut Store,
    file: &Supplied,
    past: Past,
    memory: &mut HashMemory,
) -> Result<Seen, Failure> {
    let cluster = Cluster::ask(store)?;
    let user = cluster.user(DEFAULT_USER);
    let present = user.and_then(|user| user.password).map(Hashed::Password);
    let verdict = cluster.known(present, |it| matches!(it, Hashed::Password(_))).judge(file, past, memory);
    if verdict == Verdict::PresentPadded {
        log::warn!(
            "the cluster's password includes the white space around it in --redis-password-file, so clients must \
             send that too. To remove it, run 'gtstore user passwd {DEFAULT_USER}'"
        );
    } else if file.padded.is_some() {
        log::warn!(
            "the password in --redis-password-file has white space around it, which clients must not send"
        );
    }
    if let (Verdict::Present, Some(in_file)) = (verdict, present) {
        return Ok(Seen { in_file, in_cluster: present });
    }
    let hash = password::hash_in(&file.secret, memory)?;
    let in_file = Hashed::Password(hash);
    if verdict == Verdict::New {
        change(store, redis_password::change_for(hash, user.is_some())?)?;
        log::info!("has set the password for Redis clients");
        return Ok(Seen { in_file, in_cluster: Some(in_file) });
    }
    let command = if user.is_some() { "user passwd default" } else { "security password" };
    warn_if_ignored(
        verdict,
        "--redis-password-file",
        &format!("Correct the file, or run 'gtstore {command}'"),
    );
    Ok(Seen { in_file, in_cluster: present })
}

fn apply_token(
    store: &mut Store,
    file: &Supplied,
    past: Past,
    memory: &mut HashMemory,
) -> Result<Seen, Failure> {
    let (cluster, digest) = (Cluster::ask(store)?, Digest::of(&file.secret));
    let (tokens, in_file) = (&cluster.logins.tokens, Hashed::Token(digest));
    let mut of_files = tokens.iter().filter(|token| token.note == TOKEN_NOTE);
    let present = tokens.iter().find(|token| token.digest == digest).or_else(|| of_files.clone().next_back());
    let present = present.map(|token| Hashed::Token(token.digest));
    let verdict = cluster.known(present, |it| matches!(it, Hashed::Token(_))).judge(file, past, memory);
    if verdict != Verdict::New {
        let remedy = "Correct the file, or put a new token into it and restart";
        warn_if_ignored(verdict, "--monitor-token-file", remedy);
        return Ok(Seen { in_file, in_cluster: present });
    }
    if cluster.user(MONITOR).is_none() {
        change(store, Change::AddUser(User::new(random_bits()?, MONITOR, Rights::default())))?;
    }
    // The earlier token goes first, because a start that finds the new one changes nothing.
    of_files.try_for_each(|token| change(store, Change::RevokeToken(token.digest.id())))?;
    let (user, note) = (MONITOR.to_owned(), TOKEN_NOTE.to_owned());
    change(store, Change::AddToken { digest, user, note, lifetime_ms: None })?;
    log::info!("has set the token of the user {MONITOR}");
    Ok(Seen { in_file, in_cluster: Some(in_file) })
}

fn warn_if_ignored(verdict: Verdict, option: &str, remedy: &str) {
    let why = match verdict {
        Verdict::Outdated => "is outdated: the cluster has replaced or revoked its secret",
        Verdict::Doubtful => "may be outdated: the cluster does not have its secret",
        Verdict::Present | Verdict::PresentPadded | Verdict::New => return,
    };
    log::warn!("the file of {option} {why}. It is ignored. {remedy}");
}

/// Changes the access list. It does not wait for the nodes, which may not have joined yet.
fn change(store: &mut Store, change: Change) -> CommandResult {
    access::ask(store, &Target::Manager, &AccessRequest::Change(change)).map(drop)
}

fn read_password(path: &Path) -> Result<Supplied, String> {
    let (line, named) = (first_line(path)?, |why| format!("{}: {why}", path.display()));
    let line = check_password(&line).map_err(named)?;
    let secret = Secret::new(check_password(line.trim().as_bytes()).map_err(named)?);
    if Token::is_like(&secret) {
        return Err(format!(
            "the password in {} has the form of a token, so nobody could log in with it",
            path.display()
        ));
    }
    Ok(Supplied { secret, padded: (line.trim() != line).then(|| Secret::new(line)) })
}

fn read_token(path: &Path) -> Result<Supplied, String> {
    let secret = Secret::new(String::from_utf8_lossy(first_line(path)?.trim_ascii()));
    let rule =
        || format!("{} holds no token. Make one with: echo gts_$(openssl rand -hex 32)", path.display());
    Token::is_like(&secret).then_some(Supplied { secret, padded: None }).ok_or_else(rule)
}

/// A file's first line, without a byte order mark and the line's end.
fn first_line(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = whole_file::read_any(path, SECRET_FILE_BYTES_MAX)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let line = text.split(|&byte| byte == b'\n').next().unwrap_or_default();
    Ok(line.strip_suffix(b"\r").unwrap_or(line).to_vec())
}
