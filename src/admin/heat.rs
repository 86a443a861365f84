//! The recent load on each sector. Each node reports the operations it coordinated; their sum is the client load.

use super::survey::{Replies, answered, silent};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::client::SectorLoad;
use std::collections::BTreeMap;

/// The cluster's recent load.
#[derive(Debug, Default)]
pub struct Heat {
    /// Operations per 1000 seconds, by sector.
    pub rates: BTreeMap<SectorId, u64>,
    /// Nodes that did not report their load.
    pub silent: Vec<NodeId>,
}

impl Heat {
    /// Adds up the nodes' replies.
    pub fn of(replies: &Replies<(u32, Vec<SectorLoad>)>) -> Self {
        let mut heat = Self { rates: BTreeMap::new(), silent: silent(replies).collect() };
        answered(replies).for_each(|(_, (over_ms, loads))| heat.add(*over_ms, loads));
        heat
    }

    pub fn add(&mut self, over_ms: u32, loads: &[SectorLoad]) {
        for load in loads {
            let rate = u64::from(load.operations) * 1_000_000 / u64::from(over_ms.max(1));
            *self.rates.entry(load.sector).or_default() += rate.max(1);
        }
    }

    /// The rates in descending order.
    pub fn hottest(&self) -> Vec<(SectorId, u64)> {
        let mut rates: Vec<_> = self.rates.iter().map(|(&sector, &rate)| (sector, rate)).collect();
        rates.sort_by_key(|&(sector, rate)| (std::cmp::Reverse(rate), sector));
        rates
    }

    /// The load of each sector for planning a balance, or the reason why there is no load to plan by.
    pub fn loads(&self) -> Result<Vec<SectorLoad>, &'static str> {
        if self.total() == 0 {
            return Err("the cluster had no requests in the last 30 s: there is no load to plan by");
        }
        let load = |(&sector, &rate): (&SectorId, &u64)| SectorLoad {
            sector,
            operations: u32::try_from(rate).unwrap_or(u32::MAX),
        };
        Ok(self.rates.iter().map(load).collect())
    }

    pub fn total(&self) -> u64 {
        self.rates.values().sum()
    }
}

/// Converts one of [`Heat::rates`] to operations per second.
pub fn per_second(rate: u64) -> f64 {
    rate as f64 / 1000.0
}
