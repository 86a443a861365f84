//! The Redis protocol: one more codec in front of the node's requests. All of it is pure.
//!
//! ```text
//! shell::net --bytes--> session (resp) --Job--> run --requests--> the local node
//!            <-bytes--                 <-Done--     <-replies---
//! ```
//!
//! | module | owns |
//! |---|---|
//! | [`resp`] | requests and replies as bytes |
//! | [`session`] | connections: pipelining, MULTI's queue, and the commands that need no cluster |
//! | [`table`], [`call`], [`reply`] | the table of all commands; one command with its arguments; its reply |
//! | [`commands`] | what commands on keys mean |
//! | [`run`], [`batch`] | carrying them out on the cluster |

pub mod batch;
pub mod call;
pub mod commands;
pub mod reply;
pub mod resp;
pub mod run;
pub mod session;
pub mod table;
