//! Writes a folder of certificates, so that a crash at any moment leaves a key and a certificate that belong together.
//!
//! ```text
//! 1  key.pem.next    is written before the manager is asked, and used again if the reply is lost
//! 2  cert.pem.next   is written; from here on the new pair counts
//! 3  both are renamed; after a crash the next `Folder::open` does that
//! ```

use gtstore_net::tls::{CA_FILE, CERT_FILE, Credentials, KEY_FILE, Pem, locate};
use gtstore_net::whole_file;
use gtstore_protocol::certificate::{Certificate, MEMBER_NAME};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

const NEXT_KEY_FILE: &str = "key.pem.next";
const NEXT_CERT_FILE: &str = "cert.pem.next";

/// A folder that no other process changes meanwhile.
pub(super) struct Folder {
    dir: PathBuf,
    _lock: File,
}

impl Folder {
    /// Opens the folder, or makes it for its owner alone, and finishes a replacement that was cut off.
    pub(super) fn open(dir: &Path) -> Result<Self, String> {
        let lock = DirBuilder::new().recursive(true).mode(0o700).create(dir).and_then(|()| File::open(dir));
        let lock = lock.map_err(|error| format!("cannot use the directory {}: {error}", dir.display()))?;
        // Some network file systems have no locks. They matter only where processes share a folder.
        let _ = lock.lock();
        let folder = Self { dir: dir.to_owned(), _lock: lock };
        folder.finish()?;
        Ok(folder)
    }

    /// Its certificate, if it has one.
    pub(super) fn certificate(&self) -> Result<Option<Certificate>, String> {
        certificate_in(&self.dir)
    }

    /// The public half of the key for the next certificate.
    pub(super) fn next_key(&self) -> Result<Vec<u8>, String> {
        Ok(key_in(&self.dir.join(NEXT_KEY_FILE))?.public_key_raw().to_vec())
    }

    /// Puts the certificate for [`next_key`](Self::next_key) in place, with that key and these authorities.
    pub(super) fn install(&self, certificate: &str, authorities: &str) -> Result<Certificate, String> {
        parse("the new ca.pem", authorities.as_bytes())?;
        let new = parse("the new certificate", certificate.as_bytes())?;
        let key = read(&self.dir.join(NEXT_KEY_FILE))?;
        Credentials::from_pem(authorities.as_bytes(), Some((certificate.as_bytes(), key.as_bytes())))
            .map_err(|error| format!("the new certificate cannot be used: {}", error.text))?;
        write(&self.dir.join(CA_FILE), authorities, 0o644)?;
        write(&self.dir.join(NEXT_CERT_FILE), certificate, 0o644)?;
        self.finish()?;
        new.into_iter().next().ok_or_else(|| "no certificate was signed".to_owned())
    }

    fn finish(&self) -> Result<(), String> {
        if !self.dir.join(NEXT_CERT_FILE).exists() {
            return Ok(());
        }
        for (next, file) in [(NEXT_KEY_FILE, KEY_FILE), (NEXT_CERT_FILE, CERT_FILE)] {
            let (next, path) = (self.dir.join(next), self.dir.join(file));
            if next.exists() {
                whole_file::rename(&next, &path)
                    .map_err(|error| format!("cannot replace {}: {error}", path.display()))?;
            }
        }
        Ok(())
    }
}

/// The own certificate in a directory, if it has one.
///
/// # Errors
/// Its file cannot be read, or holds none.
pub fn certificate_in(dir: &Path) -> Result<Option<Certificate>, String> {
    let path = locate(dir, CERT_FILE);
    if !path.exists() {
        return Ok(None);
    }
    let bytes = whole_file::read(&path, gtstore_protocol::limits::tls::PEM_BYTES_MAX)
        .map_err(|error| unreadable(&path, &error))?;
    Ok(parse(&path.display().to_string(), &bytes)?.into_iter().next())
}

