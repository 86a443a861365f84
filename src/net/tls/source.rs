//! A client's TLS settings, and the directory from which they are renewed.
//!
//! There is no thread: the directory is read for each dial, and when a client asks for the generation. Files that
//! cannot be used never replace those in use.

use super::files::Files;
use super::{config, fault};
use crate::limits::TLS_RELOAD_EVERY;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, ClientConfig, Error};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Where a dialer's settings come from. Clones share a directory's state.
#[derive(Clone)]
pub enum Source {
    Fixed(Arc<ClientConfig>),
    Dir(Arc<Mutex<Followed>>),
}

/// A certificate directory, and the files and settings last loaded from it.
pub(super) struct Followed {
    dir: PathBuf,
    files: Files,
    config: Arc<ClientConfig>,
    /// How many times the client's certificate has been replaced.
    generation: u64,
    read_at: Instant,
}

/// The TLS settings built from a client's files.
struct Made {
    config: Arc<ClientConfig>,
    /// Whether the client's certificate, if any, is within its validity period by this machine's clock.
    is_current: bool,
}

impl Source {
    pub(super) fn of_files(files: &Files) -> Result<Self, String> {
        Made::of(files).map(|made| Self::Fixed(made.config))
    }

    pub(super) fn of_dir(dir: &Path) -> Result<Self, String> {
        let (files, Made { config, .. }) = Files::load(dir, Made::of)?;
        // The program may change its working directory. Links stay unresolved, since a renewal may swap them.
        let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
        let followed = Followed { dir, files, config, generation: 0, read_at: Instant::now() };
        Ok(Self::Dir(Arc::new(Mutex::new(followed))))
    }

    /// The settings for a dial.
    pub(super) fn config(&self) -> Arc<ClientConfig> {
        match self {
            Self::Fixed(config) => Arc::clone(config),
            Self::Dir(followed) => {
                let mut followed = lock(followed);
                followed.read();
                Arc::clone(&followed.config)
            }
        }
    }

    /// How many times the client's certificate has been replaced, as of at most [`TLS_RELOAD_EVERY`] ago.
    pub(super) fn generation(&self) -> u64 {
        let Self::Dir(followed) = self else { return 0 };
        let mut followed = lock(followed);
        if followed.files.own.is_some() && followed.read_at.elapsed() >= TLS_RELOAD_EVERY {
            followed.read();
        }
        followed.generation
    }
}

impl Followed {
    fn read(&mut self) {
        self.read_at = Instant::now();
        let Some(files) = Files::read(&self.dir).ok().filter(|files| *files != self.files) else { return };
        // A certificate that is being replaced may be missing for a moment.
        if self.files.own.is_some() && files.own.is_none() {
            return;
        }
        if let Ok(Made { config, is_current: true }) = Made::of(&files) {
            self.generation += u64::from(files.own != self.files.own);
            (self.files, self.config) = (files, config);
        }
    }
}

impl Made {
    fn of(files: &Files) -> Result<Self, String> {
        let roots = config::roots(&files.ca.certificates()?, &files.ca.name)?;
        let of_servers = config::server_verifier(Arc::clone(&roots))?;
        let Some((cert, key)) = &files.own else {
            return Ok(Self { config: config::client_config(of_servers, None)?, is_current: true });
        };
        let identity = config::identity(cert, key)?;
        let (own, others) = identity.cert.split_first().ok_or("there is no certificate")?;
        // Verify our own certificate here, because a server's TLS alert would not say what is wrong with it. Bad dates
        // and an unknown issuer are not errors, because the server has its own clock and may trust other CAs.
        let is_current =
            match config::client_verifier(roots)?.verify_client_cert(own, others, UnixTime::now()) {
                Ok(_)
                | Err(Error::InvalidCertificate(
                    CertificateError::UnknownIssuer | CertificateError::BadSignature,
                )) => true,
                Err(error) if fault::is_about_dates(&error) => false,
                Err(error) => return Err(format!("{} {}", cert.name, fault::of(&error))),
            };
        Ok(Self { config: config::client_config(of_servers, Some(identity))?, is_current })
    }
}

fn lock(followed: &Mutex<Followed>) -> MutexGuard<'_, Followed> {
    followed.lock().unwrap_or_else(PoisonError::into_inner)
}
