//! Tests with random inputs: each replacement for a part of Lua behaves like the original, and the codecs round-trip.

use mlua::Lua;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};

use super::{LIMITS, SHOW, describe, run_with, sandbox};
use crate::{Limits, Sandbox};

fn check<S: Strategy>(cases: u32, inputs: S, test: impl Fn(S::Value)) {
    let mut runner = TestRunner::new(Config { cases, failure_persistence: None, ..Config::default() });
    let result = runner.run(&inputs, |input| {
        test(input);
        Ok(())
    });
    result.unwrap();
}

/// Asserts that a script gives the same result in the sandbox as in an unmodified Lua.
fn assert_as_in_lua(sandbox: &Sandbox, plain: &Lua, text: &str, args: &[&[u8]]) {
    let strings = args.iter().map(|arg| plain.create_string(arg).unwrap());
    plain.globals().set("ARGV", plain.create_sequence_from(strings).unwrap()).unwrap();
    let expected: String = plain.load(text).set_name("@user_script").call(()).unwrap();
    assert_eq!(describe(run_with(sandbox, text, args, Limits { steps: usize::MAX, ..LIMITS })), expected);
}

fn pieces(from: &'static [&'static str], count_max: usize) -> impl Strategy<Value = String> {
    vec(select(from), 0..=count_max).prop_map(|pieces| pieces.concat())
}

#[test]
fn patterns_match_as_in_lua() {
    const PATTERN: &[&str] = &[
        "a", "b", "a", ".", "%a", "%d", "%S", "%z", "%p", "[ab]", "[^a]", "[a-c%d]", "*", "+", "-", "?", "(",
        ")", "()", "(.)", "(a*)", "^", "$", "%1", "%2", "%b()", "%b", "%f[a]", "%f", "[", "]", "%", "\0",
    ];
    const SUBJECT: &[&str] = &["a", "a", "b", "c", "1", " ", "(", ")", "]", "^", "-", "%", "\0", "\x0b"];
    let text = format!(
        "{SHOW} local s, p, r, n = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4]) \
         local function all() local t = {{}} for a, b in s:gmatch(p) do t[#t + 1] = show(a, b) end return t end \
         local function pick(a, b) return a ~= 'b' and show(a, b) end \
         local function try(f) return show(pcall(f)) end \
         return try(function() return string.find(s, p, n) end) .. try(function() return string.find(s, p, n, 1) end) \
         .. try(function() return string.match(s, p, n) end) .. try(all) \
         .. try(function() return string.gsub(s, p, r) end) .. try(function() return string.gsub(s, p, r, n) end) \
         .. try(function() return string.gsub(s, p, pick) end) .. try(function() return string.gsub(s, p, pick, n) end)"
    );
    let (sandbox, plain) = (sandbox(), Lua::new());
    let inputs =
        (pieces(SUBJECT, 8), pieces(PATTERN, 5), pieces(&["x", "%0", "%1", "%2", "%%", "%"], 2), -4..9_i32);
    check(1000, inputs, |(subject, pattern, template, number)| {
        let number = number.to_string();
        assert_as_in_lua(
            &sandbox,
            &plain,
            &text,
            &[&subject, &pattern, &template, &number].map(|s| s.as_bytes()),
        );
    });
}

#[test]
fn inserted_charges_change_no_result() {
    let expression =
        select(&["a", "b", "'m'", "(...)", "select(-1, ...)", "long", "LONG"][..]).prop_map(String::from);
    let expression = expression.prop_recursive(3, 12, 3, |inner| {
        const FORMS: &[&str] = &[
            "(X .. Y)",
            "(X < Y and Y or X)",
            "tostring(X >= Y)",
            "tostring(not (X <= Y) or Y > X)",
            "(function(...) return X .. Y end)(b, ...)",
            "table.concat({X, Y, ...})",
        ];
        (select(FORMS), inner.clone(), inner).prop_map(|(form, x, y)| form.replace('X', &x).replace('Y', &y))
    });
    const STATEMENTS: &[&str] = &[
        "a = (X):sub(-9) ",
        "if X < Y then b = 'p' elseif Y <= a then b = 'q' else a = b .. 'r' end ",
        "for i = 1, 3 do if X > Y then break end b = i .. 'x' end ",
        "for _, v in ipairs({...}) do local w = v .. X a = (function() return w:sub(1, 5) end)() end ",
        "do local i = 0 while X <= Y and i < 2 do i = i + 1 a = a .. i end end ",
        "do local i = 0 repeat local c = X i = i + 1 until c < Y or i > 2 b = b .. i end ",
    ];
    let statement = (select(STATEMENTS), expression.clone(), expression)
        .prop_map(|(form, x, y)| form.replace('X', &x).replace('Y', &y));
    let (sandbox, plain) = (sandbox(), Lua::new());
    check(200, vec(statement, 1..5), |statements| {
        let text = format!(
            "local function f(...) local a, b, long = 'a', 'z', LONG {} return a .. b end",
            statements.concat()
        );
        let text = text.replace("LONG", &format!("'{}'", "n".repeat(100))) + " return f('u', 'c')";
        assert_as_in_lua(&sandbox, &plain, &text, &[]);
    });
    // Lua fills a table constructor in batches, with one SETLIST instruction each. From the 512th batch on, the batch
    // number is a separate word after the instruction, which the bytecode rewriter must not take for an instruction.
    let large = format!("local a = 'a' local t = {{{}a .. a}} return #t .. t[#t]", "1,".repeat(30_000));
    assert_as_in_lua(&sandbox, &plain, &large, &[]);
    let tail_calls = "local function f(n) if n < 1e5 then return f(n + 1) end return n .. '' end return f(0)";
    assert_as_in_lua(&sandbox, &plain, tail_calls, &[]);
}

