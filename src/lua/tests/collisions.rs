//! Tests of the work inside a single Lua instruction: similar keys do not collide in a table, and crafted collisions
//! end the script.
//!
//! These sandboxes have no clock, so only the allowance for such work can end a script that has steps left.

use super::{LIMITS, NONE, describe, outcome, run_with, sandbox, sandbox_with};
use crate::{KeyHash, Limits};

const ROOMY: Limits = Limits { steps: 50_000_000, memory_bytes: 64 << 20 };

/// Texts of one length that differ only in a number at this offset.
fn similar(count: usize, bytes: usize, offset: usize) -> Vec<Vec<u8>> {
    let text = |number| format!("{}{number:05}{}", "x".repeat(offset), "x".repeat(bytes - offset - 5));
    (0..count).map(|number| text(number).into_bytes()).collect()
}

#[test]
fn similar_strings_are_cheap_as_keys_wherever_they_differ() {
    let sandbox = sandbox();
    let text = "local seen = {} for _, job in ipairs(ARGV) do seen[job] = true end return #ARGV";
    for (bytes, offset) in [(32, 0), (32, 27), (47, 30), (198, 100), (512, 7), (512, 507)] {
        let jobs = similar(20_000, bytes, offset);
        let jobs: Vec<&[u8]> = jobs.iter().map(Vec::as_slice).collect();
        assert_eq!(describe(run_with(&sandbox, text, &jobs, LIMITS)), "20000", "{bytes}, {offset}");
    }
}

#[test]
fn with_sampled_keys_similar_strings_are_cheap_unless_they_are_keys() {
    let sandbox = sandbox_with(KeyHash::Sampled);
    let jobs = "local t, tail = {}, ('x'):rep(500) for i = 10000, 19999 do";
    assert_eq!(outcome(&sandbox, &format!("{jobs} t[#t + 1] = i .. tail end return #t")), "10000");
    assert_eq!(outcome(&sandbox, &format!("{jobs} t[i .. tail] = true end return 1")), "TooLong");
}

#[test]
fn dear_instructions_end_a_script_that_has_steps_left() {
    let sandbox = sandbox();
    for text in [
        // Each of these two scripts makes Lua parse a very long string as a number, within one instruction.
        "local s = ('1'):rep(2e6) for i = 1, 1e3 do local n = s + 0 end",
        "local s = (' '):rep(2e6) .. 'z' for i = 1, 1e3 do tonumber(s) end",
        "local s = 'nan(' .. ('z'):rep(2e6) for i = 1, 1e3 do tonumber(s) end",
        "local s = ('1'):rep(2e6) for i = 1, 1e3 do tonumber(s, 16) end",
        "local s, t = ('1'):rep(2e6), {} for i = 1, 7000 do t[i] = s end pcall(math.max, unpack(t))",
        // These keys do not collide until the table grows to 65,536 slots. Then all of them collide in one rehash,
        // which happens within a single instruction.
        "local t = {} for i = 1, 32769 do t[2^52 + i * 65535] = true end",
        // The table is large but has been emptied, so each call of `next` scans all of its slots.
        "local t = {} for i = 1, 2^17 do t[i] = i end for i = 1, 2^17 do t[i] = nil end \
         for i = 1, 1e4 do next(t) end",
        // The table is full, so it is rehashed for each new key.
        "local t = {} for i = 1, 2^14 do t[i + 0.5] = i end for i = 1, 1e4 do t[i + 0.5] = nil t[-i] = i end",
        // The keys at powers of two defeat Lua's fast search for a table's length, so each `#t` counts the elements one
        // by one.
        "local t = {} for i = 1, 4e4 do t[-i] = i end for i = 0, 31 do t[2^i] = i end \
         for i = 1, 2e4 do t[i] = i end for i = 1, 1e4 do local n = #t end",
    ] {
        assert_eq!(
            describe(run_with(&sandbox, &format!("{text} return 1"), NONE, ROOMY)),
            "TooLong",
            "{text}"
        );
        assert!(sandbox.budget().spent() < ROOMY.steps, "{text}");
        assert_eq!(outcome(&sandbox, "local t = {a = '2'} for _, n in pairs(t) do return n + 1 end"), "3");
    }
}

#[test]
fn ordinary_numbers_and_texts_leave_the_allowance_alone() {
    let sandbox = sandbox();
    for text in [
        "local t = {} for i = 1, 1e5 do t[1.7e12 + 1000 * i] = i end",
        "local t = {} for i = 1, 1e5 do t[i / 8] = i end for _ in pairs(t) do end",
        "local s = ('nothing'):rep(3e5) for i = 1, 1e4 do assert(not tonumber(s)) end",
        "assert(tonumber(('0'):rep(1e6) .. '7') == 7)",
    ] {
        assert_eq!(describe(run_with(&sandbox, &format!("{text} return 1"), NONE, ROOMY)), "1", "{text}");
    }
}

#[test]
fn the_compiler_refuses_constants_that_were_made_to_collide() {
    let sandbox = sandbox();
    let script = |step: u64| {
        let numbers: Vec<_> = (0..28_000).map(|at| ((1 << 52) + at * step).to_string()).collect();
        format!("return #{{{}}}", numbers.join(","))
    };
    assert!(sandbox.compile(script(32_767).as_bytes()).unwrap_err().contains("too complex"));
    assert_eq!(outcome(&sandbox, &script(1)), "28000");
}
