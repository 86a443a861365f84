//! Tests that no script exceeds its limits on time and memory, and that the sandbox still works afterwards.

use std::cell::Cell;

use super::{LIMITS, NONE, describe, outcome, run_with, sandbox};
use crate::Limits;
use crate::limits::{BRANCHES_MAX, SCRIPT_BYTES_MAX};

#[test]
fn an_endless_script_ends_wherever_it_hides() {
    let sandbox = sandbox();
    for text in [
        "while true do end",
        "local function f() return f() end f()",
        "while true do pcall(function() while true do end end) end",
        "pcall(pcall, pcall, function() while true do end end) return 1",
        "xpcall(function() while true do end end, function() while true do end end) return 1",
        "xpcall(error, function() while true do end end) return 1",
        "pcall(error, setmetatable({}, {__index = function() while true do end end}))",
        "pcall(string.gsub, 'a', 'a', function() while true do end end) return 1",
        "pcall(table.sort, {1, 2}, function() while true do end end) return 1",
        "pcall(string.find, ('a'):rep(300), ('a-'):rep(8) .. 'b') return 1",
        "return ('a'):rep(40):match(('a?'):rep(40) .. ('a'):rep(40) .. 'b')",
        "for _ in ('('):rep(1e5):gmatch('%b()') do end",
        "return ('a'):rep(1e5):gsub('a*b', '')",
        "table.insert({}, -2^31, 1)",
        "table.insert({}, 2^31 + 2^32, 1) table.insert({}, 0/0, 1)",
        "local t = {} for i = 1, 12 do t[i] = t end return cmsgpack.pack(t)",
        "pcall(redis.abort) return 1",
        "xpcall(redis.abort, function() return 1 end) return 1",
    ] {
        assert_eq!(outcome(&sandbox, text), "TooLong", "{text}");
        assert_eq!(outcome(&sandbox, "return 1 + 1"), "2");
    }
}

#[test]
fn work_that_grows_with_its_operands_is_charged() {
    let sandbox = sandbox();
    let limits = Limits { steps: usize::MAX, memory_bytes: 64 << 20 };
    let spent = |work: &str| {
        let text = format!(
            "local s, z, t = ('x'):rep(50000), ('x'):rep(50001), {{('x'):rep(5000):byte(1, -1)}} \
             local function f(...) {work} end f(unpack(t))"
        );
        run_with(&sandbox, &text, NONE, limits).unwrap();
        sandbox.budget().spent()
    };
    let idle = spent("");
    for work in [
        "local _ = s .. 'y'",
        "local _ = s < z",
        "local _ = s >= z",
        "local _ = {...}",
        "s:upper()",
        "s:lower()",
        "s:reverse()",
        "s:sub(2)",
        "s:rep(2)",
        "s:byte(1, 5000)",
        "s:find('y', 1, true)",
        "string.format('%s', s)",
        "unpack(t)",
        "table.concat(t)",
        "pcall(table.concat, {s, s, {}})",
        "table.insert(t, 1, 0)",
        "table.remove(t, 1)",
        "table.sort({s, z})",
        "table.sort(t, function() return false end)",
        "table.maxn(t)",
        "table.foreachi(t, math.randomseed)",
        "pcall(error, s)",
        "cjson.encode(s)",
        "pcall(cjson.decode, s)",
        "cmsgpack.pack(t)",
        "struct.size(s)",
    ] {
        assert!(spent(work) > idle + 10_000, "{work}");
    }
}

#[test]
fn a_memory_bomb_ends_and_leaves_the_state_small() {
    let sandbox = sandbox();
    let limits = Limits { steps: usize::MAX, memory_bytes: 4 << 20 };
    for text in [
        "local s = 'x' while true do s = s .. s end",
        "local t = {} while true do t[#t + 1] = {} end",
        "pcall(function() local s = 'x' while true do s = s .. s end end) return 1",
        "xpcall(function() local t = {} for i = 1, 1e9 do t[i] = i end end, tostring) return 1",
        "pcall(string.rep, 'x', 2^40) return 1",
        "pcall(string.rep, 'xxxx', 1e300) return 1",
        "pcall(redis.large, 5e6) return 1",
        "local s = ('x'):rep(1e6) pcall(string.gsub, s, '.', s) return 1",
        "local s = ('x'):rep(1e6) pcall(table.concat, {1, 2, 3, 4, 5, 6}, s) return 1",
        "local t = {('x'):rep(1e4)} for i = 1, 30 do t = {t, t} end pcall(cjson.encode, t) return 1",
        "local t = {('x'):rep(1e4)} for i = 1, 14 do t = {t, t} end pcall(cmsgpack.pack, t) return 1",
        "pcall(cjson.decode, '[' .. ('{},'):rep(2e5) .. '1]') return 1",
        "pcall(cmsgpack.unpack, '\\221\\255\\255\\255\\255' .. ('\\144'):rep(2e5)) return 1",
        "local s = ('x'):rep(1e6) pcall(struct.pack, 'ssssss', s, s, s, s, s, s) return 1",
        "local function f(...) return 1 + f(1, 2, 3, 4, 5, 6, 7, 8, ...) end pcall(f) return 1",
    ] {
        assert_eq!(describe(run_with(&sandbox, text, NONE, limits)), "TooLarge", "{text}");
        assert!(sandbox.lua().used_memory() < 3 << 20, "{text}: {sandbox:?}");
        assert_eq!(outcome(&sandbox, "return #('x'):rep(1e6)"), "1000000");
    }
}

