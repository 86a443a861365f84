//! The logins that the settings ask for: the Redis password, the token for monitoring, and whether TLS is optional.
//!
//! Only what differs is changed, because a new hash of the same password would close the clients' connections.

use crate::access::{self, password, random_bits, redis_password, standing, unexpected};
use crate::exit::CommandResult;
use crate::limits::SECRET_FILE_BYTES_MAX;
use gtstore_access::admin::{self, AccessReply, AccessRequest, Change};
use gtstore_access::{Digest, HashMemory, Mode, Rights, Token, User};
use gtstore_admin::access::check_password;
use gtstore_client::{Store, Target};
use gtstore_net::whole_file;
use gtstore_protocol::secret::Secret;
use gtstore_server::settings::ServeSettings;
use std::path::Path;

const MONITOR: &str = "monitor";
/// The note by which the token of the file is told from those that an administrator has made.
const TOKEN_NOTE: &str = "from --monitor-token-file";

pub(super) struct Logins {
    redis_password: Option<Secret>,
    monitor_token: Option<Secret>,
    allows_plain: Option<bool>,
    /// All hashes share this block. glibc returns only the first of this size to the system, and the node's budget has
    /// no room for others.
    memory: HashMemory,
}

impl Logins {
    /// Reads the secrets' files, which may be pipes. No error quotes them.
    pub(super) fn read(settings: &ServeSettings) -> Result<Self, String> {
        let password = |path: &Path| {
            let line = first_line(path)?;
            let password =
                Secret::new(check_password(&line).map_err(|why| format!("{}: {why}", path.display()))?);
            if Token::is_like(&password) {
                return Err(format!(
                    "the password in {} has the form of a token, so nobody could log in with it",
                    path.display()
                ));
            }
            Ok(password)
        };
        let token = |path: &Path| {
            let token = Secret::new(String::from_utf8_lossy(first_line(path)?.trim_ascii()));
            let rule = || {
                format!("{} holds no token. Make one with: echo gts_$(openssl rand -hex 32)", path.display())
            };
            Token::is_like(&token).then_some(token).ok_or_else(rule)
        };
        Ok(Self {
            redis_password: settings.redis_password_file.as_deref().map(password).transpose()?,
            monitor_token: settings.monitor_token_file.as_deref().map(token).transpose()?,
            allows_plain: settings.allows_plain,
            memory: HashMemory::default(),
        })
    }

    /// Makes the cluster's logins agree with the settings.
    pub(super) fn apply(&mut self, store: &mut Store) -> CommandResult {
        if let Some(allows_plain) = self.allows_plain
            && standing(store)?.mode == (Mode::Closed { allows_plain: !allows_plain })
        {
            change(store, Change::Close { allows_plain, is_forced: false })?;
            log::info!(
                "clients {} TLS from now on",
                if allows_plain { "may log in without" } else { "need" }
            );
        }
        if self.redis_password.is_none() && self.monitor_token.is_none() {
            return Ok(());
        }
        let AccessReply::Logins(present) = access::ask(store, &Target::Manager, &AccessRequest::Logins)?
        else {
            return Err(unexpected());
        };
        if let Some(password) = &self.redis_password {
            set_password(store, &present, password, &mut self.memory)?;
        }
        self.monitor_token.iter().try_for_each(|token| set_token(store, &present, token))
    }
}

fn set_password(
    store: &mut Store,
    present: &admin::Logins,
    secret: &Secret,
    memory: &mut HashMemory,
) -> CommandResult {
    let user = present.users.iter().find(|user| user.name == redis_password::USER);
    if user.and_then(|user| user.password).is_some_and(|hash| hash.verify(secret, memory)) {
        return Ok(());
    }
    change(store, redis_password::change_for(password::hash_in(secret, memory)?, user.is_some())?)?;
    log::info!("has set the password for Redis clients");
    Ok(())
}

fn set_token(store: &mut Store, present: &admin::Logins, secret: &Secret) -> CommandResult {
    let digest = Digest::of(secret);
    if present.users.iter().all(|user| user.name != MONITOR) {
        change(store, Change::AddUser(User::new(random_bits()?, MONITOR, Rights::default())))?;
    }
    if present.tokens.iter().all(|token| token.digest != digest) {
        let (user, note) = (MONITOR.to_owned(), TOKEN_NOTE.to_owned());
        change(store, Change::AddToken { digest, user, note, lifetime_ms: None })?;
        log::info!("has set the token of the user {MONITOR}");
    }
    let mut earlier =
        present.tokens.iter().filter(|token| token.note == TOKEN_NOTE && token.digest != digest);
    earlier.try_for_each(|token| change(store, Change::RevokeToken(token.digest.id())))
}

/// Changes the access list. It does not wait for the nodes, which may not have joined yet.
fn change(store: &mut Store, change: Change) -> CommandResult {
    access::ask(store, &Target::Manager, &AccessRequest::Change(change)).map(drop)
}

/// A file's first line, without what an editor may have put around it.
fn first_line(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = whole_file::read_any(path, SECRET_FILE_BYTES_MAX)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let line = text.split(|&byte| byte == b'\n').next().unwrap_or_default();
    Ok(line.strip_suffix(b"\r").unwrap_or(line).to_vec())
}