#[test]
fn numbers_are_written_as_by_printf() {
    let sandbox = sandbox();
    let text = "local n, digits = struct.unpack('d', ARGV[1]), ARGV[2] cjson.encode_number_precision(digits) \
        local ours, theirs = cjson.encode(n) .. table.concat({n}), ('%.' .. digits .. 'g'):format(n) .. n \
        return ours == theirs or ours .. ' ' .. theirs";
    let scaled = (any::<i32>(), -12..12).prop_map(|(digits, power)| f64::from(digits) * 10_f64.powi(power));
    let halves = (-4000..4000).prop_map(|eighths| f64::from(eighths) / 8.0);
    check(1000, (prop_oneof![any::<f64>(), scaled, halves], 1..=14_u8), |(number, digits)| {
        let digits = digits.to_string();
        assert_eq!(
            describe(run_with(&sandbox, text, &[&number.to_le_bytes(), digits.as_bytes()], LIMITS)),
            "true"
        );
    });
}

#[test]
fn decoding_undoes_encoding() {
    let string = vec(any::<u8>(), 0..40)
        .prop_map(|bytes| format!("'{}'", bytes.iter().map(|byte| format!("\\{byte}")).collect::<String>()));
    let number = (any::<i64>(), 20..64_u32).prop_map(|(bits, shift)| (bits >> shift).to_string());
    let scalar = prop_oneof![
        string.clone(),
        number,
        select(&["true", "false", "0.5", "0.1"][..]).prop_map(String::from)
    ];
    let value = scalar.prop_recursive(3, 40, 20, move |inner| {
        let field = (string.clone(), inner.clone()).prop_map(|(key, value)| format!("[{key}] = {value}"));
        prop_oneof![vec(inner, 0..20), vec(field, 0..20)].prop_map(|parts| format!("{{{}}}", parts.join(",")))
    });
    let sandbox = sandbox();
    check(100, value, |value| {
        let text = format!(
            "local function within(a, b) if type(a) ~= 'table' then return a == b end \
                for k, v in pairs(a) do if not within(v, b[k]) then return false end end return true end \
             local v = {value} local j, m = cjson.decode(cjson.encode(v)), cmsgpack.unpack(cmsgpack.pack(v)) \
             return within(v, j) and within(j, m) and within(m, v)"
        );
        assert_eq!(describe(run_with(&sandbox, &text, &[], LIMITS)), "true");
    });
}

#[test]
fn any_input_gives_a_value_or_a_plain_error() {
    const JSON: &[&str] = &[
        "[", "]", "{", "}", ":", ",", "\"", "\\", "\\u", "d83d", "dc00", "0", "0x", "1", "-", "+", ".", "e",
        "p", "nan", "null", " ", "\0",
    ];
    const FORMAT: &[&str] =
        &["b", "H", "i", "I", "l", "c", "s", "x", "f", "d", "!", ">", "0", "3", "16", "2147483647"];
    let text = "local function try(...) local ok, why = pcall(...) \
            assert(ok or type(why) == 'string' and not why:find('runtime'), why) end \
        try(cjson.decode, ARGV[1]) try(cmsgpack.unpack, ARGV[2]) try(cmsgpack.unpack_limit, ARGV[2], 2, ARGV[4]) \
        try(struct.unpack, ARGV[3], ARGV[2], ARGV[4]) try(struct.pack, ARGV[3], ARGV[4], 1, ARGV[2]) \
        try(struct.size, ARGV[3]) try(bit.tohex, 1, ARGV[4]) try(string.find, ARGV[1], ARGV[2], ARGV[4]) \
        try(table.concat, {}, '', ARGV[4], ARGV[4]) try(math.random, ARGV[4], 5) try(unpack, {}, ARGV[4], ARGV[4]) \
        return true";
    let number = select(&["0", "1", "2", "-1", "-2147483648", "2147483647", "1e300", "-1e300", "nan"][..]);
    let sandbox = sandbox();
    check(
        1000,
        (pieces(JSON, 8), vec(any::<u8>(), 0..24), pieces(FORMAT, 5), number),
        |(json, bytes, format, number)| {
            let args = [json.as_bytes(), &bytes, format.as_bytes(), number.as_bytes()];
            assert_eq!(describe(run_with(&sandbox, text, &args, LIMITS)), "true");
        },
    );
}
