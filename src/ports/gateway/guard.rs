//! Protects against other web sites: any page in a browser can reach a port on the browser's machine.
//!
//! - *Host.* A site can point its own name here (DNS rebinding) and so share our origin. Its requests still carry
//!   that name in `Host`, so only known names are accepted. That holds for programs too, because such a page's GET
//!   looks like theirs. IP addresses are safe, since no name was resolved. So is a missing `Host`, as from load
//!   balancers and the two-phase-commit store: browsers always send it. Over TLS, so are the names in the server's
//!   certificate: another site's name fails the browser's handshake.
//! - *Origin.* Cross-site requests are refused, except from the [allowed origins](super::cors), and for following a
//!   link to our page.
//! - *Changes* from a browser need a header that forms and links cannot set. A cross-site script can set it only
//!   after a CORS preflight, which is granted only to the allowed origins.

use super::cors::Origins;
use super::problem::problem;
use core::net::IpAddr;
use gtstore_protocol::http::{Header, Method, Request, Response};
use gtstore_protocol::text::{host_of, quoted};

/// The names accepted in `Host`, in addition to IP addresses.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Hosts {
    names: Vec<String>,
}

impl Hosts {
    /// Accepts `names` and `localhost`.
    #[must_use]
    pub fn new(names: impl IntoIterator<Item = String>) -> Self {
        let names = names.into_iter().chain(["localhost".to_owned()]);
        Self { names: names.map(|name| name.to_ascii_lowercase()).collect() }
    }

    /// Also accepts the host of this `HOST:PORT`.
    #[must_use]
    pub fn and(mut self, addr: &str) -> Self {
        self.names.push(host_of(addr).to_ascii_lowercase());
        self
    }

    fn has(&self, authority: &str) -> bool {
        let host = host_of(authority).to_ascii_lowercase();
        let ip = host.trim_start_matches('[').trim_end_matches(']');
        ip.parse::<IpAddr>().is_ok() || self.names.contains(&host)
    }
}

