//! A graph of which calls must take effect before which. They are strictly serializable only if it has no cycle.

/// Why one call precedes another (Adya, "Weak Consistency", 1999).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Edge {
    /// The later call appended after the earlier one, in this list.
    WriteWrite(usize),
    /// The later call read the earlier call's element in this list.
    WriteRead(usize),
    /// The earlier call read this list without the later call's element.
    ReadWrite(usize),
    /// The earlier call had ended when the later one began.
    RealTime,
}

/// The graph of precedences. Its first nodes are the calls. The others are instants, which express real-time order with
/// few edges.
pub(super) struct Order {
    calls: usize,
    /// The edges that lead to each node.
    into: Vec<Vec<(usize, Edge)>>,
}

impl Order {
    /// Orders calls by the times between which each takes effect.
    pub(super) fn by_time(spans: &[(u64, u64)]) -> Self {
        let calls = spans.len();
        let mut order = Self { calls, into: vec![Vec::new(); 2 * calls] };
        let mut ends: Vec<(u64, usize)> = spans.iter().map(|span| span.1).zip(0..).collect();
        ends.sort_unstable();
        for (at, &(_, call)) in ends.iter().enumerate() {
            order.add(call, calls + at, Edge::RealTime);
            if at > 0 {
                order.add(calls + at - 1, calls + at, Edge::RealTime);
            }
            if let Some(ended) = ends.partition_point(|end| end.0 < spans[call].0).checked_sub(1) {
                order.add(calls + ended, call, Edge::RealTime);
            }
        }
        order
    }

    pub(super) fn add(&mut self, earlier: usize, later: usize, edge: Edge) {
        if earlier != later {
            self.into[later].push((earlier, edge));
        }
    }

    /// The calls of a cycle, each with its edge to the next.
    pub(super) fn cycle(&self) -> Option<Vec<(usize, Edge)>> {
        let stuck = self.stuck();
        // Each stuck node has a stuck predecessor, so a walk backwards along the edges must reach a cycle.
        let (mut node, mut seen) = (stuck.iter().position(|&is| is)?, vec![false; stuck.len()]);
        while !std::mem::replace(&mut seen[node], true) {
            node = self.into[node].iter().find(|edge| stuck[edge.0])?.0;
        }
        let mut cycle = self.shortest_cycle(node)?;
        cycle.retain(|step| step.0 < self.calls);
        Some(cycle)
    }

    /// Which nodes lie on a cycle or behind one (Kahn's algorithm).
    fn stuck(&self) -> Vec<bool> {
        let mut out_of = vec![Vec::new(); self.into.len()];
        for (node, edges) in self.into.iter().enumerate() {
            edges.iter().for_each(|edge| out_of[edge.0].push(node));
        }
        let mut waiting: Vec<usize> = self.into.iter().map(Vec::len).collect();
        let mut free: Vec<usize> = (0..waiting.len()).filter(|&node| waiting[node] == 0).collect();
        while let Some(node) = free.pop() {
            for &next in &out_of[node] {
                waiting[next] -= 1;
                free.extend((waiting[next] == 0).then_some(next));
            }
        }
        waiting.into_iter().map(|edges| edges > 0).collect()
    }

    /// Finds the shortest cycle through `start`, by a breadth-first search backwards along the edges.
    fn shortest_cycle(&self, start: usize) -> Option<Vec<(usize, Edge)>> {
        let mut towards_start: Vec<Option<(usize, Edge)>> = vec![None; self.into.len()];
        let mut queue = std::collections::VecDeque::from([start]);
        while towards_start[start].is_none() {
            let node = queue.pop_front()?;
            for &(earlier, edge) in &self.into[node] {
                if towards_start[earlier].is_none() {
                    towards_start[earlier] = Some((node, edge));
                    queue.push_back(earlier);
                }
            }
        }
        let (mut cycle, mut node) = (Vec::new(), start);
        while cycle.is_empty() || node != start {
            let (next, edge) = towards_start[node]?;
            cycle.push((node, edge));
            node = next;
        }
        Some(cycle)
    }
}
