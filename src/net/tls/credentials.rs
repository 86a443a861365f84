//! What a dialer trusts, and how it proves who it is.

use super::config;
use super::files::{CA_FILE, CERT_FILE, Files, KEY_FILE};
use super::pem::Pem;
use super::pinned::Pinned;
use super::source::Source;
use gtstore_protocol::certificate::{Fingerprint, MEMBER_NAME};
use gtstore_protocol::client::{Error, ErrorKind};
use gtstore_protocol::limits::tls::{LOGIN_NAME_BYTES_MAX, SECRET_BYTES_MAX};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::hello::Login;
use rustls::{ClientConfig, ClientConnection};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// The CA that a client trusts, and the certificate, password or token with which it logs in.
///
/// The default is no encryption and no login, which only an open cluster accepts. With a CA, the client never falls
/// back to an unencrypted connection. `Debug` shows no secret.
///
/// ```no_run
/// # mod gtstore { pub use gtstore_client as client; }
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
    source: Option<Source>,
    member_name: Option<String>,
    login: Option<Login>,
    allows_plain: bool,
}

impl Credentials {
    /// Enables TLS, and trusts the CAs in the directory's `ca.pem`. If the directory has `cert.pem` and `key.pem`, the
    /// client logs in with that certificate. The names `ca.crt`, `tls.crt` and `tls.key` work too.
    ///
    /// Renewed files are picked up: a store that is in use reconnects with a new certificate within a second, between
    /// calls. Invalid files never replace those in use.
    ///
    /// # Errors
    /// A file cannot be read, or as for [`from_pem`](Self::from_pem).
    pub fn from_dir(dir: impl AsRef<Path>) -> Result<Self, Error> {
        Source::of_dir(dir.as_ref()).map(Self::of).map_err(usage)
    }

    /// Like [`from_dir`](Self::from_dir), with the contents of `ca.pem`, and of `cert.pem` and `key.pem` if any. They
    /// are never renewed.
    ///
    /// # Errors
    /// A certificate or the key is malformed or not supported, or the key is not the certificate's.
    pub fn from_pem(authorities: &[u8], own: Option<(&[u8], &[u8])>) -> Result<Self, Error> {
        let own = own.map(|(cert, key)| (Pem::new(CERT_FILE, cert), Pem::new(KEY_FILE, key)));
        Source::of_files(&Files { ca: Pem::new(CA_FILE, authorities), own }).map(Self::of).map_err(usage)
    }

    /// Enables TLS, and trusts only the CA with this fingerprint.
    #[doc(hidden)]
    pub fn pinned(authority: Fingerprint) -> Result<Self, Error> {
        let config = config::client_config(Arc::new(Pinned::new(authority)), None).map_err(usage)?;
        Ok(Self::of(Source::Fixed(config)))
    }

    /// The credentials with which a server dials.
    pub(super) fn of_member(config: Arc<ClientConfig>, member_name: &str) -> Self {
        Self { member_name: Some(member_name.to_owned()), ..Self::of(Source::Fixed(config)) }
    }

    fn of(source: Source) -> Self {
        Self { source: Some(source), ..Self::default() }
    }

    /// Logs in with a user's name and password.
    #[must_use]
    pub fn with_password(self, user: impl Into<String>, password: impl Into<String>) -> Self {
        Self { login: Some(Login::Password { user: user.into(), password: Secret::new(password) }), ..self }
    }

    /// Logs in with a token from `gtstore token create`. White space around it is ignored, such as the newline at the
    /// end of a file.
    #[must_use]
    pub fn with_token(self, token: impl Into<String>) -> Self {
        let token: String = token.into();
        Self { login: Some(Login::Token(Secret::new(token.trim()))), ..self }
    }

    /// Expects this DNS name in the servers' certificates, if they run with `--member-name`.
    ///
    /// # Errors
    /// The name is not a DNS name.
    pub fn with_member_name(self, name: &str) -> Result<Self, Error> {
        config::server_name(name).map_err(usage)?;
        Ok(Self { member_name: Some(name.to_owned()), ..self })
    }

    /// Allows a password or token to be sent without encryption, for example to a proxy on the same host. It has no
    /// effect on credentials with a CA.
    #[must_use]
    pub fn allow_plain(self) -> Self {
        Self { allows_plain: true, ..self }
    }

    /// Checks that the login can be sent.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Error> {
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

    /// Whether a password or token would be sent unencrypted although `allow_plain` was not called.
    #[doc(hidden)]
    pub fn would_expose_login(&self) -> bool {
        self.login.is_some() && self.source.is_none() && !self.allows_plain
    }

    #[doc(hidden)]
    pub fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    /// How often the certificate has been replaced in its directory.
    pub(crate) fn generation(&self) -> u64 {
        self.source.as_ref().map_or(0, Source::generation)
    }

    /// Begins a TLS session, unless these credentials do not encrypt.
    pub(crate) fn session(&self) -> Result<Option<ClientConnection>, String> {
        let Some(source) = &self.source else { return Ok(None) };
        let name = config::server_name(self.member_name.as_deref().unwrap_or(MEMBER_NAME))?;
        ClientConnection::new(source.config(), name).map(Some).map_err(|error| error.to_string())
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Credentials");
        shown.field("encrypts", &self.source.is_some()).field("login", &self.login).finish_non_exhaustive()
    }
}

fn usage(text: String) -> Error {
    Error::new(ErrorKind::Usage, text)
}
