//! The origins whose pages may use the API (`--http-origin`), and the CORS headers that tell browsers so.
//!
//! An origin is allowed by exact match. There is no wildcard: in an open cluster it would give the data to
//! every site that a user opens.

use gtstore_protocol::http::{Header, Method, Request, Response};

/// How long a browser may reuse a preflight, in seconds. Each request is checked again anyway.
const PREFLIGHT_SECONDS: &str = "600";

/// The allowed origins, as browsers write them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Origins(Vec<String>);

/// A request's origin, as its position among the allowed ones.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grant(usize);

impl Origins {
    /// Parses a comma-separated list of origins.
    ///
    /// # Errors
    /// The first item that is not `SCHEME://HOST[:PORT]`.
    pub fn parse(list: &str) -> Result<Self, &str> {
        let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
        items.map(|item| normal_form(item).ok_or(item)).collect::<Result<_, _>>().map(Self)
    }

    /// The grant for a request from an allowed origin.
    pub(super) fn grant(&self, request: &Request) -> Option<Grant> {
        let origin = request.header(Header::Origin)?;
        self.0.iter().position(|allowed| origin == *allowed).map(Grant)
    }

    /// Adds the CORS headers that let the requesting page read the response and its headers.
    pub(super) fn share(&self, grant: Option<Grant>, response: Response) -> Response {
        let Some(origin) = grant.and_then(|grant| self.0.get(grant.0)) else { return response };
        response
            .with("Access-Control-Allow-Origin", origin)
            .with("Access-Control-Expose-Headers", "*")
            .with("Vary", "Origin")
    }

    /// The response to a preflight, if the request is one from an allowed origin.
    pub(super) fn preflight(&self, request: &Request) -> Option<Response> {
        if request.method != Method::Options || request.header(Header::PreflightMethod).is_none() {
            return None;
        }
        self.grant(request)?;
        let response = Response { status: 204, ..Response::default() }
            .with("Access-Control-Allow-Methods", "*")
            .with("Access-Control-Allow-Headers", "*, Authorization");
        Some(response.with("Access-Control-Max-Age", PREFLIGHT_SECONDS))
    }
}

/// An origin as in the `Origin` header: in lower case, without a final slash or the scheme's default port.
fn normal_form(text: &str) -> Option<String> {
    let text = text.strip_suffix('/').unwrap_or(text).to_ascii_lowercase();
    let (scheme, authority) = text.split_once("://")?;
    let is_made_of = |part: &str, signs: &str| {
        !part.is_empty()
            && part.chars().all(|letter| letter.is_ascii_alphanumeric() || signs.contains(letter))
    };
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !authority.ends_with(']') => (host, Some(port.parse::<u16>().ok()?)),
        Some(_) | None => (authority, None),
    };
    let is_host = match host.strip_prefix('[') {
        Some(rest) => is_made_of(rest.strip_suffix(']')?, ":"),
        None => is_made_of(host, ".-_"),
    };
    (is_host && is_made_of(scheme, "+.-")).then(|| match (scheme, port) {
        (_, None) | ("http", Some(80)) | ("https", Some(443)) => format!("{scheme}://{host}"),
        (_, Some(port)) => format!("{scheme}://{host}:{port}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_kept_as_browsers_write_them() {
        let origins =
            Origins::parse("HTTP://Localhost:3000/, https://app.example:443,http://[::1],http://[::1]:81");
        let wanted = ["http://localhost:3000", "https://app.example", "http://[::1]", "http://[::1]:81"];
        assert_eq!(origins.unwrap().0, wanted);
    }

    #[test]
    fn a_pattern_or_anything_but_an_origin_is_refused() {
        for wrong in [
            "*",
            "null",
            "app.example",
            "https://*.example",
            "http://a/app",
            "http://a:x",
            "http://",
            "http://a\r\nb",
        ] {
            assert_eq!(Origins::parse(wrong), Err(wrong));
        }
    }
}