/// Checks that a request is allowed. `is_page` marks the web console's static files, which hold no data.
pub(super) fn check(
    request: &Request,
    hosts: &Hosts,
    origins: &Origins,
    is_page: bool,
) -> Result<(), Response> {
    let text = |header| request.header(header).map(|value| String::from_utf8_lossy(&value).into_owned());
    let host = text(Header::Host);
    if let Some(host) = host.as_ref().filter(|host| !request.is_host_certified && !hosts.has(host)) {
        let what = format!(
            "{} is not a name of this server: ask by IP address, or start the server with --http-host and that name",
            quoted(host_of(host).as_bytes())
        );
        return Err(problem(421, "unknown_host", &what));
    }
    let (site, origin) = (text(Header::FetchSite), text(Header::Origin));
    let is_ours = |origin: &String| {
        let authority = origin.split_once("://").map(|(_, authority)| authority);
        authority.zip(host.as_ref()).is_some_and(|(authority, host)| {
            // A proxy may drop the port from `Host`. Then `Sec-Fetch-Site` must confirm that the ports are equal.
            let is_same_origin = site.as_deref() == Some("same-origin");
            authority.eq_ignore_ascii_case(host)
                || (is_same_origin && host_of(authority).eq_ignore_ascii_case(host))
        })
    };
    let from_elsewhere = !matches!(site.as_deref(), None | Some("same-origin" | "none"))
        || origin.as_ref().is_some_and(|origin| !is_ours(origin));
    let reads = matches!(request.method, Method::Get | Method::Head);
    if from_elsewhere && !(reads && is_page) && origins.grant(request).is_none() {
        let what = "pages of other sites may not ask this server, unless --http-origin names their origin";
        return Err(problem(403, "other_site", what));
    }
    let changes = !reads && request.method != Method::Options;
    if changes && (site.is_some() || origin.is_some()) && request.header(Header::Page).is_none() {
        let what = "a browser must send the header X-GTStore-Page with changes";
        return Err(problem(403, "header_missing", what));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::http::{Decoder, Part};

    fn status(head: &str, is_page: bool) -> u16 {
        let mut decoder = Decoder::default();
        decoder.extend(format!("{}\r\n\r\n", head.replace('\n', "\r\n")).as_bytes());
        let Ok(Some(Part::Request(request))) = decoder.next_part() else { panic!("no request: {head}") };
        let hosts = Hosts::new(["Node-1.example".to_owned()]).and("N1:7401");
        check(&request, &hosts, &Origins::parse("https://app.example").unwrap(), is_page)
            .map_or_else(|no| no.status, |()| 200)
    }

    #[test]
    fn only_known_names_and_addresses_are_answered() {
        for host in [
            "localhost",
            "LOCALHOST:8401",
            "127.0.0.1:8401",
            "[::1]:8401",
            "10.0.0.7",
            "node-1.example:1",
            "n1:8401",
        ] {
            assert_eq!(status(&format!("GET /v1/about HTTP/1.1\nHost: {host}"), false), 200, "{host}");
        }
        for host in [
            "",
            "n1:7401.example",
            "evil.example",
            "localhost.evil.example:8401",
            "127.0.0.1.evil.example",
            "localhost:x",
        ] {
            assert_eq!(status(&format!("GET / HTTP/1.1\nHost: {host}"), true), 421, "{host}");
        }
    }

    #[test]
    fn a_request_that_names_no_site_is_not_from_a_browser() {
        for request in ["GET /readyz HTTP/1.0", "PUT /v1/kv/k HTTP/1.0", "PUT /?key=k&val=v HTTP/1.1"] {
            assert_eq!(status(request, false), 200, "{request}");
            for from in ["Origin: http://evil.example", "Sec-Fetch-Site: cross-site"] {
                assert_eq!(status(&format!("{request}\n{from}"), false), 403, "{request} {from}");
            }
        }
    }

    #[test]
    fn other_sites_get_nothing_but_a_link_to_the_page() {
        let get = "GET /v1/kv/k HTTP/1.1\nHost: localhost:1\n";
        for (more, wanted) in [
            ("Sec-Fetch-Site: cross-site", 403),
            ("Sec-Fetch-Site: same-site", 403),
            ("Origin: http://evil.example", 403),
            ("Origin: null", 403),
            ("Origin: http://localhost:2", 403),
            ("Origin: http://localhost:1\nSec-Fetch-Site: same-origin", 200),
            ("Sec-Fetch-Site: none", 200),
        ] {
            assert_eq!(status(&format!("{get}{more}"), false), wanted, "{more}");
        }
        assert_eq!(status("GET / HTTP/1.1\nHost: localhost:1\nSec-Fetch-Site: cross-site", true), 200);
    }

    #[test]
    fn a_browser_changes_nothing_without_the_header() {
        let put = "PUT /v1/kv/k HTTP/1.1\nHost: localhost:1";
        let own = "Origin: http://localhost:1\nSec-Fetch-Site: same-origin";
        assert_eq!(status(put, false), 200, "no browser");
        assert_eq!(status(&format!("{put}\n{own}"), false), 403);
        assert_eq!(status(&format!("{put}\n{own}\nX-GTStore-Page: 1"), false), 200);
        let other = "Origin: http://evil.example\nX-GTStore-Page: 1";
        assert_eq!(status(&format!("{put}\n{other}"), false), 403);
    }

    #[test]
    fn an_allowed_origin_is_exempt_from_the_origin_check_alone() {
        let from = |origin: &str| format!("Origin: {origin}\nSec-Fetch-Site: cross-site");
        let (app, get, put) = (from("https://app.example"), "GET /v1/kv/k HTTP/1.1", "PUT /v1/kv/k HTTP/1.1");
        for (head, wanted) in [
            (format!("{get}\nHost: localhost\n{app}"), 200),
            (format!("{put}\nHost: localhost\n{app}\nX-GTStore-Page: 1"), 200),
            (format!("{put}\nHost: localhost\n{app}"), 403),
            (format!("{get}\nHost: app.example\n{app}"), 421),
        ] {
            assert_eq!(status(&head, false), wanted, "{head}");
        }
        for near in
            ["http://app.example", "https://app.example:1", "https://app.example.evil.example", "null"]
        {
            assert_eq!(status(&format!("{get}\nHost: localhost\n{}", from(near)), false), 403, "{near}");
        }
    }

    #[test]
    fn a_port_that_a_proxy_dropped_from_the_host_needs_the_word_of_the_browser() {
        let put = "PUT /v1/kv/k HTTP/1.1\nX-GTStore-Page: 1\n";
        for (more, wanted) in [
            ("Host: n1\nOrigin: https://n1:8443\nSec-Fetch-Site: same-origin", 200),
            ("Host: n1\nOrigin: https://n1:8443\nSec-Fetch-Site: same-site", 403),
            ("Host: n1\nOrigin: http://n1:8080", 403),
            ("Host: n1:1\nOrigin: https://n1:8443\nSec-Fetch-Site: same-origin", 403),
            ("Host: n1\nOrigin: https://evil.example:8443\nSec-Fetch-Site: same-origin", 403),
        ] {
            assert_eq!(status(&format!("{put}{more}"), false), wanted, "{more}");
        }
    }
}
