//! The targets of log records, such as `gtstore::node`.
//!
//! Users name them in `RUST_LOG` and search logs for them, so they must not change when a module moves to another
//! crate.

use log::{Log, Metadata, Record};
use std::borrow::Cow;

/// Module path prefixes, each with the log target prefix that replaces it. The first match applies.
const PREFIXES: [(&str, &str); 15] = [
    ("gtstore_access::copy", "gtstore::shell::access::node"),
    ("gtstore_access::exposure", "gtstore::shell::access::exposure"),
    ("gtstore_access", "gtstore::access"),
    ("gtstore_cli", "gtstore::cli"),
    ("gtstore_engine", "gtstore::engine"),
    ("gtstore_manager::access", "gtstore::shell::access::manager"),
    ("gtstore_manager::group::paxos", "gtstore::manager::group::council"),
    ("gtstore_manager", "gtstore::manager"),
    ("gtstore_net::sockets", "gtstore::shell::net"),
    ("gtstore_net", "gtstore::shell"),
    ("gtstore_node", "gtstore::node"),
    ("gtstore_ports", "gtstore"),
    ("gtstore_server::files::list", "gtstore::shell::access::file"),
    ("gtstore_server", "gtstore::shell"),
    ("gtstore_values", "gtstore::values"),
];

/// Filters and writes each record under the target of its module.
pub(super) struct Targeted(pub(super) env_logger::Logger);

impl Log for Targeted {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = target_of(metadata.target());
        self.0.enabled(&Metadata::builder().level(metadata.level()).target(&target).build())
    }

    fn log(&self, record: &Record<'_>) {
        with_target(record, |record| self.0.log(record));
    }

    fn flush(&self) {}
}

/// Calls `then` with a copy of the record that has the target of its module.
pub(super) fn with_target<T>(record: &Record<'_>, then: impl FnOnce(&Record<'_>) -> T) -> T {
    let target = target_of(record.target());
    then(&Record::builder().level(record.level()).target(&target).args(*record.args()).build())
}

fn target_of(module: &str) -> Cow<'_, str> {
    let replaced = |&(start, target): &(&str, &str)| Some(format!("{target}{}", module.strip_prefix(start)?));
    PREFIXES.iter().find_map(replaced).map_or(Cow::Borrowed(module), Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use log::Level;

    #[test]
    fn a_filter_names_modules_without_their_crates() {
        let shows = |filter, module| {
            let logger = Targeted(env_logger::Builder::new().parse_filters(filter).build());
            logger.enabled(&Metadata::builder().level(Level::Debug).target(module).build())
        };
        assert!(shows("gtstore=debug", "gtstore_engine::recovery"));
        assert!(shows("gtstore::node=debug", "gtstore_node::peers"));
        assert!(!shows("gtstore::node=debug", "gtstore_manager"));
        assert!(shows("gtstore::shell::net=debug", "gtstore_net::sockets::dialing"));
        assert!(shows("gtstore::shell::logging=debug", module_path!()));
        assert!(shows("rustls=debug", "rustls::client"));
    }
}
