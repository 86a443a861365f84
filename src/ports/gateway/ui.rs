//! Serves the web console's files, which are embedded in the program.

use super::problem::problem;
use super::tags::Conditions;
use super::{Answered, Next};
use gtstore_protocol::http::{Request, Response};

/// The content security policy: same-origin resources only, and no inline scripts, styles or handlers, so that a
/// value rendered as HTML by mistake is harmless.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
                      font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'";

/// An embedded file.
struct File {
    /// Its path below `ui/`.
    name: &'static str,
    media_type: &'static str,
    bytes: &'static [u8],
}

/// The files below `ui/`, as the crate's `build.rs` lists them.
const FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/ui_files.rs"));

pub(super) fn file(request: &Request, name: &[u8]) -> Answered {
    let Some(file) = FILES.iter().find(|file| file.name.as_bytes() == name) else {
        return Err(problem(404, "no_route", "the web console has no such file"));
    };
    let response = Conditions::of(request).apply(Response::new(200, file.media_type, file.bytes));
    Ok(Next::Respond(response.with("Content-Security-Policy", POLICY).with("Referrer-Policy", "no-referrer")))
}
