//! The URL of a running Redis: `redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]`. With `+sentinel` after
//! its scheme, it ends with `HOST[:PORT][,HOST[:PORT]]...[/NAME[/DATABASE]]`.
//!
//! No error or display quotes the URL, because it may hold a password.

use crate::limits::SOURCE_HOST_BYTES_MAX;
use percent_encoding::percent_decode_str;
use std::fmt;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;

const DEFAULT_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;
/// Each scheme, and whether it means TLS.
const SCHEMES: [(&str, bool); 4] = [("redis", false), ("rediss", true), ("valkey", false), ("valkeys", true)];
const FORMS: &str = "the forms are redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE] and \
    redis+sentinel://[[USER:]PASSWORD@]HOST[:PORT],.../NAME[/DATABASE]";

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) is_tls: bool,
    /// A name or an IP address, without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: Option<Vec<u8>>,
    pub(super) password: Option<Vec<u8>>,
    pub(crate) database: Option<u64>,
    /// It is set if the host is a sentinel.
    pub(super) sentinels: Option<Service>,
}

/// A master as its sentinels know it.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Service {
    /// `None` stands for the only one.
    pub(super) name: Option<String>,
    /// The sentinels after the first.
    others: Vec<Peer>,
}

/// The host and port of the source, or of a server that the source or its sentinels have named.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Peer {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    /// Whether an argument is meant as the address of a server, and not as a file. That includes the forms which only
    /// other programs know, since the error for a missing file would repeat their passwords.
    pub(crate) fn is_meant(text: &str) -> bool {
        let is_known = |scheme: &str| SCHEMES.iter().any(|known| known.0 == scheme);
        let has_port = |place: &str| place.rsplit_once(':').is_some_and(|it| it.1.parse::<u16>().is_ok());
        let has_login =
            text.rsplit_once('@').is_some_and(|(login, place)| login.contains(':') || has_port(place));
        let is_like = text.contains("://") || has_login || text.to_ascii_lowercase().contains("password=");
        text.split_once("://").is_some_and(|(scheme, _)| is_known(scheme))
            || is_like && !Path::new(text).exists()
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Self::read(text).map_err(|what| format!("{what}; {FORMS}"))
    }

    fn read(text: &str) -> Result<Self, &'static str> {
        let (scheme, rest) = text.split_once("://").ok_or("the argument is neither a file nor a URL")?;
        let scheme = scheme.to_ascii_lowercase();
        let (scheme, is_of_sentinels) =
            scheme.strip_suffix("+sentinel").map_or((&*scheme, false), |it| (it, true));
        let &(_, is_tls) = SCHEMES.iter().find(|it| it.0 == scheme).ok_or("the URL has an unknown scheme")?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        // If a password among the options has an `@`, its end would be taken for the host.
        let options = login.split_once(['?', ',']).unwrap_or_default().1;
        if rest.contains(['?', '#']) || options.to_ascii_lowercase().contains("password=") {
            return Err("the URL takes no options");
        }
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        let (places, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (name, database) =
            if is_of_sentinels { path.split_once('/').unwrap_or((path, "")) } else { ("", path) };
        let database = (!database.is_empty()).then(|| database.parse()).transpose();
        let database = database.map_err(|_| "the URL's database is not a number")?;
        let port = if is_of_sentinels { SENTINEL_PORT } else { DEFAULT_PORT };
        let mut others =
            places.split(',').map(|place| Peer::of_url(place, port)).collect::<Result<Vec<_>, _>>()?;
        let Peer { host, port } = others.remove(0);
        if !is_of_sentinels && !others.is_empty() {
            return Err("the URL has several hosts, and one node of a Redis Cluster is enough");
        }
        let decoded = |text: &str| (!text.is_empty()).then(|| percent_decode_str(text).collect::<Vec<u8>>());
        let name = decoded(name).map(|name| String::from_utf8_lossy(&name).into_owned());
        let sentinels = is_of_sentinels.then_some(Service { name, others });
        Ok(Self { is_tls, host, port, user: decoded(user), password: decoded(password), database, sentinels })
    }

    /// All servers in the URL.
    pub(super) fn peers(&self) -> Vec<Peer> {
        [self.peer()].into_iter().chain(self.sentinels.iter().flat_map(|it| it.others.clone())).collect()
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
    /// Parses `HOST[:PORT]`, where an IPv6 address is in brackets.
    fn of_url(place: &str, default_port: u16) -> Result<Self, &'static str> {
        let (host, port) = match place.rsplit_once(':').filter(|_| !place.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| "the URL's port is not a number")?),
            None => (place, default_port),
        };
        let bracketed = host.strip_circumfix('[', ']');
        let host = bracketed.or((!host.contains(':')).then_some(host));
        host.and_then(|host| Self::parse(host, &port.to_string())).ok_or("the URL has no valid host")
    }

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
    fn a_url_of_sentinels_has_several_hosts_and_the_name_of_a_master() {
        let address = Address::parse("rediss+sentinel://:a,b#c@one,[::1]:5000/my%20shop/3").unwrap();
        assert_eq!(Vec::from_iter(address.peers().iter().map(Peer::to_string)), ["one:26379", "[::1]:5000"]);
        assert_eq!(
            (address.is_tls, address.database, address.password.unwrap()),
            (true, Some(3), b"a,b#c".into())
        );
        assert_eq!(address.sentinels.unwrap().name.unwrap(), "my shop");
    }

    #[test]
    fn an_error_does_not_show_the_password() {
        for url in [
            "redis://:secret@",
            "redis://ann:secret",
            "redis://:secret@db/x",
            "redis://db?password=secret",
            "redis://db?password=top@secret",
            "redis://db,password=secret",
            "redis+sentinel://db/shop?sentinel_password=secret",
            "redis-sentinel://secret@db#shop",
            "tcp://db?auth=secret",
            "URL=redis://:secret@db",
            "redis:/:secret@db",
            "ann:secret@db",
            "secret@db:6379",
            "db:6379,Password=secret",
        ] {
            assert!(Address::is_meant(url), "{url}");
            assert!(Address::parse(url).is_err_and(|why| !why.contains("secret")), "{url}");
        }
    }
}
