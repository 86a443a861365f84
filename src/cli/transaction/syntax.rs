//! The text of a transaction: JSON, or the short syntax for people. Only parses; `txn` runs the result.
//!
//! ```text
//! transaction = [ "if" comparison { "and" comparison } ] [ "then" operations ] [ "else" operations ]
//! comparison  = "exists" key | "absent" key | "version" key RELATION N | key RELATION operand
//! operations  = operation { ( ";" | line feed ) operation }
//! key         = [ "@"KEYSPACE ] KEY
//! ```
//!
//! Without `if`, the word `then` may be left out. A word in quotes is never part of the syntax.

use crate::words::{self, Word};
use gtstore_client::{Action, Comparison, Op, Relation, Test, Transaction};
use gtstore_protocol::types::Key;
use gtstore_server::args::span_ms;

/// The words that end a part of a transaction, and so are no key or value unless they are quoted.
const RESERVED: [&str; 6] = ["if", "and", "then", "else", ";", "\n"];
const OPERATIONS: [&str; 9] = ["get", "put", "del", "delete", "incr", "append", "expire", "persist", "ttl"];

/// Whether an argument is a transaction, rather than the name of a file.
pub(super) fn is_transaction(argument: &str) -> bool {
    let argument = argument.trim();
    let opens = |first: &str| ["if", "then", "#"].contains(&first) || OPERATIONS.contains(&first);
    argument.starts_with('{')
        || argument.split_once(char::is_whitespace).is_some_and(|(first, _)| opens(first))
}

/// Reads either form. The error says what was expected, and where.
pub(super) fn parse(text: &str) -> Result<Transaction, String> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let transaction = if text.trim_start().starts_with('{') {
        words::check_count(json_values(text))?;
        let json = serde_json::from_str(text).map_err(|error| format!("this is not JSON: {error}"))?;
        gtstore_admin::transaction::parse(&json)?
    } else {
        Parser { text, words: &words::of_script(text)?, at: 0 }.transaction()?
    };
    if transaction == Transaction::new() {
        return Err("the transaction is empty".to_owned());
    }
    Ok(transaction)
}

/// About how many values a JSON text has: its commas and opening brackets outside strings.
fn json_values(text: &str) -> usize {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let begins_value = |&byte: &u8| {
        is_in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        !is_in_string && matches!(byte, b',' | b'[' | b'{')
    };
    text.bytes().filter(begins_value).count()
}

struct Parser<'a> {
    text: &'a str,
    words: &'a [Word<'a>],
    /// The index of the next word.
    at: usize,
}

impl<'a> Parser<'a> {
    fn transaction(mut self) -> Result<Transaction, String> {
        let mut transaction = Transaction::new();
        if self.take_part("if") {
            transaction.compare.push(self.comparison()?);
            while self.take_part("and") {
                transaction.compare.push(self.comparison()?);
            }
            if !matches!(self.peek(), None | Some("then" | "else")) {
                return Err(self.expected("'and', 'then' or 'else'"));
            }
        }
        self.take_part("then");
        transaction.then = self.operations()?;
        if !transaction.compare.is_empty() && self.take_part("else") {
            transaction.otherwise = self.operations()?;
        }
        match self.peek() {
            None => Ok(transaction),
            Some(_) => Err(self.place() + "there is one 'else' at most, and only after 'if'"),
        }
    }

    fn comparison(&mut self) -> Result<Comparison, String> {
        let kind = ["exists", "absent", "version"].into_iter().find(|kind| self.take(kind));
        let (keyspace, key) = self.key()?;
        let test = match kind {
            Some("version") => {
                let relation = self.relation()?;
                Test::Version { relation, version: self.parsed("a version", |text| text.parse().ok())? }
            }
            Some(kind) => Test::Exists(kind == "exists"),
            None => self.relation_and_operand()?,
        };
        Ok(Comparison::new(key, test).in_keyspace(keyspace))
    }

    fn relation(&mut self) -> Result<Relation, String> {
        self.parsed("one of = != < <= > >= between blanks", |text| text.parse().ok())
    }

    fn relation_and_operand(&mut self) -> Result<Test, String> {
        let relation = self.relation()?;
        // Compared as text, 1.5 or an integer that is too large would give a wrong answer without a warning.
        let is_numeral =
            |typed: &str| typed.ends_with(|last: char| last.is_ascii_digit()) && typed.parse::<f64>().is_ok();
        if self.peek().is_some_and(is_numeral) {
            let number = self.parsed("a 64-bit integer, or text in quotes", |text| text.parse().ok())?;
            return Ok(Test::Number { relation, number });
        }
        Ok(Test::Value { relation, value: self.operand("a number or a value")?.to_owned().into() })
    }

