//! Tests of the access list: its rules, its bytes, and how it spreads.

mod rules;
mod spreading;
