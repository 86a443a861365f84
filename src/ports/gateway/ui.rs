//! Serves the page's files, which are embedded in the program.

use super::problem::problem;
use super::tags::Conditions;
use super::{Answered, Next};
use gtstore_protocol::http::{Request, Response};

/// The content security policy: same-origin resources only, and no inline scripts, styles or handlers, so that a
/// value rendered as HTML by mistake is harmless.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
                      font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const IMAGE: &str = "image/svg+xml";
const TEXT: &str = "text/plain; charset=utf-8";

/// Name, type, bytes.
const FILES: &[(&str, &str, &[u8])] = &[
    ("LICENSE-uPlot", TEXT, include_bytes!("ui/LICENSE-uPlot")),
    ("app.js", SCRIPT, include_bytes!("ui/app.js")),
    ("icon.svg", IMAGE, include_bytes!("ui/icon.svg")),
    ("index.html", HTML, include_bytes!("ui/index.html")),
    ("uPlot.iife.min.js", SCRIPT, include_bytes!("ui/uPlot.iife.min.js")),
    ("uPlot.min.css", CSS, include_bytes!("ui/uPlot.min.css")),
    ("access/access.js", SCRIPT, include_bytes!("ui/access/access.js")),
    ("access/actions.js", SCRIPT, include_bytes!("ui/access/actions.js")),
    ("access/audit.js", SCRIPT, include_bytes!("ui/access/audit.js")),
    ("access/certificates.js", SCRIPT, include_bytes!("ui/access/certificates.js")),
    ("access/controls.js", SCRIPT, include_bytes!("ui/access/controls.js")),
    ("access/rules.js", SCRIPT, include_bytes!("ui/access/rules.js")),
    ("access/security.js", SCRIPT, include_bytes!("ui/access/security.js")),
    ("access/style.css", CSS, include_bytes!("ui/access/style.css")),
    ("access/tokens.js", SCRIPT, include_bytes!("ui/access/tokens.js")),
    ("access/user-form.js", SCRIPT, include_bytes!("ui/access/user-form.js")),
    ("access/users.js", SCRIPT, include_bytes!("ui/access/users.js")),
    ("activity/events.js", SCRIPT, include_bytes!("ui/activity/events.js")),
    ("activity/backups.js", SCRIPT, include_bytes!("ui/activity/backups.js")),
    ("activity/clients.js", SCRIPT, include_bytes!("ui/activity/clients.js")),
    ("activity/follow.js", SCRIPT, include_bytes!("ui/activity/follow.js")),
    ("activity/parts.js", SCRIPT, include_bytes!("ui/activity/parts.js")),
    ("activity/requests.js", SCRIPT, include_bytes!("ui/activity/requests.js")),
    ("activity/slow.js", SCRIPT, include_bytes!("ui/activity/slow.js")),
    ("activity/style.css", CSS, include_bytes!("ui/activity/style.css")),
    ("activity/top-keys.js", SCRIPT, include_bytes!("ui/activity/top-keys.js")),
    ("activity/writes.js", SCRIPT, include_bytes!("ui/activity/writes.js")),
    ("activity/transactions.js", SCRIPT, include_bytes!("ui/activity/transactions.js")),
    ("cluster/actions.js", SCRIPT, include_bytes!("ui/cluster/actions.js")),
    ("cluster/add.js", SCRIPT, include_bytes!("ui/cluster/add.js")),
    ("cluster/faults.js", SCRIPT, include_bytes!("ui/cluster/faults.js")),
    ("cluster/network.js", SCRIPT, include_bytes!("ui/cluster/network.js")),
    ("cluster/newcomer.js", SCRIPT, include_bytes!("ui/cluster/newcomer.js")),
    ("cluster/node.js", SCRIPT, include_bytes!("ui/cluster/node.js")),
    ("cluster/nodes.js", SCRIPT, include_bytes!("ui/cluster/nodes.js")),
    ("cluster/outcome.js", SCRIPT, include_bytes!("ui/cluster/outcome.js")),
    ("cluster/plan.js", SCRIPT, include_bytes!("ui/cluster/plan.js")),
    ("cluster/ring-picture.js", SCRIPT, include_bytes!("ui/cluster/ring-picture.js")),
    ("cluster/ring-tables.js", SCRIPT, include_bytes!("ui/cluster/ring-tables.js")),
    ("cluster/ring.js", SCRIPT, include_bytes!("ui/cluster/ring.js")),
    ("cluster/sectors.js", SCRIPT, include_bytes!("ui/cluster/sectors.js")),
    ("cluster/style.css", CSS, include_bytes!("ui/cluster/style.css")),
    ("cluster/transfers.js", SCRIPT, include_bytes!("ui/cluster/transfers.js")),
    ("cluster/upgrade.js", SCRIPT, include_bytes!("ui/cluster/upgrade.js")),
    ("console/commands.js", SCRIPT, include_bytes!("ui/console/commands.js")),
    ("console/drawer.js", SCRIPT, include_bytes!("ui/console/drawer.js")),
    ("console/prompt.js", SCRIPT, include_bytes!("ui/console/prompt.js")),
    ("console/redis-commands.js", SCRIPT, include_bytes!("ui/console/redis-commands.js")),
    ("console/redis-text.js", SCRIPT, include_bytes!("ui/console/redis-text.js")),
    ("console/style.css", CSS, include_bytes!("ui/console/style.css")),
    ("console/transaction.js", SCRIPT, include_bytes!("ui/console/transaction.js")),
    ("console/transcript.js", SCRIPT, include_bytes!("ui/console/transcript.js")),
    ("console/two-phase.js", SCRIPT, include_bytes!("ui/console/two-phase.js")),
    ("console/words.js", SCRIPT, include_bytes!("ui/console/words.js")),
    ("core/address.js", SCRIPT, include_bytes!("ui/core/address.js")),
    ("core/api.js", SCRIPT, include_bytes!("ui/core/api.js")),
    ("core/format.js", SCRIPT, include_bytes!("ui/core/format.js")),
    ("core/keys.js", SCRIPT, include_bytes!("ui/core/keys.js")),
    ("core/login.js", SCRIPT, include_bytes!("ui/core/login.js")),
    ("core/poll.js", SCRIPT, include_bytes!("ui/core/poll.js")),
    ("core/redis.js", SCRIPT, include_bytes!("ui/core/redis.js")),
    ("core/rights.js", SCRIPT, include_bytes!("ui/core/rights.js")),
    ("core/series.js", SCRIPT, include_bytes!("ui/core/series.js")),
    ("core/subjects.js", SCRIPT, include_bytes!("ui/core/subjects.js")),
    ("data/changes.js", SCRIPT, include_bytes!("ui/data/changes.js")),
    ("data/channels.js", SCRIPT, include_bytes!("ui/data/channels.js")),
    ("data/collection.js", SCRIPT, include_bytes!("ui/data/collection.js")),
    ("data/copies.js", SCRIPT, include_bytes!("ui/data/copies.js")),
    ("data/delete-prefix.js", SCRIPT, include_bytes!("ui/data/delete-prefix.js")),
    ("data/dry-run.js", SCRIPT, include_bytes!("ui/data/dry-run.js")),
    ("data/editor.js", SCRIPT, include_bytes!("ui/data/editor.js")),
    ("data/element-forms.js", SCRIPT, include_bytes!("ui/data/element-forms.js")),
    ("data/element-table.js", SCRIPT, include_bytes!("ui/data/element-table.js")),
    ("data/export.js", SCRIPT, include_bytes!("ui/data/export.js")),
    ("data/formats.js", SCRIPT, include_bytes!("ui/data/formats.js")),
    ("data/holders.js", SCRIPT, include_bytes!("ui/data/holders.js")),
    ("data/import.js", SCRIPT, include_bytes!("ui/data/import.js")),
    ("data/key-list.js", SCRIPT, include_bytes!("ui/data/key-list.js")),
    ("data/key-notes.js", SCRIPT, include_bytes!("ui/data/key-notes.js")),
    ("data/keys.js", SCRIPT, include_bytes!("ui/data/keys.js")),
    ("data/keyspace-actions.js", SCRIPT, include_bytes!("ui/data/keyspace-actions.js")),
    ("data/keyspaces.js", SCRIPT, include_bytes!("ui/data/keyspaces.js")),
    ("data/listing.js", SCRIPT, include_bytes!("ui/data/listing.js")),
    ("data/prefix-tree.js", SCRIPT, include_bytes!("ui/data/prefix-tree.js")),
    ("data/records.js", SCRIPT, include_bytes!("ui/data/records.js")),
    ("data/scan.js", SCRIPT, include_bytes!("ui/data/scan.js")),
    ("data/slices.js", SCRIPT, include_bytes!("ui/data/slices.js")),
    ("data/sources.js", SCRIPT, include_bytes!("ui/data/sources.js")),
    ("data/style.css", CSS, include_bytes!("ui/data/style.css")),
    ("data/task.js", SCRIPT, include_bytes!("ui/data/task.js")),
    ("data/tree-view.js", SCRIPT, include_bytes!("ui/data/tree-view.js")),
    ("data/tree.css", CSS, include_bytes!("ui/data/tree.css")),
    ("data/value-field.js", SCRIPT, include_bytes!("ui/data/value-field.js")),
    ("data/value-form.js", SCRIPT, include_bytes!("ui/data/value-form.js")),
    ("data/values.css", CSS, include_bytes!("ui/data/values.css")),
    ("data/versions.js", SCRIPT, include_bytes!("ui/data/versions.js")),
    ("data/watch.js", SCRIPT, include_bytes!("ui/data/watch.js")),
    ("frame/bar.js", SCRIPT, include_bytes!("ui/frame/bar.js")),
    ("frame/contact.js", SCRIPT, include_bytes!("ui/frame/contact.js")),
    ("frame/login.js", SCRIPT, include_bytes!("ui/frame/login.js")),
    ("frame/router.js", SCRIPT, include_bytes!("ui/frame/router.js")),
    ("frame/search.js", SCRIPT, include_bytes!("ui/frame/search.js")),
    ("frame/style.css", CSS, include_bytes!("ui/frame/style.css")),
    ("frame/theme.js", SCRIPT, include_bytes!("ui/frame/theme.js")),
    ("frame/views.js", SCRIPT, include_bytes!("ui/frame/views.js")),
    ("metrics/metrics.js", SCRIPT, include_bytes!("ui/metrics/metrics.js")),
    ("metrics/panels.js", SCRIPT, include_bytes!("ui/metrics/panels.js")),
    ("metrics/style.css", CSS, include_bytes!("ui/metrics/style.css")),
    ("overview/connect.js", SCRIPT, include_bytes!("ui/overview/connect.js")),
    ("overview/overview.js", SCRIPT, include_bytes!("ui/overview/overview.js")),
    ("overview/style.css", CSS, include_bytes!("ui/overview/style.css")),
    ("overview/trends.js", SCRIPT, include_bytes!("ui/overview/trends.js")),
    ("parts/chart.js", SCRIPT, include_bytes!("ui/parts/chart.js")),
    ("parts/confirm.js", SCRIPT, include_bytes!("ui/parts/confirm.js")),
    ("parts/dom.js", SCRIPT, include_bytes!("ui/parts/dom.js")),
    ("parts/event-log.js", SCRIPT, include_bytes!("ui/parts/event-log.js")),
    ("parts/filter.js", SCRIPT, include_bytes!("ui/parts/filter.js")),
    ("parts/form.js", SCRIPT, include_bytes!("ui/parts/form.js")),
    ("parts/health.js", SCRIPT, include_bytes!("ui/parts/health.js")),
    ("parts/palette.js", SCRIPT, include_bytes!("ui/parts/palette.js")),
    ("parts/style.css", CSS, include_bytes!("ui/parts/style.css")),
    ("parts/table.js", SCRIPT, include_bytes!("ui/parts/table.js")),
    ("parts/time-range.js", SCRIPT, include_bytes!("ui/parts/time-range.js")),
    ("parts/widgets.js", SCRIPT, include_bytes!("ui/parts/widgets.js")),
];

pub(super) fn file(request: &Request, name: &[u8]) -> Answered {
    let Some(&(_, content_type, bytes)) = FILES.iter().find(|file| file.0.as_bytes() == name) else {
        return Err(problem(404, "no_route", "the web console has no such file"));
    };
    let response = Conditions::of(request).apply(Response::new(200, content_type, bytes));
    Ok(Next::Respond(response.with("Content-Security-Policy", POLICY).with("Referrer-Policy", "no-referrer")))
}
