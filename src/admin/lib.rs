//! Administrative procedures and reports about a cluster, shared by the command line, HTTP and the web console.
//!
//! The crate is pure: `cli` and `gateway` send the requests and print the results.
//!
//! | module | owns |
//! |---|---|
//! | `procedure` | the form of a procedure, which says what to ask next |
//! | `exchange` | an operator's requests to servers: dialling, sending once, matching replies, timeouts |
//! | `directory` | the list of all managers and nodes; one request about access to each |
//! | `activity` | slow requests, hot keys, clients and backups, from all servers |
//! | `load` | slow Redis commands, busy clients, and large or growing keys, from all nodes |
//! | `survey`, `rounds` | which nodes are asked what, and how replies are read; the order of a health survey |
//! | `sides`, `service` | the sides of a partition, and the keys that each refuses |
//! | `diagnosis`, `finding`, `checkup` | problems with their text and advice; their common form; the health report |
//! | `causes` | the findings grouped by cause, each with one next step; the share of keys affected |
//! | `machines` | which managers and nodes share a machine, and which machines are gone |
//! | `databases` | the Redis databases: their masters and copies, and their moves in a plan |
//! | `refused` | the Redis commands that limits have refused, in that report |
//! | `outlook` | the verdict in a sentence, the nodes' states and who hears whom, for HTTP |
//! | `access` | users, tokens and the records of certificates |
//! | `certificates` | the problems of certificates |
//! | `status`, `standing` | reading one status: vitals, member states, a quorum |
//! | `plan`, `eviction` | changes of the membership; the safeguards around an eviction |
//! | `repair`, `upgrade` | the progress of a repair; the next step of an upgrade, and finishing it |
//! | `servers` | servers that are asked directly, and their replies |
//! | `readiness` | whether one process is ready |
//! | `heat`, `tally`, `ranges` | load per sector; progress of moves; the table as ranges |
//! | `usage` | the sizes of keyspaces, and the nodes' disks |
//! | `json`, `transaction`, `rights` | the JSON forms |

pub mod access;
pub mod activity;
mod causes;
mod certificates;
pub mod checkup;
pub mod databases;
pub mod diagnosis;
pub mod directory;
pub mod eviction;
pub mod exchange;
mod finding;
pub mod heat;
pub mod json;
pub mod limits;
pub mod load;
mod machines;
pub mod names;
pub mod outlook;
pub mod plan;
pub mod procedure;
pub mod ranges;
pub mod readiness;
mod refused;
pub mod repair;
pub mod revocation;
pub mod rights;
pub mod rounds;
pub mod servers;
pub mod service;
mod sides;
pub mod standing;
pub mod status;
pub mod survey;
pub mod tally;
pub mod transaction;
pub mod upgrade;
pub mod usage;
