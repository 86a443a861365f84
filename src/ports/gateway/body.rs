//! Parses JSON request bodies.
//!
//! Two bytes of input such as `0,` become a [`Value`] of about a hundred bytes, so values are counted before parsing.

use super::problem::wrong;
use crate::limits::HTTP_JSON_VALUES_MAX;
use gtstore_protocol::http::Response;
use serde_json::Value;

pub(super) fn json(body: &[u8]) -> Result<Value, Response> {
    if values_at_most(body) > HTTP_JSON_VALUES_MAX {
        return Err(wrong(&format!("the body has more than {HTTP_JSON_VALUES_MAX} values")));
    }
    serde_json::from_slice(body).map_err(|error| wrong(&format!("not JSON: {error}")))
}

/// Extracts the list `name`, which must be the only field.
pub(super) fn list(body: &[u8], name: &str) -> Result<Vec<Value>, Response> {
    if let Value::Object(mut fields) = json(body)?
        && let Some(Value::Array(list)) = fields.remove(name)
        && fields.is_empty()
    {
        return Ok(list);
    }
    Err(wrong(&format!("the body is an object with a list of \"{name}\", and nothing else")))
}

/// Upper bound on the number of JSON values: each but the first follows a comma or an opening bracket.
fn values_at_most(text: &[u8]) -> usize {
    let (mut count, mut is_string, mut is_escaped) = (1, false, false);
    for &byte in text {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_string,
            b'"' => is_string = !is_string,
            b',' | b'[' | b'{' if !is_string => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::limits::HTTP_BODY_BYTES_MAX;

    #[test]
    fn no_body_becomes_much_more_than_its_bytes() {
        for small in ["[],", "{},", "0,", "\"\\\"\","] {
            let many = small.repeat(HTTP_BODY_BYTES_MAX / 5);
            let told = list(format!("{{\"list\":[{many}0]}}").as_bytes(), "list");
            assert!(told.is_err_and(|no| no.body.ends_with(b"values\"}\n")), "{small}");
        }
        let deep = "[".repeat(HTTP_BODY_BYTES_MAX);
        assert!(list(deep.as_bytes(), "list").is_err());
        let text = ",[{\\\"".repeat(HTTP_JSON_VALUES_MAX);
        assert_eq!(
            list(format!("{{\"list\":[\"{text}\"]}}").as_bytes(), "list").map(|list| list.len()),
            Ok(1)
        );
    }

    #[test]
    fn a_misspelt_name_is_not_passed_over() {
        for body in ["", "[]", "{}", r#"{"list":1}"#, r#"{"list":[],"lists":[]}"#] {
            assert!(list(body.as_bytes(), "list").is_err(), "{body}");
        }
    }
}