/// The key in a file. If there is no such file, it gets a P-256 key: all browsers and Redis clients accept that kind.
pub(super) fn key_in(path: &Path) -> Result<KeyPair, String> {
    if path.exists() {
        return KeyPair::from_pem(&read(path)?)
            .map_err(|_| format!("{} holds no key that can be used", path.display()));
    }
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .map_err(|error| format!("cannot make a key: {error}"))?;
    write(path, &key.serialize_pem(), 0o600).map(|()| key)
}

/// Finishes a replacement that was cut off, and otherwise touches nothing.
pub(crate) fn mend(dir: &Path) -> Result<(), String> {
    if dir.join(NEXT_CERT_FILE).exists() { Folder::open(dir).map(drop) } else { Ok(()) }
}

/// The certificates in a PEM file; at least one.
///
/// # Errors
/// The file cannot be read, or holds none.
pub fn read_certificates(path: &Path) -> Result<Vec<Certificate>, String> {
    let bytes = whole_file::read_any(path, gtstore_protocol::limits::tls::PEM_BYTES_MAX)
        .map_err(|error| unreadable(path, &error))?;
    parse(&path.display().to_string(), &bytes)
}

/// `name` stands for the text in errors.
pub(super) fn parse(name: &str, pem: &[u8]) -> Result<Vec<Certificate>, String> {
    let all = Pem::new(name, pem).certificates()?;
    all.iter()
        .map(|der| Certificate::read(der, MEMBER_NAME).map_err(|why| format!("{name}: {why}")))
        .collect()
}

/// Reads a file that this module has written. Its limit is that of the manager's reply, which carries `ca.pem`.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let bytes = whole_file::read(path, gtstore_protocol::limits::certs::PEM_BYTES_MAX)
        .map_err(|error| unreadable(path, &error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

pub(super) fn write(path: &Path, text: &str, mode: u32) -> Result<(), String> {
    whole_file::replace(path, text.as_bytes(), mode)
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot read {}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_net::tls::Tls;
    use std::fs;

    #[test]
    fn a_crash_at_any_step_of_a_replacement_leaves_a_pair() {
        let root = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| root.path().join(name));
        for dir in [&old, &new] {
            crate::certs::init(dir, &[], false).unwrap();
        }
        fs::write(old.join(CA_FILE), read(&old.join(CA_FILE)).unwrap() + &read(&new.join(CA_FILE)).unwrap())
            .unwrap();
        let next_key = (&new, KEY_FILE, NEXT_KEY_FILE);
        let next_cert = (&new, CERT_FILE, NEXT_CERT_FILE);
        for (at, (left, counts)) in [
            (vec![next_key], &old),
            (vec![next_key, next_cert], &new),
            (vec![(&new, KEY_FILE, KEY_FILE), next_cert], &new),
        ]
        .into_iter()
        .enumerate()
        {
            let dir = root.path().join(at.to_string());
            fs::create_dir(&dir).unwrap();
            let before = [CA_FILE, CERT_FILE, KEY_FILE].map(|file| (&old, file, file));
            for (source, file, name) in before.into_iter().chain(left) {
                fs::copy(source.join(file), dir.join(name)).unwrap();
            }
            let found = Folder::open(&dir).unwrap().certificate().unwrap();
            assert_eq!(found, Folder::open(counts).unwrap().certificate().unwrap());
            assert!(Tls::load(&dir, MEMBER_NAME).is_ok());
        }
    }

    #[test]
    fn a_certificate_for_another_key_replaces_nothing() {
        let dir = tempfile::tempdir().unwrap();
        crate::certs::init(dir.path(), &[], false).unwrap();
        let [ca, other] = [CA_FILE, "admin/cert.pem"].map(|file| read(&dir.path().join(file)).unwrap());
        let folder = Folder::open(dir.path()).unwrap();
        folder.next_key().unwrap();
        assert!(folder.install(&other, &ca).is_err());
        assert!(Tls::load(dir.path(), MEMBER_NAME).is_ok());
    }

    #[test]
    fn a_second_attempt_offers_the_same_key() {
        let dir = tempfile::tempdir().unwrap();
        let offer = || Folder::open(dir.path()).unwrap().next_key().unwrap();
        assert_eq!(offer(), offer());
    }
}
