//! The attribute `#[test]` of `tests/system`. It replaces Rust's own there, so that no test can miss the gate.
//!
//! It takes the test's kind, which `tests/system/common/gate.rs` explains: none, `busy`, `timed` or `alone`. Before
//! that may stand `story`, as in `#[test(story, timed)]`. A plain `cargo test` runs only the stories.
//!
//! The kind is appended to the test's name, as in `a_node_is_down_soon__timed`. Tests of different kinds wait for each
//! other, which leaves cores idle, so `.ci/run` selects one kind at a time by that suffix.

use proc_macro::{Delimiter, Group, Ident, TokenStream, TokenTree};

/// Makes a function a system test.
#[proc_macro_attribute]
pub fn test(options: TokenStream, function: TokenStream) -> TokenStream {
    let options = options.to_string();
    let options = Vec::from_iter(options.split_terminator(',').map(str::trim));
    let (ignore, options) =
        options.strip_prefix(&["story"]).map_or((IGNORE, &options[..]), |rest| ("", rest));
    let kind = match options {
        [] => "Light",
        ["busy"] => "Busy",
        ["timed"] => "Timed",
        ["alone"] => "Alone",
        _ => {
            return code(
                r#"compile_error!("a system test takes `story`, and then `busy`, `timed` or `alone`");"#,
            );
        }
    };
    let mut signature = Vec::from_iter(function);
    if let [suffix] = options {
        append_to_name(&mut signature, suffix);
    }
    let Some(TokenTree::Group(body)) = signature.pop() else {
        return code(r#"compile_error!("a system test is a function");"#);
    };

    // The pass is declared first, so it is dropped after all processes of the test have ended.
    let mut gated =
        code(&format!("let _pass = crate::common::gate::enter(crate::common::gate::Kind::{kind});"));
    gated.extend([TokenTree::Group(body)]);
    let mut test = code(&format!("#[::core::prelude::v1::test] {ignore}"));
    test.extend(signature);
    test.extend([TokenTree::Group(Group::new(Delimiter::Brace, gated))]);
    test
}

fn append_to_name(signature: &mut Vec<TokenTree>, suffix: &str) {
    let keyword = signature.iter().position(|token| token.to_string() == "fn");
    if let Some(name) = keyword.and_then(|at| signature.get_mut(at + 1)) {
        *name = Ident::new(&format!("{name}__{suffix}"), name.span()).into();
        signature.splice(..0, code("#[allow(non_snake_case)]"));
    }
}

const IGNORE: &str = r#"#[ignore = "run it with --profile ci -- --include-ignored"]"#;

#[allow(clippy::expect_used, reason = "the texts are this file's own")]
fn code(text: &str) -> TokenStream {
    text.parse().expect("valid tokens")
}
