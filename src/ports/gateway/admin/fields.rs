//! The fields of a JSON body. An unknown field is an error, so that a misspelt right or expiry is not ignored.

use crate::gateway::body;
use crate::gateway::problem::wrong;
use gtstore_protocol::http::Response;
use gtstore_protocol::text::quoted;
use serde_json::{Map, Value};
use std::fmt::Display;
use std::str::FromStr;

/// The fields that have not been taken yet. Each method takes one, and returns `None` if it is absent.
pub(super) struct Fields(Map<String, Value>);

type Taken<T> = Result<Option<T>, Response>;

impl Fields {
    /// An empty body has no fields.
    pub(super) fn of(bytes: &[u8]) -> Result<Self, Response> {
        match (!bytes.is_empty()).then(|| body::json(bytes)).transpose()? {
            None => Ok(Self(Map::new())),
            Some(Value::Object(fields)) => Ok(Self(fields)),
            Some(_) => Err(wrong("the body is a JSON object")),
        }
    }

    pub(super) fn text(&mut self, name: &str) -> Taken<String> {
        self.take(name, "a text", |value| value.as_str().map(str::to_owned))
    }

    pub(super) fn flag(&mut self, name: &str) -> Taken<bool> {
        self.take(name, "true or false", Value::as_bool)
    }

    pub(super) fn positive<T: TryFrom<u64>>(&mut self, name: &str) -> Taken<T> {
        let read = |value: &Value| value.as_u64().filter(|&number| number > 0)?.try_into().ok();
        self.take(name, "a whole number above 0, and within its range", read)
    }

    /// A list of at most `most` texts, parsed.
    pub(super) fn list<T: FromStr<Err: Display>>(&mut self, name: &str, most: usize) -> Taken<Vec<T>> {
        let read = |value: &Value| -> Option<Result<Vec<T>, T::Err>> {
            let items = value.as_array().filter(|items| items.len() <= most)?;
            items.iter().map(|item| item.as_str().map(str::parse)).collect()
        };
        let list = self.take(name, &format!("a list of at most {most} texts"), read)?;
        list.transpose().map_err(|why| wrong(&format!("{name}: {why}")))
    }

    /// Takes a field that may also be null. The result is `None` if the field is absent, and `Some(None)` if it is
    /// null.
    pub(super) fn nullable<T>(
        &mut self,
        name: &str,
        take: fn(&mut Self, &str) -> Taken<T>,
    ) -> Taken<Option<T>> {
        match self.0.get(name) {
            Some(Value::Null) => Ok(self.0.remove(name).map(|_| None)),
            Some(_) | None => Ok(take(self, name)?.map(Some)),
        }
    }

    pub(super) fn finish(&self) -> Result<(), Response> {
        let unknown =
            |name: &String| Err(wrong(&format!("there is no field {} here", quoted(name.as_bytes()))));
        self.0.keys().next().map_or(Ok(()), unknown)
    }

    /// Takes a field, which must have the described `form`. The error never quotes the value, which may be a password.
    fn take<T>(&mut self, name: &str, form: &str, read: impl FnOnce(&Value) -> Option<T>) -> Taken<T> {
        self.0
            .remove(name)
            .map(|value| read(&value).ok_or_else(|| wrong(&format!("{name} is {form}"))))
            .transpose()
    }
}
