//! `gtstore-sim --mutants --seeds`: the first seed that catches each planted bug.

use super::sweep::over_seeds;
use super::{Asked, planted};
use gtstore_protocol::mutant::Mutant;
use gtstore_sim::catches::{CATCHES, name_of};

/// Plants each bug, or the selected one, and runs seeds until one catches it. Returns whether none has escaped.
pub(crate) fn hunt(mut asked: Asked) -> Result<bool, String> {
    let only = asked.mutant.take();
    // Suppress progress lines, since each bug gets a line here.
    (asked.verbose, asked.keep_going) = (true, false);
    let mut escaped = 0;
    println!("{:<28} {:<12} {:>10} {:>8}", "planted bug", "hunted by", "first seed", "seconds");
    for &mutant in Mutant::ALL {
        let name = name_of(mutant);
        if only.as_ref().is_some_and(|only| *only != name) {
            continue;
        }
        let planted = planted(Some(name.clone()))?;
        let mut catches = CATCHES.iter().filter(|catch| catch.mutant == mutant).peekable();
        if catches.peek().is_none() {
            println!("{name:<28} {:<12} {:>10} {:>8}", "a unit test", "-", "-");
        }
        for catch in catches {
            let swept = over_seeds(&asked, |seed| catch.is_made_by(seed, planted), |&is_caught| is_caught);
            let first = swept.reports.iter().find_map(|(seed, is_caught)| is_caught.then_some(seed));
            escaped += usize::from(first.is_none());
            let first = first.map_or("ESCAPED".to_owned(), u64::to_string);
            println!("{name:<28} {:<12} {first:>10} {:>8.1}", format!("{:?}", catch.scenario), swept.seconds);
        }
    }
    Ok(escaped == 0)
}