    /// The operations up to `else` or the end.
    fn operations(&mut self) -> Result<Vec<Op>, String> {
        let mut ops = Vec::new();
        loop {
            self.skip_separators();
            if matches!(self.peek(), None | Some("else")) {
                return Ok(ops);
            }
            ops.push(self.operation()?);
            if !matches!(self.peek(), None | Some(";" | "\n" | "else")) {
                return Err(self.expected("';' after the operation"));
            }
        }
    }

    fn operation(&mut self) -> Result<Op, String> {
        let Some(name) = OPERATIONS.into_iter().find(|name| self.take(name)) else {
            return Err(self.expected("get, put, del, incr, append, expire, persist or ttl"));
        };
        let (keyspace, key) = self.key()?;
        let action = match name {
            "put" => Some(Action::Put(self.operand("a value")?.to_owned().into())),
            "append" => Some(Action::Append(self.operand("the text to append")?.to_owned().into())),
            "incr" if matches!(self.peek(), None | Some(";" | "\n" | "else" | "ttl")) => Some(Action::Add(1)),
            "incr" => Some(Action::Add(self.parsed("a 64-bit integer", |text| text.parse().ok())?)),
            "del" | "delete" => Some(Action::Delete),
            "expire" => Some(Action::Expire(self.span_ms()?)),
            "persist" => Some(Action::Persist),
            "ttl" => Some(Action::Ttl),
            _ => None,
        };
        let has_lifetime = matches!(name, "put" | "append" | "incr") && self.take("ttl");
        let ttl_ms = has_lifetime.then(|| self.span_ms()).transpose()?;
        Ok(Op::from_parts(keyspace.to_owned(), Key::copy_from_slice(key.as_ref()), action, ttl_ms))
    }

    /// The keyspace, which is empty if none is named, and the key.
    fn key(&mut self) -> Result<(&'a str, &'a str), String> {
        let keyspace = match self.peek() {
            Some(typed) if typed.starts_with('@') => {
                self.parsed("a keyspace after '@'", |text| text.get(1..).filter(|name| !name.is_empty()))?
            }
            Some(_) | None => "",
        };
        Ok((keyspace, self.operand("a key")?))
    }

    fn span_ms(&mut self) -> Result<u64, String> {
        self.parsed("a span of time, as 1500ms, 10s, 5m, 2h or 1d", |text| span_ms(text).ok())
    }

