//! HEXPIRE, HTTL, HGETEX, HSETEX and the other commands that name the fields of a hash behind FIELDS.

use super::expiry::Unit;
use super::numbers::{at_least, integer};
use super::view::View;
use super::words::{Outcome, is, one_of};
use crate::expiring::Field;
use crate::kind::Kind;
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeMap;

const NO_FIELD: Reply = Reply::Integer(-2);
const NO_EXPIRY: Reply = Reply::Integer(-1);
const UNITS: &[(&str, Unit)] =
    &[("ex", Unit::EX), ("px", Unit::PX), ("exat", Unit::EXAT), ("pxat", Unit::PXAT)];

/// What becomes of a field's expiry. An expiry that is not in the future removes the field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lifetime {
    Keep,
    Persist,
    End(u64),
}

impl Lifetime {
    fn apply(self, field: Field, now_ms: u64) -> Option<Field> {
        let expiry_ms = match self {
            Self::Keep => field.expiry_ms,
            Self::Persist => None,
            Self::End(end_ms) => Some(end_ms),
        };
        Some(Field { expiry_ms, ..field }).filter(|field| field.is_alive(now_ms))
    }
}

/// Parses `key FIELDS count name ...`, and returns the field names. A key that holds no hash is refused first.
fn only_names<'a>(view: &View<'_>, args: &'a [Bytes]) -> Result<&'a [Bytes], Reply> {
    check_kind(view, &args[1])?;
    if !is(&args[2], "fields") {
        return Err(Reply::fixed_error(
            "ERR Mandatory argument FIELDS is missing or not at the right position",
        ));
    }
    match at_least(1, &args[3], "ERR Number of fields must be a positive integer")? == args.len() - 4 {
        true => Ok(&args[4..]),
        false => Err(Reply::fixed_error("ERR The `numfields` parameter must match the number of arguments")),
    }
}

/// The syntax of the FIELDS list in a command that also has options.
struct Listing {
    /// The number of words for each field.
    width: usize,
    /// The least number of words behind FIELDS, and the error for fewer.
    too_short: (usize, &'static str),
    bad_count: &'static str,
}

const WRONG_COUNT: &str = "ERR wrong number of arguments";
const OF_HGETEX: Listing =
    Listing { width: 1, too_short: (1, WRONG_COUNT), bad_count: "ERR invalid number of fields" };
const OF_HSETEX: Listing = Listing { width: 2, ..OF_HGETEX };
const OF_HEXPIRE: Listing = Listing {
    width: 1,
    too_short: (2, "ERR FIELDS requires at least numfields and one field argument"),
    bad_count: "ERR Parameter `numFields` should be greater than 0",
};

impl Listing {
    /// Returns the words of the FIELDS list, which may stand anywhere among the options. `option` is called for each
    /// other word. It takes its argument from the remaining words, and returns whether it knows the word.
    fn parse<'a>(
        &self,
        mut words: &'a [Bytes],
        mut option: impl FnMut(&[u8], &mut &'a [Bytes]) -> Result<bool, Reply>,
    ) -> Result<&'a [Bytes], Reply> {
        let mut fields = None;
        while let Some(word) = words.split_off_first() {
            if !is(word, "fields") {
                if !option(word, &mut words)? {
                    let word = String::from_utf8_lossy(word);
                    return Err(Reply::error(format!("ERR unknown argument: {word:.128}")));
                }
            } else if fields.is_some() {
                return Err(Reply::fixed_error("ERR FIELDS keyword specified multiple times"));
            } else if words.len() < self.too_short.0 {
                return Err(Reply::fixed_error(self.too_short.1));
            } else {
                let count = integer(&words[0]).ok().filter(|count| (1..=i32::MAX.into()).contains(count));
                let count = count.ok_or(Reply::fixed_error(self.bad_count))? as usize;
                let parts = words[1..].split_at_checked(count * self.width);
                let (own, rest) = parts.ok_or(Reply::fixed_error(WRONG_COUNT))?;
                (fields, words) = (Some(own), rest);
            }
        }
        fields.ok_or(Reply::fixed_error("ERR missing FIELDS argument"))
    }
}

fn check_kind(view: &View<'_>, key: &[u8]) -> Result<(), Reply> {
    if view.item(key).is_none_or(|item| item.kind == Kind::Hash) { Ok(()) } else { Err(Reply::WRONG_TYPE) }
}

/// Parses EX and its relatives, or the command's `other` expiry option, into `lifetime`. Returns whether the word is
/// one of them.
fn parse_lifetime(
    (view, args): (&View<'_>, &[Bytes]),
    (word, rest): (&[u8], &mut &[Bytes]),
    other: (&str, Lifetime),
    lifetime: &mut Option<Lifetime>,
) -> Result<bool, Reply> {
    let unit = one_of(word, UNITS).ok();
    if unit.is_none() && !is(word, other.0) {
        return Ok(false);
    }
    if lifetime.is_some() {
        let text = format!("ERR Only one of EX, PX, EXAT, PXAT or {} arguments can be specified", other.0);
        return Err(Reply::error(text));
    }
    *lifetime = Some(match unit {
        Some(unit) => {
            let number = rest.split_off_first().ok_or(Reply::fixed_error("ERR missing expire time"))?;
            Lifetime::End(unit.field_end_ms(view, args, number)?)
        }
        None => other.1,
    });
    Ok(true)
}

/// Builds a reply for each field name in turn, and gives the field the expiry that `decide` returns. A name may repeat.
fn edit_each(
    view: &mut View<'_>,
    (key, names): (&Bytes, &[Bytes]),
    missing: &Reply,
    decide: impl Fn(&Field) -> (Reply, Lifetime),
) -> Outcome {
    let (mut changes, mut replies) = (BTreeMap::<Bytes, Option<Field>>::new(), Vec::new());
    for (name, held) in names.iter().zip(view.fields(key, names)?) {
        let Some(field) = changes.get(name).cloned().unwrap_or(held) else {
            replies.push(missing.clone());
            continue;
        };
        let (reply, lifetime) = decide(&field);
        if lifetime != Lifetime::Keep && (lifetime, field.expiry_ms) != (Lifetime::Persist, None) {
            changes.insert(name.clone(), lifetime.apply(field, view.now_ms()));
        }
        replies.push(reply);
    }
    view.put_fields(key, &Vec::from_iter(changes))?;
    Ok(Reply::Array(replies))
}

pub(crate) fn hexpire(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::EX)
}

