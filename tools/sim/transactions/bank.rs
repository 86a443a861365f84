//! Checks the bank: transfers neither make nor lose money, and overdraw no account.

use super::history::{Asked, Balance, Entry, Guard, Name, Told, Work, show};
use gtstore_protocol::wire::client::OpResult;

/// What each account has at first. It is small, so that transfers often find too little.
pub(super) const OPENING_BALANCE: i64 = 10;

pub(super) fn check(history: &[Entry], accounts: usize) -> Result<(), String> {
    for (call, entry) in history.iter().enumerate() {
        let (Asked::Work(work, _), Told::Ran { succeeded, ops, .. }) = (&entry.asked, &entry.told) else {
            continue;
        };
        let wrong = |what: &str| Err(format!("{} {what}: {ops:?}", show(history, call)));
        let Some(found) = balances(work, *succeeded, ops) else { return wrong("found no number") };
        let total: i64 = found.iter().map(|(_, balance)| balance.amount).sum();
        if found.iter().any(|(_, balance)| balance.amount < 0) {
            return wrong("found a negative balance");
        }
        if found.len() == accounts && total != OPENING_BALANCE * accounts as i64 {
            return wrong(&format!("found a total of {total}"));
        }
        if let (Work::Transfer { amount, guard, .. }, false, &[(_, source), (_, target)]) =
            (work, succeeded, found.as_slice())
            && guard.holds(*amount, [source, target])
        {
            return wrong("took the else branch although its comparisons held");
        }
    }
    Ok(())
}

/// The accounts as a transaction has left them; `None` if one holds no number.
pub(super) fn balances(work: &Work, succeeded: bool, ops: &[OpResult]) -> Option<Vec<(usize, Balance)>> {
    let amount = |at: usize| match (work, &ops[at].value) {
        (_, Some(value)) => str::from_utf8(value).ok()?.parse().ok(),
        (Work::Transfer { amount, guard: Guard::Unchanged(read), .. }, None) if succeeded => {
            Some(read[at].amount + [-amount, *amount][at])
        }
        // The result of an increment, or 0 for an account that is missing or was deleted.
        (_, None) => Some(ops[at].number),
    };
    let accounts = work.names().into_iter().filter_map(|name| match name {
        Name::Account(account) => Some(account),
        Name::List(_) => None,
    });
    let balance = |(at, account)| Some((account, Balance { amount: amount(at)?, version: ops[at].version }));
    accounts.enumerate().map(balance).collect()
}

impl Guard {
    fn holds(self, amount: i64, found: [Balance; 2]) -> bool {
        match self {
            Guard::More => found[0].amount > amount,
            Guard::All => found[0].amount == amount,
            Guard::Unchanged(read) => read.map(|one| one.version) == found.map(|one| one.version),
        }
    }
}