#[test]
fn memory_may_run_out_at_any_allocation() {
    let sandbox = sandbox();
    let text = "local t = {} for i = 1, 8 do \
        t[i] = cjson.decode(cjson.encode({redis.echo(i .. 'a'), (('ab'):rep(i):gsub('a', string.upper))})) \
        xpcall(function() redis.fail({err = i}) end, tostring) pcall(redis.broken) pcall(string.sub) end return #t";
    let outcomes: Vec<_> = (0..300)
        .map(|size| describe(run_with(&sandbox, text, NONE, Limits { memory_bytes: size * size, ..LIMITS })))
        .collect();
    assert!(outcomes.iter().all(|outcome| outcome == "8" || outcome == "TooLarge"), "{outcomes:?}");
    assert_eq!((outcomes[0].as_str(), outcomes[299].as_str()), ("TooLarge", "8"));
}

#[test]
fn garbage_does_not_count_against_a_script() {
    let limits = Limits { steps: usize::MAX, memory_bytes: 4 << 20 };
    let text = "local s = ('x'):rep(3e5) for i = 1, 200 do s = s .. i end return #s";
    assert_eq!(describe(run_with(&sandbox(), text, NONE, limits)), "300492");
}

#[test]
fn dropped_scripts_and_results_are_freed() {
    let sandbox = sandbox();
    let large = run_with(&sandbox, "return ('x'):rep(6e6)", NONE, LIMITS).unwrap();
    drop(large);
    for round in 0..100 {
        sandbox.compile(format!("return '{round}{}'", "x".repeat(100_000)).as_bytes()).unwrap();
        assert!(sandbox.lua().used_memory() < 4 << 20, "{sandbox:?}");
    }
}

#[test]
fn deep_nesting_is_an_error_and_no_crash() {
    let sandbox = sandbox();
    for (text, expected) in [
        ("local function f() return 1 + f() end f()", "stack overflow"),
        ("local function f() assert(pcall(f)) end f()", "stack overflow"),
        ("local function f() ('a'):gsub('a', f) end f()", "stack overflow"),
        ("return ('a'):rep(1e4):match(('a?'):rep(1e4))", "pattern too complex"),
        ("cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))", "too many nested"),
        ("cjson.encode_max_depth(1e9) local t = {} t.t = t cjson.encode(t)", "excessive nesting"),
        ("cmsgpack.unpack(('\\145'):rep(1e5))", "stack overflow"),
        ("cmsgpack.unpack(('\\161a'):rep(1e4))", "too many return values"),
        ("struct.unpack(('c1'):rep(1e4), ('a'):rep(1e4))", "too many results"),
        ("unpack({}, -2^31, 2^31 - 1)", "too many results"),
        ("unpack({}, 0, 2^53)", "too many results"),
    ] {
        let got = describe(run_with(&sandbox, text, NONE, Limits { steps: 1 << 30, memory_bytes: 64 << 20 }));
        assert!(got.contains(expected), "{text}: {got}");
    }
}

#[test]
fn the_memory_limit_outlasts_finalizers_at_the_deepest_c_call() {
    let text = "local json = '[' .. ('{},'):rep(3000) .. '1]' \
        local function dive() if not pcall(dive) then pcall(cjson.decode, json) cjson.decode(json) end end \
        for i = 1, 5 do for j = 1, 20 do cjson.new() end dive() end \
        return #redis.large(2e7)";
    assert_eq!(describe(run_with(&sandbox(), text, NONE, Limits { steps: 1 << 30, ..LIMITS })), "TooLarge");
}

#[test]
fn the_compiler_takes_only_text_of_a_bounded_size() {
    let sandbox = sandbox();
    let error = |text: &[u8]| sandbox.compile(text).unwrap_err();
    assert_eq!(error(b"return +"), "user_script:1: unexpected symbol near '+'");
    assert!(error(&sandbox.lua().load("return 1").into_function().unwrap().dump(false)).contains("binary"));
    assert!(error(&vec![b' '; SCRIPT_BYTES_MAX + 1]).contains("longer than"));
    assert!(error(format!("return a{}", " or a".repeat(BRANCHES_MAX + 1)).as_bytes()).contains("more than"));
    assert!(error(format!("return {}", "(".repeat(10_000)).as_bytes()).contains("too many syntax levels"));
    assert!(error(format!("f({}a .. a)", "1, ".repeat(246)).as_bytes()).contains("too complex"));
    assert!(error(format!("return [{}[", "=".repeat(100_000)).as_bytes()).contains("unfinished long string"));
}

#[test]
fn a_clock_ends_a_run_whose_steps_would_last() {
    let sandbox = sandbox();
    let text = "for i = 1, 1e4 do end return 1";
    assert_eq!(outcome(&sandbox, text), "1");
    let now_ns = Cell::new(0);
    sandbox.watch(move || now_ns.replace(now_ns.get() + 1_000_000));
    assert_eq!(outcome(&sandbox, text), "TooLong");
    assert_eq!(outcome(&sandbox, "for i = 1, 1e3 do end return 1"), "1");
}

#[test]
fn the_clock_also_ends_a_run_among_its_arguments() {
    let (sandbox, now_ns) = (sandbox(), Cell::new(0));
    sandbox.watch(move || now_ns.replace(now_ns.get() + 1_000_000));
    assert_eq!(describe(run_with(&sandbox, "return 1", &[&b"a"[..]; 20_000], LIMITS)), "TooLong");
    assert!(sandbox.budget().spent() < 1_000_000);
}

#[test]
fn the_clock_also_ends_a_run_inside_one_pattern() {
    let sandbox = sandbox();
    let text = "return string.find(string.rep('a', 600), '.-b') or 1";
    assert_eq!(outcome(&sandbox, text), "1");
    let now_ns = Cell::new(0);
    sandbox.watch(move || now_ns.replace(now_ns.get() + 1_000_000_000));
    assert_eq!(outcome(&sandbox, text), "TooLong");
}
