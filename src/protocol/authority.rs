//! Splits `HOST[:PORT]`. The table needs this, so it is apart from `text`, which the client library is built without.

/// `HOST[:PORT]` without its port.
pub fn host_of(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        Some(_) | None => authority,
    }
}