pub(crate) fn hpexpire(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::PX)
}

pub(crate) fn hexpireat(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::EXAT)
}

pub(crate) fn hpexpireat(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::PXAT)
}

fn set(view: &mut View<'_>, args: &[Bytes], unit: Unit) -> Outcome {
    const CONDITIONS: [&str; 4] = ["nx", "xx", "gt", "lt"];
    check_kind(view, &args[1])?;
    let (end_ms, mut given) = (unit.field_end_ms(view, args, &args[2])?, [false; 4]);
    let names = OF_HEXPIRE.parse(&args[3..], |word, _| {
        Ok(CONDITIONS.iter().position(|it| is(word, it)).inspect(|&at| given[at] = true).is_some())
    })?;
    if given.iter().filter(|&&is_given| is_given).count() > 1 {
        return Err(Reply::fixed_error("ERR Multiple condition flags specified"));
    }
    let ([nx, xx, gt, lt], done) = (given, if end_ms > view.now_ms() { 1 } else { 2 });
    edit_each(view, (&args[1], names), &NO_FIELD, |field| {
        let is_allowed = match field.expiry_ms {
            None => !xx && !gt,
            Some(held_ms) => !nx && (!gt || end_ms > held_ms) && (!lt || end_ms < held_ms),
        };
        if is_allowed {
            (Reply::Integer(done), Lifetime::End(end_ms))
        } else {
            (false.into(), Lifetime::Keep)
        }
    })
}

pub(crate) fn hpersist(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let names = only_names(view, args)?;
    edit_each(view, (&args[1], names), &NO_FIELD, |field| {
        (field.expiry_ms.map_or(NO_EXPIRY, |_| true.into()), Lifetime::Persist)
    })
}

pub(crate) fn httl(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    tell(view, args, Unit::EX)
}

pub(crate) fn hpttl(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    tell(view, args, Unit::PX)
}

pub(crate) fn hexpiretime(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    tell(view, args, Unit::EXAT)
}

pub(crate) fn hpexpiretime(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    tell(view, args, Unit::PXAT)
}

fn tell(view: &mut View<'_>, args: &[Bytes], unit: Unit) -> Outcome {
    let names = only_names(view, args)?;
    let fields = view.fields(&args[1], names)?;
    let told = |field: Field| field.expiry_ms.map_or(NO_EXPIRY, |end_ms| unit.rounded_up(view, end_ms));
    Ok(Reply::Array(fields.into_iter().map(|field| field.map_or(NO_FIELD, told)).collect()))
}

pub(crate) fn hgetdel(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let names = only_names(view, args)?;
    edit_each(view, (&args[1], names), &Reply::Nil, |field| {
        (Reply::Bulk(field.value.clone()), Lifetime::End(0))
    })
}

pub(crate) fn hgetex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    check_kind(view, &args[1])?;
    let mut lifetime = None;
    let names = OF_HGETEX.parse(&args[2..], |word, rest| {
        parse_lifetime((view, args), (word, rest), ("PERSIST", Lifetime::Persist), &mut lifetime)
    })?;
    let lifetime = lifetime.unwrap_or(Lifetime::Keep);
    edit_each(view, (&args[1], names), &Reply::Nil, |field| (Reply::Bulk(field.value.clone()), lifetime))
}

pub(crate) fn hsetex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (mut lifetime, mut must_exist) = (None, None);
    let words =
        OF_HSETEX.parse(&args[2..], |word, rest| match one_of(word, &[("fnx", false), ("fxx", true)]) {
            Ok(wanted) if must_exist.replace(wanted).is_none() => Ok(true),
            Ok(_) => Err(Reply::fixed_error("ERR Only one of FXX or FNX arguments can be specified")),
            Err(_) => parse_lifetime((view, args), (word, rest), ("KEEPTTL", Lifetime::Keep), &mut lifetime),
        })?;
    let held = view.fields(&args[1], &Vec::from_iter(words.iter().step_by(2)))?;
    if must_exist.is_some_and(|wanted| held.iter().any(|field| field.is_some() != wanted)) {
        return Ok(false.into());
    }
    // If a field is repeated, its last value counts.
    let mut changes = BTreeMap::new();
    for ([name, value], held) in words.as_chunks().0.iter().zip(held) {
        let field = Field { value: value.clone(), expiry_ms: held.and_then(|held| held.expiry_ms) };
        changes.insert(name.clone(), lifetime.unwrap_or(Lifetime::Persist).apply(field, view.now_ms()));
    }
    view.put_fields(&args[1], &Vec::from_iter(changes))?;
    Ok(true.into())
}
