//! The findings about certificates: those that will shut a server out, and those that do.
//!
//! A node that is shut out cannot report that. It shows in the errors of the connections to it and from it.

use super::finding::Finding;
use super::survey::{Survey, answered};
use crate::wire::hello::DENIED;

/// What is wrong with the certificate of a server that could not be asked, if the error is about that.
pub(super) fn refused_by_us(error: &str) -> Option<String> {
    fault(error, "its certificate ")
}

/// What is wrong with a node's own certificate, if its error in dialing the manager is about that.
pub(super) fn refused_by_manager(error: &str) -> Option<String> {
    fault(error, "the certificate ").or_else(|| fault(error, "our certificate "))
}

/// The predicate of `subject` in a denial, without the advice that follows it.
fn fault(error: &str, subject: &str) -> Option<String> {
    let (_, rest) = error.split_once(&format!("{DENIED}: {subject}"))?;
    rest.split([';', '.', ')']).next().map(str::to_owned)
}

/// The certificates that end soon, have not begun, or cannot be renewed.
pub(super) fn at_risk(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (of, report) in answered(&survey.postures) {
        findings.extend(report.concern.clone().map(|concern| Finding::Certificate { of, concern }));
        findings.extend(report.renewal_failure.clone().map(|why| Finding::Unrenewed { of, why }));
    }
    findings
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
