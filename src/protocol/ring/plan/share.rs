//! Divides a total in proportion to weights, keeping each share within its bounds.

/// A recipient of a share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    /// Relative weight.
    pub(super) weight: u64,
    /// The smallest allowed share.
    pub(super) min: usize,
    /// The largest allowed share.
    pub(super) max: usize,
}

/// Divides `total` among the parts, in proportion to their weights as far as their bounds allow. Each share is returned
/// as a pair: rounded down and rounded up. The exact shares add up to `total` unless the bounds forbid it.
pub(super) fn shares(total: usize, parts: &[Part]) -> Vec<(usize, usize)> {
    let mut bound = vec![None; parts.len()];
    loop {
        let free: Vec<_> = (0..parts.len()).filter(|&at| bound[at].is_none()).collect();
        let left = total.saturating_sub(bound.iter().flatten().sum());
        let weight: u64 = free.iter().map(|&at| parts[at].weight).sum();
        // Everything is scaled by the sum of weights, to stay in integers.
        let claim = |at: usize| left as u128 * u128::from(parts[at].weight);
        let scaled = |count: usize| count as u128 * u128::from(weight);
        let above = |at: usize| claim(at).saturating_sub(scaled(parts[at].max));
        let below = |at: usize| scaled(parts[at].min).saturating_sub(claim(at));
        let excess: u128 = free.iter().map(|&at| above(at)).sum();
        let lack: u128 = free.iter().map(|&at| below(at)).sum();
        if excess == 0 && lack == 0 {
            let share = |at: usize| match bound[at] {
                Some(count) => (count, count),
                None => divide(claim(at), u128::from(weight.max(1))),
            };
            return (0..parts.len()).map(share).collect();
        }
        // Clamp either the shares above their maximum or those below their minimum, whichever violation is larger. The
        // others may fall within their bounds in the next pass.
        for at in free {
            if excess >= lack && above(at) > 0 {
                bound[at] = Some(parts[at].max);
            } else if excess < lack && below(at) > 0 {
                bound[at] = Some(parts[at].min);
            }
        }
    }
}

/// Returns `claim / weight`, rounded down and rounded up. The quotient is at most a number of slots, so it fits in a
/// `usize`.
fn divide(claim: u128, weight: u128) -> (usize, usize) {
    let whole = |count: u128| usize::try_from(count).unwrap_or(usize::MAX);
    (whole(claim / weight), whole(claim.div_ceil(weight)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(weight: u64, max: usize) -> Part {
        Part { weight, min: 0, max }
    }

    #[test]
    fn shares_follow_weights() {
        assert_eq!(shares(100, &[part(100, 100), part(300, 100)]), [(25, 25), (75, 75)]);
        assert_eq!(shares(10, &[part(1, 10), part(1, 10), part(1, 10)]), [(3, 4); 3]);
    }

    #[test]
    fn what_one_cannot_take_goes_to_the_others() {
        assert_eq!(shares(30, &[part(900, 10), part(50, 30), part(50, 30)]), [(10, 10); 3]);
        let bound = Part { weight: 1, min: 8, max: 10 };
        assert_eq!(shares(10, &[part(99, 10), bound, part(1, 10)]), [(1, 2), (8, 8), (0, 1)]);
    }

    #[test]
    fn nobody_gets_nothing() {
        assert_eq!(shares(10, &[]), []);
        assert_eq!(shares(10, &[part(1, 3)]), [(3, 3)]);
    }
}
