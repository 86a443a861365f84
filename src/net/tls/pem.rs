//! Parses certificates and keys in PEM. A file in another format is refused with advice on how to convert it.
//!
//! No error quotes the contents of a file, which may be a key.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The text of a PEM file.
#[derive(PartialEq)]
pub struct Pem {
    /// The file's name, for errors.
    pub(super) name: String,
    text: Vec<u8>,
}

impl Pem {
    /// Drops indentation and byte order marks. Files that were joined have a mark at the start of each part.
    pub fn new(name: &str, bytes: &[u8]) -> Self {
        let lines = bytes.split(|&byte| byte == b'\n');
        let lines = lines.map(|line| line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line).trim_ascii());
        Self { name: name.to_owned(), text: lines.collect::<Vec<_>>().join(&b'\n') }
    }

    /// The certificates in the file. It is an error if there are none.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let name = &self.name;
        // Such a block can restrict what the certificate is trusted for. Ignoring the restrictions would trust it for
        // more.
        if self.has("BEGIN TRUSTED CERTIFICATE") {
            return Err(format!(
                "{name} holds a TRUSTED CERTIFICATE, whose trust settings are not supported; \
                 `openssl x509 -in {name}` prints it without them"
            ));
        }
        match CertificateDer::pem_slice_iter(&self.text).collect::<Result<Vec<_>, _>>() {
            Ok(found) if !found.is_empty() => Ok(found),
            Err(_) => Err(self.damaged()),
            Ok(_) if self.has("CERTIFICATE REQUEST-") => {
                Err(format!("{name} holds a certificate request; have a CA sign it"))
            }
            Ok(_) if self.has("BEGIN PKCS7") => {
                Err(format!("{name} holds PKCS #7; convert it with `openssl pkcs7 -print_certs -in {name}`"))
            }
            Ok(_) => Err(self.lacks("certificate", "x509")),
        }
    }

    /// The first private key in the file, in PKCS #8, PKCS #1 or SEC 1 format.
    pub(super) fn key(&self) -> Result<PrivateKeyDer<'static>, String> {
        let name = &self.name;
        if self.has("BEGIN ENCRYPTED PRIVATE KEY") || self.has("Proc-Type: 4,ENCRYPTED") {
            return Err(format!("{name} is encrypted; remove its passphrase with `openssl pkey -in {name}`"));
        }
        match PrivateKeyDer::pem_slice_iter(&self.text).next() {
            Some(key) => key.map_err(|_| self.damaged()),
            None => Err(self.lacks("private key", "pkey")),
        }
    }

    fn has(&self, words: &str) -> bool {
        self.text.windows(words.len()).any(|window| window == words.as_bytes())
    }

    fn damaged(&self) -> String {
        format!("{} has a PEM block that is damaged or cut off; copy the file again", self.name)
    }

    /// The error message for a file that holds no `what` in PEM. `command` is the OpenSSL subcommand that converts it.
    fn lacks(&self, what: &str, command: &str) -> String {
        let name = &self.name;
        match self.text[..] {
            [] => format!("{name} is empty"),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => format!("{name} is in UTF-16; save it as UTF-8"),
            [0x30, ..] if str::from_utf8(&self.text).is_err() => format!(
                "{name} is binary, not PEM; convert DER with `openssl {command} -inform der -in {name}`, \
                 and PKCS #12 with `openssl pkcs12 -nodes -in {name}`"
            ),
            _ => format!("{name} holds no {what} in PEM"),
        }
    }
}
