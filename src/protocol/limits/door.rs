//! The caps and intervals of logins and sessions, each with its reason.

/// How far a user may run ahead of its limits, in milliseconds, so that a burst within the average passes.
pub const LIMIT_BURST_MS: u64 = 1000;
/// How long a client's connection stays open after its login has ended, in milliseconds. New requests are refused at
/// once. The time is for replies, such as that to a user who has changed its own password.
pub const ENDED_SESSION_MS: u64 = 500;
/// Longest pause between two looks at the wall clock, for tokens and certificates that end. With [`ENDED_SESSION_MS`]
/// it stays below a second.
pub const SESSION_LOOK_MS: u64 = 250;
/// How long a node that was turned away for a revoked certificate is reported, in milliseconds. It redials within one
/// second.
pub const REVOKED_SHOWN_MS: u64 = 5000;
/// Most different passwords that wait to be checked. More would wait longer than their clients do.
pub const PASSWORD_CHECKS_MAX: usize = 64;
/// Most of them from one host, so that a host which guesses leaves room for the others.
pub const PASSWORD_CHECKS_PER_HOST_MAX: usize = 8;
/// After a wrong password a thread rests this many times as long as the check took. So guesses get at most a
/// tenth of its time.
pub const WRONG_PASSWORD_REST_TIMES: u32 = 9;
/// Cap on that rest in milliseconds. On a busy machine a check takes long because it waits for a processor.
pub const WRONG_PASSWORD_REST_MS_MAX: u64 = 300;
/// How much the thread for the hosts that guess yields: on a busy processor it gets a tenth of the loop's share.
pub const GUESSES_NICE: i32 = 10;
/// Most hosts that are remembered for a wrong password. Each login searches them. A forgotten one is checked at the
/// usual priority once more.
pub const GUESSERS_MAX: usize = 256;
