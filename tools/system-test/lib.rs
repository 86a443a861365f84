//! The attribute `#[test]` of `tests/system`. It replaces Rust's own there, so that no test can miss the gate.
//!
//! | Attribute | The test |
//! |---|---|
//! | `#[test]` | mostly waits, and runs beside others |
//! | `#[test(busy)]` | keeps a core busy, with a browser or with one client that never rests |
//! | `#[test(alone)]` | makes load with many clients, or bounds wall time, and so takes the whole machine |
//! | `#[test(story)]`, `#[test(story, alone)]` | is also run by a plain `cargo test`, which ignores all others |
//!
//! `tests/system/common/gate.rs` admits the tests. A test that runs alone waits until all others have ended, which
//! leaves cores idle. Its name therefore gets the suffix `__alone`, by which `.ci/run` runs all such tests in one row.

use proc_macro::{Delimiter, Group, Ident, TokenStream, TokenTree};

/// Makes a function a system test.
#[proc_macro_attribute]
pub fn test(options: TokenStream, function: TokenStream) -> TokenStream {
    let (ignore, share) = match options.to_string().replace(' ', "").as_str() {
        "" => (IGNORE, "Light"),
        "busy" => (IGNORE, "Busy"),
        "alone" => (IGNORE, "Alone"),
        "story" => ("", "Light"),
        "story,busy" => ("", "Busy"),
        "story,alone" => ("", "Alone"),
        _ => return code(r#"compile_error!("a system test takes `story`, and then `busy` or `alone`");"#),
    };
    let mut signature = Vec::from_iter(function);
    if share == "Alone" {
        mark_name(&mut signature);
    }
    let Some(TokenTree::Group(body)) = signature.pop() else {
        return code(r#"compile_error!("a system test is a function");"#);
    };

    // The pass is declared first, so it is dropped after all processes of the test have ended.
    let mut gated =
        code(&format!("let _pass = crate::common::gate::enter(crate::common::gate::Share::{share});"));
    gated.extend([TokenTree::Group(body)]);
    let mut test = code(&format!("#[::core::prelude::v1::test] {ignore}"));
    test.extend(signature);
    test.extend([TokenTree::Group(Group::new(Delimiter::Brace, gated))]);
    test
}

/// Appends `__alone` to the function's name.
fn mark_name(signature: &mut Vec<TokenTree>) {
    let keyword = signature.iter().position(|token| token.to_string() == "fn");
    if let Some(name) = keyword.and_then(|at| signature.get_mut(at + 1)) {
        *name = Ident::new(&format!("{name}__alone"), name.span()).into();
        signature.splice(..0, code("#[allow(non_snake_case)]"));
    }
}

const IGNORE: &str = r#"#[ignore = "--include-ignored runs it"]"#;

#[allow(clippy::expect_used, reason = "the texts are this file's own")]
fn code(text: &str) -> TokenStream {
    text.parse().expect("valid tokens")
}
