//! The options of TLS that both servers have.

use super::config;
use super::folder::Tls;
use super::keys::Dates;
use crate::certificate::MEMBER_NAME;
use getopts::{Matches, Options};
use std::path::PathBuf;

/// The values of `--tls` and `--member-name`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    /// The folder of certificates; `None` for a server without TLS.
    pub dir: Option<PathBuf>,
    /// The DNS name that makes a certificate a member's.
    pub member_name: String,
    /// Who checks the dates of clients' certificates.
    pub dates: Dates,
    /// The hosts that the server hands out to clients.
    pub hosts: Vec<String>,
}

impl Settings {
    /// Adds the options to a server's.
    pub fn add_options(options: &mut Options) {
        options
            .optopt(
                "",
                "tls",
                "the directory with ca.pem, cert.pem and key.pem (or ca.crt, tls.crt and tls.key), to encrypt and to \
                 ask for logins; see `gtstore certs`",
                "DIR",
            )
            .optopt(
                "",
                "member-name",
                "the DNS name that the certificates of all servers have, and no others (member.gtstore.internal)",
                "NAME",
            );
    }

    /// Reads the options.
    ///
    /// # Errors
    /// The member name is malformed, or given without a folder.
    pub fn from_matches(matches: &Matches) -> Result<Self, String> {
        let (dir, name) = (matches.opt_str("tls").map(PathBuf::from), matches.opt_str("member-name"));
        if dir.is_none() && name.is_some() {
            return Err("--member-name needs --tls DIR".to_owned());
        }
        let member_name = name.unwrap_or_else(|| MEMBER_NAME.to_owned());
        config::server_name(&member_name).map_err(|why| format!("--member-name: {why}"))?;
        Ok(Self { dir, member_name, dates: Dates::Handshake, hosts: Vec::new() })
    }

    /// Loads the folder, if one is named.
    ///
    /// # Errors
    /// As for [`Tls::load`].
    pub fn load(&self) -> Result<Option<Tls>, String> {
        let Some(dir) = &self.dir else { return Ok(None) };
        let tls =
            Tls::load_with(dir, &self.member_name, self.dates).map_err(|why| format!("--tls: {why}"))?;
        self.hosts.iter().for_each(|host| tls.want_host(host.clone()));
        Ok(Some(tls))
    }
}