    fn operand(&mut self, what: &str) -> Result<&'a str, String> {
        self.parsed(what, Some)
    }

    /// Takes the next word if it is not reserved and `read` accepts it.
    fn parsed<T>(&mut self, what: &str, read: impl Fn(&'a str) -> Option<T>) -> Result<T, String> {
        let word = self.words.get(self.at).filter(|word| !RESERVED.contains(&word.typed));
        let value = word.and_then(|word| read(&word.text)).ok_or_else(|| self.expected(what))?;
        self.at += 1;
        Ok(value)
    }

    /// Consumes `word` if it comes next, together with any separators before and after it. Returns whether it was
    /// there.
    fn take_part(&mut self, word: &str) -> bool {
        self.skip_separators();
        let is_there = self.take(word);
        self.skip_separators();
        is_there
    }

    fn skip_separators(&mut self) {
        while self.take(";") || self.take("\n") {}
    }

    fn take(&mut self, word: &str) -> bool {
        let is_next = self.peek() == Some(word);
        self.at += usize::from(is_next);
        is_next
    }

    /// The next word, as it was typed.
    fn peek(&self) -> Option<&'a str> {
        self.words.get(self.at).map(|word| word.typed)
    }

    fn expected(&self, what: &str) -> String {
        let found = match self.peek() {
            None => "the end".to_owned(),
            Some("\n") => "the end of the line".to_owned(),
            Some(typed) => gtstore_protocol::text::quoted(typed.as_bytes()),
        };
        format!("{}expected {what}, but found {found}", self.place())
    }

    /// `line 2: ` for the next word, if the text has several lines.
    fn place(&self) -> String {
        let text = self.text.trim_end();
        let before = self.words.get(self.at).and_then(|word| text.get(..word.start)).unwrap_or(text);
        if text.contains('\n') {
            format!("line {}: ", before.matches('\n').count() + 1)
        } else {
            String::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn one_line_several_lines_and_json_say_the_same() {
        let transfer = Transaction::new()
            .when(Comparison::number("ann", Relation::AtLeast, 30))
            .when(Comparison::exists("bob"))
            .then(Op::increment("ann", -30))
            .then(Op::increment("bob", 30))
            .or_else(Op::get("ann"));
        for text in [
            "if ann >= 30 and exists bob then incr ann -30; incr bob 30 else get ann",
            "# Ann's rent\r\nif ann >= 30\r\n  and exists bob; then\n\
             incr ann -30\n\n  incr bob +30;\nelse\n get ann\n",
            r#" {"compare":[{"key":"ann","relation":">=","number":30},{"key":"bob","exists":true}],
                 "then":[{"op":"incr","key":"ann","by":-30},{"op":"incr","key":"bob","by":30}],
                 "else":[{"op":"get","key":"ann"}]}"#,
        ] {
            assert!(is_transaction(text), "{text}");
            assert_eq!(parse(text).as_ref(), Ok(&transfer), "{text}");
        }
        assert!(!["get", "-", "rent.txt", "my rent.txt", "./get rich"].into_iter().any(is_transaction));
    }

    #[test]
    fn quotes_make_a_word_a_key_or_a_value() {
        let expected = Transaction::new()
            .when(Comparison::value("exists", Relation::Equal, "7"))
            .when(Comparison::value("@ann", Relation::Less, "inf"))
            .then(Op::put("else", "a; b"))
            .then(Op::append("get", ";"));
        let text = r#"if 'exists' = "7" and '@ann' < inf then put 'else' 'a; b';append get \;"#;
        assert_eq!(parse(text), Ok(expected));
    }

    #[test]
    fn every_test_and_operation_takes_a_keyspace() {
        let minute = Duration::from_secs(60);
        let expected = Transaction::new()
            .when(Comparison::absent("a").in_keyspace("x"))
            .when(Comparison::version("b", Relation::NotEqual, 7).in_keyspace("y"))
            .when(Comparison::value("c", Relation::Equal, "paid").in_keyspace("z"))
            .then(Op::put("a", "ttl").with_ttl(minute).in_keyspace("x"))
            .then(Op::increment("n", 1).with_ttl(minute))
            .then(Op::increment("n", 1))
            .or_else(Op::delete("a"))
            .or_else(Op::new("b", Action::Expire(1500)))
            .or_else(Op::new("b", Action::Persist))
            .or_else(Op::new("b", Action::Ttl).in_keyspace("y"));
        let text = "if absent @x a and version @y b != 7 and @z c = paid then put @x a ttl ttl 1m; incr n ttl 1m; \
                    incr n else del a; expire b 1500ms; persist b; ttl @y b";
        assert_eq!(parse(text), Ok(expected));
    }

    #[test]
    fn a_text_of_countless_words_or_any_depth_is_refused() {
        let many = crate::limits::SCRIPT_WORDS_MAX + 1;
        for text in [";".repeat(many), format!("{{\"then\":[{}0]}}", "0,".repeat(many))] {
            assert!(parse(&text).unwrap_err().contains("over the limit"));
        }
        assert!(
            parse(&format!("{{\"then\":{}", "[".repeat(10_000))).unwrap_err().contains("recursion limit")
        );
        let value = ",\\\"".repeat(many);
        assert!(parse(&format!(r#"{{"then":[{{"op":"put","key":"k","value":"{value}"}}]}}"#)).is_ok());
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (text, said) in [
            (" # nothing\n", "the transaction is empty"),
            ("put a", "expected a value, but found the end"),
            ("get a\nput b\nget c", "line 2: expected a value, but found the end of the line"),
            ("put a two words", "expected ';' after the operation, but found \"words\""),
            ("put a 1; drop a", "expected get, put, del"),
            ("if a>=1 then get a", "expected one of = != < <= > >= between blanks, but found \"then\""),
            ("if a < 1.5 then get a", "expected a 64-bit integer, or text in quotes"),
            ("if a = 1 or b = 1 then get a", "expected 'and', 'then' or 'else', but found \"or\""),
            ("if a = 1; put a 2", "expected 'and', 'then' or 'else'"),
            ("if a = 1 then put a else get a", "expected a value, but found \"else\""),
            ("if version a = -1", "expected a version"),
            ("get a else get b", "there is one 'else' at most"),
            ("get @ a", "expected a keyspace after '@'"),
            ("get @ann", "expected a key"),
            ("put a 1 ttl 5", "expected a span of time"),
            ("put a 'b", "no closing '"),
            ("{\"then\":", "this is not JSON"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.starts_with(said), "{text}: {error}");
        }
    }
}
