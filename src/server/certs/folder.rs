//! Updates a certificate directory so that a crash at any moment leaves a matching key and certificate.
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
/// The content of the `.gitignore` beside a private key. The pattern also covers the next key and half-written drafts.
const IGNORED: &str = "*key.pem*\n";

/// A certificate directory, locked so that no other process changes it.
pub(super) struct Folder {
    dir: PathBuf,
    _lock: File,
}

impl Folder {
    /// Opens and locks the directory, creating it with owner-only access if needed. Finishes an interrupted
    /// replacement.
    pub(super) fn open(dir: &Path) -> Result<Self, String> {
        let lock = DirBuilder::new().recursive(true).mode(0o700).create(dir).and_then(|()| File::open(dir));
        let lock = lock.map_err(|error| format!("cannot use the directory {}: {error}", dir.display()))?;
        // Ignore a failure to lock, because some network file systems have no locks. The lock matters only if several
        // processes share the directory.
        let _ = lock.lock();
        let folder = Self { dir: dir.to_owned(), _lock: lock };
        folder.finish()?;
        Ok(folder)
    }

    /// The certificate in this directory, if there is one.
    pub(super) fn certificate(&self) -> Result<Option<Certificate>, String> {
        certificate_in(&self.dir)
    }

    /// The public half of the key for the next certificate.
    pub(super) fn next_key(&self) -> Result<Vec<u8>, String> {
        Ok(key_in(&self.dir.join(NEXT_KEY_FILE))?.public_key_raw().to_vec())
    }

    /// Installs the certificate for [`next_key`](Self::next_key), together with that key and the given trusted CAs.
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

/// The certificate in a directory's `cert.pem`; `None` if there is no such file.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
pub fn certificate_in(dir: &Path) -> Result<Option<Certificate>, String> {
    let path = locate(dir, CERT_FILE);
    if !path.exists() {
        return Ok(None);
    }
    let bytes = whole_file::read(&path, gtstore_protocol::limits::tls::PEM_BYTES_MAX)
        .map_err(|error| unreadable(&path, &error))?;
    Ok(parse(&path.display().to_string(), &bytes)?.into_iter().next())
}

/// Reads the private key in a file. If the file is missing, creates it with a P-256 key, which all browsers and Redis
/// clients accept.
pub(super) fn key_in(path: &Path) -> Result<KeyPair, String> {
    if path.exists() {
        return KeyPair::from_pem(&read(path)?)
            .map_err(|_| format!("{} holds no key that can be used", path.display()));
    }
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .map_err(|error| format!("cannot make a key: {error}"))?;
    write_key(path, &key.serialize_pem()).map(|()| key)
}

/// Finishes an interrupted replacement of key and certificate, and otherwise changes nothing.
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

/// Parses the certificates in a PEM text. `name` identifies the text in error messages.
pub(super) fn parse(name: &str, pem: &[u8]) -> Result<Vec<Certificate>, String> {
    let all = Pem::new(name, pem).certificates()?;
    all.iter()
        .map(|der| Certificate::read(der, MEMBER_NAME).map_err(|why| format!("{name}: {why}")))
        .collect()
}

/// Reads a file that this module has written. The size limit is that of the manager's reply, which carries `ca.pem`.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let bytes = whole_file::read(path, gtstore_protocol::limits::certs::PEM_BYTES_MAX)
        .map_err(|error| unreadable(path, &error))?;
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// Writes a private key with owner-only access. It also adds a `.gitignore`, unless one exists, because the directory
/// may be in a git checkout or be copied into one.
pub(super) fn write_key(path: &Path, text: &str) -> Result<(), String> {
    let ignore = path.with_file_name(".gitignore");
    if !ignore.exists() {
        write(&ignore, IGNORED, 0o644)?;
    }
    write(path, text, 0o600)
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
    fn every_directory_with_a_key_keeps_it_from_git() {
        let root = tempfile::tempdir().unwrap();
        let [first, second, own] = ["first", "second", "own"].map(|name| root.path().join(name));
        fs::create_dir(&own).unwrap();
        fs::write(own.join(".gitignore"), "*\n").unwrap();
        crate::certs::init(&first, &[], false).unwrap();
        crate::certs::copy_authority(&first, &second).unwrap();
        crate::certs::init(&own, &[], false).unwrap();
        let ignored =
            [first.join("admin"), first, second, own].map(|dir| read(&dir.join(".gitignore")).unwrap());
        assert_eq!(ignored, [IGNORED, IGNORED, IGNORED, "*\n"]);
    }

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
