//! What a dialer trusts, and how it proves who it is.

use super::pem::{self, CA_FILE, CERT_FILE, KEY_FILE};
use super::pinned::Pinned;
use crate::certificate::{Fingerprint, MEMBER_NAME};
use crate::client::{Error, ErrorKind};
use crate::limits::tls::{LOGIN_NAME_BYTES_MAX, SECRET_BYTES_MAX};
use crate::secret::Secret;
use crate::wire::hello::Login;
use rustls::{ClientConfig, ClientConnection};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// The authority that a client trusts, and the certificate, password or token with which it logs in.
///
/// The default is no encryption and no login, which only an open cluster accepts. With an authority, the client
/// never falls back to an unencrypted connection. `Debug` shows no secret.
///
/// ```no_run
/// use gtstore::client::{Credentials, Store};
///
/// # fn main() -> Result<(), gtstore::client::Error> {
/// # let token = String::new();
/// let credentials = Credentials::from_dir("/etc/shop/gtstore")?.with_token(token);
/// let mut store = Store::connect_with("db1:7400", credentials)?;
/// # store.close() }
/// ```
#[derive(Clone, Default)]
pub struct Credentials {
    config: Option<Arc<ClientConfig>>,
    member_name: Option<String>,
    login: Option<Login>,
    allows_plain: bool,
}

impl Credentials {
    /// Encrypts, and trusts the authorities in the folder's `ca.pem`. If the folder has `cert.pem` and `key.pem`, the
    /// client logs in with that certificate. The files are read once, now.
    ///
    /// # Errors
    /// A file cannot be read, or as for [`from_pem`](Self::from_pem).
    pub fn from_dir(dir: impl AsRef<Path>) -> Result<Self, Error> {
        let dir = dir.as_ref();
        let read = |file| pem::read(dir, file).map_err(usage);
        let authorities = read(CA_FILE)?;
        let has_own = [CERT_FILE, KEY_FILE].iter().any(|file| dir.join(file).exists());
        let own = if has_own { Some((read(CERT_FILE)?, read(KEY_FILE)?)) } else { None };
        Self::from_pem(&authorities, own.as_ref().map(|(cert, key)| (&cert[..], &key[..])))
            .map_err(|error| usage(format!("{}: {}", dir.display(), error.text)))
    }

    /// Like [`from_dir`](Self::from_dir), with the contents of `ca.pem`, and of `cert.pem` and `key.pem` if any.
    ///
    /// # Errors
    /// A certificate or the key is malformed, or the key is not the certificate's.
    pub fn from_pem(authorities: &[u8], own: Option<(&[u8], &[u8])>) -> Result<Self, Error> {
        let config = || {
            let roots = pem::roots(&pem::certificates(authorities, CA_FILE)?)?;
            let identity = own.map(|(cert, key)| pem::identity(cert, key)).transpose()?;
            pem::client_config(pem::server_verifier(roots)?, identity)
        };
        Ok(Self { config: Some(config().map_err(usage)?), ..Self::default() })
    }

    /// Encrypts, and trusts only the authority with this fingerprint.
    pub(crate) fn pinned(authority: Fingerprint) -> Result<Self, Error> {
        let config = pem::client_config(Arc::new(Pinned::new(authority)), None).map_err(usage)?;
        Ok(Self { config: Some(config), ..Self::default() })
    }

    /// The credentials with which a server dials.
    pub(super) fn of_member(config: Arc<ClientConfig>, member_name: &str) -> Self {
        Self { config: Some(config), member_name: Some(member_name.to_owned()), ..Self::default() }
    }

    /// Logs in with a user's name and password.
    #[must_use]
    pub fn with_password(self, user: impl Into<String>, password: impl Into<String>) -> Self {
        Self { login: Some(Login::Password { user: user.into(), password: Secret::new(password) }), ..self }
    }

    /// Logs in with a token from `gtstore token create`.
    #[must_use]
    pub fn with_token(self, token: impl Into<String>) -> Self {
        Self { login: Some(Login::Token(Secret::new(token))), ..self }
    }

    /// Expects this DNS name in the servers' certificates, if they run with `--member-name`.
    ///
    /// # Errors
    /// It is not a DNS name.
    pub fn with_member_name(self, name: &str) -> Result<Self, Error> {
        pem::server_name(name).map_err(usage)?;
        Ok(Self { member_name: Some(name.to_owned()), ..self })
    }

    /// Allows a password or token to be sent without encryption, as to a proxy on the same host. It has no effect on
    /// credentials with an authority.
    #[must_use]
    pub fn allow_plain(self) -> Self {
        Self { allows_plain: true, ..self }
    }

    /// Checks that the login can be sent.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let (user, secret) = match &self.login {
            None => return Ok(()),
            Some(Login::Password { user, password }) => (user.as_str(), password),
            Some(Login::Token(token)) => ("", token),
        };
        if user.len() > LOGIN_NAME_BYTES_MAX || secret.expose().len() > SECRET_BYTES_MAX {
            return Err(usage(format!(
                "a user's name has at most {LOGIN_NAME_BYTES_MAX} bytes, and a password or token {SECRET_BYTES_MAX}"
            )));
        }
        if self.would_expose_login() {
            return Err(usage(format!(
                "a password or token is not sent without encryption; \
                 begin with the cluster's {CA_FILE}, or call allow_plain"
            )));
        }
        Ok(())
    }

    /// Whether a secret would be sent unencrypted, without leave.
    pub(in crate::shell) fn would_expose_login(&self) -> bool {
        self.login.is_some() && self.config.is_none() && !self.allows_plain
    }

    pub(in crate::shell) fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    /// Begins a TLS session, unless these credentials do not encrypt.
    pub(in crate::shell) fn session(&self) -> Result<Option<ClientConnection>, String> {
        let Some(config) = &self.config else { return Ok(None) };
        let name = pem::server_name(self.member_name.as_deref().unwrap_or(MEMBER_NAME))?;
        ClientConnection::new(Arc::clone(config), name).map(Some).map_err(|error| error.to_string())
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Credentials");
        shown.field("encrypts", &self.config.is_some()).field("login", &self.login).finish_non_exhaustive()
    }
}

fn usage(text: String) -> Error {
    Error::new(ErrorKind::Usage, text)
}
