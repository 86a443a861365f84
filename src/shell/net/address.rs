//! The syntax of `HOST:PORT`, with a message for each common mistake.

use crate::limits::ADDR_BYTES_MAX;
use std::net::Ipv6Addr;

/// In an IPv6 address without brackets, a last group below this is taken for part of the address, not for a port.
const BARE_PORT_MIN: u16 = 1024;

/// Checks the syntax of `HOST:PORT` and returns it unchanged.
///
/// # Errors
/// The address is malformed.
pub fn check_addr(text: &str) -> Result<String, String> {
    let shown = text.escape_debug();
    if text.contains("://") {
        return Err(format!(
            "'{shown}' is a URL, not HOST:PORT as in 127.0.0.1:7400. If it is that of the page, its port is the one \
             for HTTP: by default 1000 above the server's own"
        ));
    }
    let (host, port) = text.rsplit_once(':').unwrap_or((text, ""));
    let port = port.parse::<u16>().ok();
    let is_bracketed = host.starts_with('[') && host.ends_with(']');
    // A zone, as in fe80::1%eth0, is the resolver's to check.
    let is_ipv6 = |text: &str| text.split('%').next().is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok());
    let is_bare_with_port = is_ipv6(host) && port.is_some_and(|port| port >= BARE_PORT_MIN);
    let unbracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    if is_ipv6(unbracketed) && !is_bare_with_port && !is_bracketed {
        let ip = unbracketed.escape_debug();
        return Err(format!("'{shown}' is an IPv6 address without a port: write [{ip}]:PORT"));
    }
    if host.is_empty()
        || port.is_none()
        || (host.contains(':') && !is_bracketed && !is_bare_with_port)
        || text.contains(|letter: char| letter.is_control() || letter.is_whitespace())
        || text.len() > ADDR_BYTES_MAX
    {
        return Err(format!("'{shown}' is not HOST:PORT, as in 127.0.0.1:7400"));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mistake_is_told_as_what_it_is() {
        for right in ["n1:80", "[::1]:7", "[fe80::1%eth0]:7401", "::1:7403", "2001:db8::7:17401"] {
            assert_eq!(check_addr(right).as_deref(), Ok(right));
        }
        for (wrong, told) in [
            ("2001:db8::7", "write [2001:db8::7]:PORT"),
            ("2001:db8::1:7", "without a port"),
            ("2001:db8:0:0:0:0:0:7401", "without a port"),
            ("::1", "write [::1]:PORT"),
            ("[::1]", "write [::1]:PORT"),
            ("fe80::a%eth0", "without a port"),
            ("http://127.0.0.1:8400", "HTTP"),
            ("a:b:1", "not HOST:PORT"),
        ] {
            let error = check_addr(wrong).unwrap_err();
            assert!(error.contains(told), "{wrong}: {error}");
        }
    }
}
