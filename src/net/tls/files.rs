//! Finds and reads the files of a TLS directory, under their own names or those of a Kubernetes secret.

use super::pem::Pem;
use crate::limits::PEM_SETTLE;
use crate::whole_file;
use gtstore_protocol::limits::tls::PEM_BYTES_MAX;
use std::path::{Path, PathBuf};

/// The file with the certificates of the trusted CAs.
pub const CA_FILE: &str = "ca.pem";
/// The file with this process's certificate, followed by any intermediate ones.
pub const CERT_FILE: &str = "cert.pem";
/// The file with the private key of this process's certificate.
pub const KEY_FILE: &str = "key.pem";

/// The name that cert-manager gives each file.
const SECRET_NAMES: [(&str, &str); 3] = [(CA_FILE, "ca.crt"), (CERT_FILE, "tls.crt"), (KEY_FILE, "tls.key")];

/// The contents of a directory.
#[derive(PartialEq)]
pub struct Files {
    pub(super) ca: Pem,
    /// The certificate and its key.
    pub(super) own: Option<(Pem, Pem)>,
}

/// The path of the CA, certificate or key file. The usual name is used unless only cert-manager's name exists.
#[must_use]
pub fn locate(dir: &Path, file: &'static str) -> PathBuf {
    dir.join(name_in(dir, file))
}

fn name_in(dir: &Path, file: &'static str) -> &'static str {
    let other = SECRET_NAMES.iter().find(|names| names.0 == file).map(|names| names.1);
    other.filter(|other| !dir.join(file).exists() && dir.join(other).exists()).unwrap_or(file)
}

impl Files {
    pub(super) fn read(dir: &Path) -> Result<Self, String> {
        let ca = read(dir, CA_FILE)?;
        let has_own = [CERT_FILE, KEY_FILE].into_iter().any(|file| locate(dir, file).exists());
        let own = if has_own { Some((read(dir, CERT_FILE)?, read(dir, KEY_FILE)?)) } else { None };
        Ok(Self { ca, own })
    }

    /// Reads the files and builds a value from them with `make`. On failure it tries once more after a pause, because a
    /// renewal replaces the files one at a time.
    pub(super) fn load<T>(
        dir: &Path,
        make: impl Fn(&Self) -> Result<T, String>,
    ) -> Result<(Self, T), String> {
        let attempt = || {
            let files = Self::read(dir)?;
            let made = make(&files).map_err(|why| format!("{}: {why}", dir.display()))?;
            Ok((files, made))
        };
        attempt().or_else(|_: String| {
            std::thread::sleep(PEM_SETTLE);
            attempt()
        })
    }
}

fn read(dir: &Path, file: &'static str) -> Result<Pem, String> {
    let name = name_in(dir, file);
    let path = dir.join(name);
    match whole_file::read(&path, PEM_BYTES_MAX) {
        Ok(bytes) => Ok(Pem::new(name, &bytes)),
        Err(_) if dir.is_file() => {
            Err(format!("{} is a file; name the directory that has {file}", dir.display()))
        }
        Err(_) if file == CA_FILE && matches!(path.try_exists(), Ok(false)) => Err(format!(
            "there is no {}. Check the directory's name, or copy {CA_FILE} there from the manager's --tls \
             directory; it is not secret. With an invitation, 'gtstore certs join DIR' fetches it",
            path.display()
        )),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}
