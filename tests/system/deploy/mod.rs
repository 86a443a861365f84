//! What a deployment relies on: the image and `compose.yaml`, the health check, and the messages to systemd.
//!
//! `network::manual` runs the commands for three machines, and `tools/package/check.sh` tries the packages.

mod compose;
mod containers;
mod first_process;
mod ready;
