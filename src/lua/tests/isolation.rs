//! Tests of what a script can reach, of how its errors are reported, and that it leaves no state for the next script.

use mlua::Value;

use super::{LIMITS, NONE, describe, outcome, run_with, sandbox};
use crate::Failure;

#[test]
fn the_globals_are_those_of_the_list() {
    let sandbox = sandbox();
    let names = "local t = {} for name in pairs(_G) do t[#t + 1] = name end table.sort(t) return table.concat(t, ' ')";
    assert_eq!(
        outcome(&sandbox, names),
        "ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage error gcinfo getmetatable ipairs math next os \
         pairs pcall rawequal rawget rawset redis select server setmetatable string struct table tonumber tostring \
         type unpack xpcall"
    );
    assert_eq!(outcome(&sandbox, "return string.dump or ('').dump or getmetatable('').__index.dump"), "nil");
    assert_eq!(
        outcome(&sandbox, "\nreturn loadstring"),
        "user_script:2: Script attempted to access nonexistent global variable 'loadstring' at Some(2)"
    );
}

#[test]
fn no_table_that_outlives_a_run_can_be_changed() {
    // The script visits every table that it can reach by any means, and tries every way of writing to it.
    let text = "
        local seen, count = {[KEYS] = true, [ARGV] = true}, 0
        local function visit(t)
            if type(t) ~= 'table' or seen[t] then return end
            seen[t], count = true, count + 1
            for _, write in ipairs({
                function() t.x = 1 end, function() t[next(t)] = nil end, function() rawset(t, 'x', 1) end,
                function() table.insert(t, 1) end, function() table.insert(t, 1, 1) end,
                function() setmetatable(t, {}) end,
            }) do
                local _, why = pcall(write)
                assert(why:find('Attempt to modify a readonly table'), why)
            end
            visit(getmetatable(t))
            visit((select(2, pairs(t))))
            for key, value in pairs(t) do visit(value) visit(rawget(t, key)) visit(getmetatable(value)) end
        end
        visit(_G)
        return count";
    assert_eq!(outcome(&sandbox(), text), "12");
}

#[test]
fn settings_seeds_and_arguments_last_for_one_run() {
    let sandbox = sandbox();
    let probe =
        sandbox.compile(b"return cjson.encode({1 / 3, math.random(1e9), KEYS, ARGV, os.clock()})").unwrap();
    let run =
        |seed| (describe(sandbox.run(&probe, &["k"], &["a", "b"], seed, LIMITS)), sandbox.budget().spent());
    let first = run(7);
    assert!(
        first.0.starts_with("[0.33333333333333,") && first.0.contains(r#",["k"],["a","b"],"#),
        "{first:?}"
    );
    let meddling =
        "cjson.encode_number_precision(2) math.randomseed(1) KEYS[2] = 1 collectgarbage('stop') error()";
    assert_eq!(outcome(&sandbox, meddling), "nil at Some(1)");
    assert_eq!(run(7), first);
    assert_ne!(run(8).0, first.0);
}

#[test]
fn an_error_has_the_line_of_the_script() {
    let sandbox = sandbox();
    for (text, expected) in [
        ("\n\nerror('x')", "user_script:3: x at Some(3)"),
        ("\nreturn redis.fail('x')", "x at Some(2)"),
        ("local fail = redis.fail\nreturn fail('x')", "x at Some(2)"),
        ("local function f()\nreturn redis.fail('x')\nend\nf()", "x at Some(2)"),
        ("\nx = 1", "user_script:2: Attempt to modify a readonly table at Some(2)"),
        ("\nrawset(_G, 1, 1)", "user_script:2: Attempt to modify a readonly table at Some(2)"),
        (
            "\nstring.sub()",
            "user_script:2: bad argument #1 to 'sub' (string expected, got no value) at Some(2)",
        ),
        ("\nredis.broken()", "user_script:2: runtime error: broken at Some(2)"),
        ("return type(select(2, pcall(redis.broken)))", "string"),
        (
            "local a, b = 'a' .. 1\nreturn a .. b",
            "user_script:2: attempt to concatenate local 'b' (a nil value) at Some(2)",
        ),
    ] {
        assert_eq!(outcome(&sandbox, text), expected, "{text}");
    }
}

#[test]
fn a_raised_table_arrives_as_it_is() {
    let sandbox = sandbox();
    let failure = run_with(&sandbox, "redis.fail({err = 'ERR x'})", NONE, LIMITS);
    let Err(Failure::Raised { value: Value::Table(table), line: Some(1) }) = failure else {
        panic!("{failure:?}")
    };
    assert_eq!(table.raw_get::<String>("err").unwrap(), "ERR x");
    assert_eq!(outcome(&sandbox, "return select(2, pcall(redis.fail, {err = 'ERR x'}))"), "ERR x");
}

#[test]
fn cached_scripts_leave_room_for_the_arguments_of_a_call() {
    let sandbox = sandbox();
    let _cached: Vec<_> = (0..1000).map(|_| sandbox.compile(b"return").unwrap()).collect();
    let text = "local t = {} for i = 1, 7900 do t[i] = '' .. i end return redis.echo(unpack(t))";
    assert_eq!(outcome(&sandbox, text), "7900");
}
