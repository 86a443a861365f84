//! The engine through crashes at every operation of its disk, and through flipped bits.

use gtstore_protocol::mutant::Planted;
use gtstore_sim::{CrashSettings, crash_sweep, flip_sweep};

fn settings(seed: u64) -> CrashSettings {
    CrashSettings { seed, turns: 400, points_max: 400, planted: Planted::NONE }
}

#[test]
#[ignore = "slow without optimisation"]
fn two_thousand_crash_points_lose_nothing_that_was_acknowledged() {
    let (mut points, mut compacted) = (0, 0);
    for seed in 0.. {
        let report = crash_sweep(settings(seed));
        assert_eq!(report.broken, None);
        points += report.points;
        compacted += report.compacted;
        if points >= 2000 {
            break;
        }
    }
    assert!(compacted > 10, "{compacted} segments were compacted: too few to mean anything");
}

#[test]
#[ignore = "slow without optimisation"]
fn no_flipped_byte_makes_it_panic_or_serve_what_was_not_written() {
    let report = flip_sweep(CrashSettings { turns: 60, ..settings(1) });
    assert_eq!(report.broken, None);
    assert!(report.bytes > 5000, "{report:?}");
    // Most keys of most directories are as good as before.
    assert!(report.withheld.0 * 2 < report.withheld.1, "{report:?}");
}
