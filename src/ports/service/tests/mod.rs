//! Real nodes with their ports and clients, on a virtual clock. These tests keep the promises that depend on timing,
//! which tests with processes cannot keep on a busy machine.

mod atomic;
mod batches;
mod costs;
mod cuts;
mod lapses;
mod leases;
mod loans;
mod pipelines;
mod scripts;
mod sentinel;
mod sentinel_clients;
mod slow_links;
mod stage;
mod surveys;
mod timing;
mod tracking;
mod waiters;
mod waste;
mod watches;
