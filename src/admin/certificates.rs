//! The findings about certificates: those that will soon get a server refused, and those that already do.
//!
//! A node is "shut out" if other servers refuse its certificate. The node cannot report that itself. The evidence is in
//! the errors of connections to and from the node, and in the reports of the peers that refuse it.

use super::finding::{Finding, name};
use super::survey::{Survey, answered};
use gtstore_access::certs::Concern;
use gtstore_protocol::text::{human_span, quoted};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::v1::{Denied, denials};

/// What is wrong with a server's certificate, if this error from dialling the server is about the certificate.
pub(super) fn refused_by_us(error: &str) -> Option<String> {
    denials(error).find_map(|denial| match denial.cause {
        Denied::ServerCertificate(fault) => Some(fault),
        Denied::NoTls | Denied::DialerCertificate(_) | Denied::Other => None,
    })
}

/// What is wrong with a node's own certificate, if the node's error from dialling the manager is about it.
fn refused_by_manager(error: &str) -> Option<String> {
    denials(error).find_map(|denial| match denial.cause {
        Denied::DialerCertificate(fault) => Some(fault),
        Denied::NoTls | Denied::ServerCertificate(_) | Denied::Other => None,
    })
}

/// Finds the nodes that answer the survey although they are shut out, since clients do not learn of a revocation. If no
/// peer hears such a node, it is removed from the survey, where it would look like one side of a partition.
pub(super) fn find_shut_out(survey: &mut Survey) {
    let is_heard = |node: NodeId| {
        let mut rows =
            survey.views.values().filter(|view| view.observer != node).flat_map(|view| &view.nodes);
        rows.any(|row| row.node == node && row.health.is_up())
    };
    // Servers report the node ids that dial them with a revoked certificate. The holder of such a certificate may claim
    // any id, so a report is believed only if no peer sees that node as up.
    let turned_away = answered(&survey.security_statuses).flat_map(|(_, report)| &report.revoked);
    let by_peers = turned_away.filter(|&&node| !is_heard(node)).map(|&node| (node, "is revoked".to_owned()));
    let by_manager =
        survey.dials.iter().filter_map(|(&node, dial)| Some((node, refused_by_manager(&dial.trouble)?)));
    let found: Vec<_> =
        by_peers.chain(by_manager).map(|(node, fault)| (node, fault, is_heard(node))).collect();
    for (node, fault, is_heard) in found {
        survey.shut_out.insert(node, fault);
        if !is_heard {
            survey.views.remove(&node);
            survey.reports.remove(&node);
            survey.security_statuses.remove(&node);
        }
    }
}

/// A node's certificate is refused. `fault` is a predicate, such as "is revoked".
pub(super) fn shut_out(node: NodeId, fault: &str) -> Finding {
    let text = format!("node {node} is shut out: its certificate {fault}");
    let advice = "A node whose certificate has expired or is revoked needs a new one: restart it with an invitation \
                  from 'gtstore certs invite node NAME', or replace your own certificate. It keeps its data. If the \
                  certificate should be valid, compare the clocks.";
    Finding::new("certificate", text, advice).about(node)
}

/// The findings about certificates that expire soon, are not valid yet, or cannot be renewed.
pub(super) fn at_risk(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (of, report) in answered(&survey.security_statuses) {
        findings.extend(report.concern.as_ref().map(|concern| outside_dates(of, concern)));
        if let Some(why) = &report.renewal_failure {
            let text = format!("the certificate of {} cannot be renewed: {why}", name(of));
            let advice = "A server that cannot renew keeps its certificate until that expires. Remove the cause: it \
                          tries again at least once a minute.";
            findings.push(Finding::new("certificate", text, advice).about(of));
        }
    }
    findings
}

/// A certificate in a server's chain expires soon, or is outside its dates. The count is the seconds left.
fn outside_dates(of: NodeId, Concern { issuer, left_s }: &Concern) -> Finding {
    let above = issuer.as_ref().map(|name| format!("the CA {} above ", quoted(name.as_bytes())));
    let state = match left_s {
        None => "is not valid yet".to_owned(),
        Some(0) => "has expired".to_owned(),
        Some(left_s) => format!("expires in {}", human_span(*left_s)),
    };
    let text = format!("{}the certificate of {} {state}", above.unwrap_or_default(), name(of));
    let advice = if issuer.is_none() {
        "Nobody accepts a server whose certificate is outside its dates. Check its clock. Run 'gtstore certs \
         renew', or replace your own certificate in its directory."
    } else {
        "Clients refuse a chain with a CA that is outside its dates; 'gtstore certs show DIR' lists them. \
         Replace your own CA. For the cluster's, run 'gtstore certs init DIR' on the manager's directory, and \
         then 'gtstore certs renew'."
    };
    Finding { count: *left_s, ..Finding::new("certificate", text, advice).about(of) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_is_about_the_certificate_of_one_side_only() {
        let theirs = "n3:1: access denied: its certificate is not valid yet; compare the clocks";
        let ours = "access denied: the certificate has expired. Get a new one";
        let read = |error| (refused_by_us(error), refused_by_manager(error));
        assert_eq!(read(theirs), (Some("is not valid yet".to_owned()), None));
        assert_eq!(read(ours), (None, Some("has expired".to_owned())));
        assert_eq!(read("cannot connect to n3:1: Connection refused"), (None, None));
    }
}
