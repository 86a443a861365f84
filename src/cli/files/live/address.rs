//! The URL of a running Redis: `redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]`.
//!
//! No error or display quotes the URL, because it may hold a password.

use crate::limits::SOURCE_HOST_BYTES_MAX;
use percent_encoding::percent_decode_str;
use std::fmt;
use std::net::{IpAddr, ToSocketAddrs};

const DEFAULT_PORT: u16 = 6379;
/// Each scheme, and whether it means TLS.
const SCHEMES: [(&str, bool); 4] =
    [("redis://", false), ("rediss://", true), ("valkey://", false), ("valkeys://", true)];

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) is_tls: bool,
    /// A name or an IP address, without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: Option<Vec<u8>>,
    pub(super) password: Option<Vec<u8>>,
    pub(crate) database: Option<u64>,
}

/// The host and port of the source, or of a server that the source or its sentinels have named.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Peer {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    /// Whether an argument is meant as such a URL, and not as a file.
    pub(crate) fn is_meant(text: &str) -> bool {
        SCHEMES.iter().any(|(scheme, _)| text.starts_with(scheme))
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let wrong =
            |what: &str| format!("{what}; the form is redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]");
        let known = SCHEMES.iter().find_map(|&(scheme, is_tls)| Some((text.strip_prefix(scheme)?, is_tls)));
        let (rest, is_tls) = known.ok_or_else(|| wrong("the URL has an unknown scheme"))?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        let (place, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = (!database.is_empty()).then(|| database.parse()).transpose();
        let database = database.map_err(|_| wrong("the URL's database is not a number"))?;
        let (host, port) = match place.rsplit_once(':').filter(|_| !place.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| wrong("the URL's port is not a number"))?),
            None => (place, DEFAULT_PORT),
        };
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(bracketed) => bracketed,
            None if host.is_empty() || host.contains([':', '?']) => {
                return Err(wrong("the URL has no valid host"));
            }
            None => host,
        };
        let decoded = |text: &str| (!text.is_empty()).then(|| percent_decode_str(text).collect());
        Ok(Self {
            is_tls,
            host: host.to_owned(),
            port,
            user: decoded(user),
            password: decoded(password),
            database,
        })
    }

    pub(super) fn peer(&self) -> Peer {
        Peer { host: self.host.clone(), port: self.port }
    }

    /// The host as it was given, and each IP address that it has.
    pub(super) fn aliases(&self) -> Vec<Peer> {
        let resolved = (self.host.as_str(), self.port).to_socket_addrs().into_iter().flatten();
        resolved.map(|it| Peer { host: it.ip().to_string(), port: it.port() }).chain([self.peer()]).collect()
    }
}

impl Peer {
    /// Returns `None` unless the words are a host and a port at which a server can listen.
    pub(super) fn parse(host: &str, port: &str) -> Option<Self> {
        let is_host = (1..=SOURCE_HOST_BYTES_MAX).contains(&host.len())
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".:-_%".contains(&byte));
        let port = port.parse().ok().filter(|&port| is_host && port != 0)?;
        Some(Self { host: host.to_owned(), port })
    }

    /// The address from here of a server that `teller` has named. Loopback means the teller's machine.
    pub(super) fn seen_from(self, teller: &Peer) -> Self {
        let is_loopback =
            |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        match is_loopback(&self.host) && !is_loopback(&teller.host) {
            true => Self { host: teller.host.clone(), ..self },
            false => self,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.peer().fmt(out)
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(out, "[{host}]:{port}") } else { write!(out, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_the_forms_that_redis_cli_takes() {
        let shown = |url: &str| {
            let address = Address::parse(url).unwrap();
            let text = |word: &Option<Vec<u8>>| String::from_utf8(word.clone().unwrap_or_default()).unwrap();
            format!("{address} {}:{} {:?}", text(&address.user), text(&address.password), address.database)
        };
        assert_eq!(shown("redis://db"), "db:6379 : None");
        assert_eq!(shown("redis://secret@db:7000/"), "db:7000 :secret None");
        assert_eq!(shown("rediss://:a@b/c@[::1]/3"), "[::1]:6379 :a@b/c Some(3)");
        assert_eq!(shown("valkey://ann:p%3Aw@[::1]:1"), "[::1]:1 ann:p:w None");
    }

    #[test]
    fn an_error_does_not_show_the_password() {
        for url in
            ["redis://:secret@", "redis://ann:secret", "redis://:secret@db/x", "redis://db?password=secret"]
        {
            assert!(Address::parse(url).is_err_and(|why| !why.contains("secret")), "{url}");
        }
    }
}
