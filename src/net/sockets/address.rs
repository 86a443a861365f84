//! The syntax of `HOST:PORT`, with a message for each common mistake, and the default port.

use gtstore_protocol::limits::ADDR_BYTES_MAX;
use std::net::Ipv6Addr;

/// The manager's default port. A client also uses it for a host that is given without a port.
pub const MANAGER_PORT: u16 = 7400;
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
            "'{shown}' is a URL, not HOST:PORT as in 127.0.0.1:7400. If it is the web console's, it has the HTTP \
             port: by default 1000 above the server's own"
        ));
    }
    let (host, port) = text.rsplit_once(':').unwrap_or((text, ""));
    let port = port.parse::<u16>().ok();
    let is_bracketed = host.starts_with('[') && host.ends_with(']');
    if let Some(ip) = ipv6_alone(text) {
        return Err(format!(
            "'{shown}' is an IPv6 address without a port: write [{}]:PORT",
            ip.escape_debug()
        ));
    }
    if host.is_empty()
        || port.is_none()
        || (host.contains(':') && !is_bracketed && !is_bare_with_port(text))
        || text.contains(|letter: char| letter.is_control() || letter.is_whitespace())
        || text.len() > ADDR_BYTES_MAX
    {
        return Err(format!("'{shown}' is not HOST:PORT, as in 127.0.0.1:7400"));
    }
    Ok(text.to_owned())
}

/// Turns `HOST[:PORT]` into `HOST:PORT`. An IPv6 address without a port may have brackets or not.
///
/// # Errors
/// The address is malformed.
pub fn with_default_port(text: &str, port: u16) -> Result<String, String> {
    // A resolver would read a number as an IPv4 address.
    if text.parse::<u64>().is_ok() {
        return Err(format!("'{text}' has no host: write HOST:PORT, as in 127.0.0.1:{port}"));
    }
    let whole = match ipv6_alone(text) {
        Some(ip) => format!("[{ip}]:{port}"),
        None if text.contains([':', '/', '[', ']']) => return check_addr(text),
        None => format!("{text}:{port}"),
    };
    // On an error, check the original text, so that the message quotes what the user typed.
    check_addr(&whole).or_else(|_| check_addr(text))
}

/// The IPv6 address without its brackets, if the text is one and has no port.
fn ipv6_alone(text: &str) -> Option<&str> {
    let ip = text.strip_circumfix('[', ']').unwrap_or(text);
    (is_ipv6(ip) && !is_bare_with_port(text)).then_some(ip)
}

/// Whether the text is an IPv6 address and a port without brackets, as in `::1:7403`.
fn is_bare_with_port(text: &str) -> bool {
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port >= BARE_PORT_MIN);
    text.rsplit_once(':').is_some_and(|(host, port)| is_ipv6(host) && is_port(port))
}

/// Whether the text is an IPv6 address. A zone suffix, as in `fe80::1%eth0`, is left for the resolver to check.
fn is_ipv6(text: &str) -> bool {
    text.split('%').next().is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_without_a_port_gets_the_default_port() {
        for (typed, whole) in [
            ("db1", "db1:7400"),
            ("10.0.0.1", "10.0.0.1:7400"),
            ("::1", "[::1]:7400"),
            ("[::1]", "[::1]:7400"),
            ("2001:db8::1:7", "[2001:db8::1:7]:7400"),
            ("[2001:db8::1:7401]", "[2001:db8::1:7401]:7400"),
            ("fe80::a%eth0", "[fe80::a%eth0]:7400"),
            ("db1:80", "db1:80"),
            ("[::1]:80", "[::1]:80"),
            ("::1:7403", "::1:7403"),
        ] {
            assert_eq!(with_default_port(typed, MANAGER_PORT).as_deref(), Ok(whole));
        }
        let long = "h".repeat(ADDR_BYTES_MAX);
        for wrong in ["", "7401", ":7401", "db1:", "db1:x", "db 1", "[db1]", "db1/", "http://db1", &long] {
            let error = with_default_port(wrong, MANAGER_PORT).unwrap_err();
            assert!(error.starts_with(&format!("'{wrong}' ")), "{error}");
        }
    }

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
