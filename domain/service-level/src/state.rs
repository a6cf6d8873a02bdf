//! The state of an objective.

use meridian_core::time::{HOUR_MS, MINUTE_MS};

use crate::budget::Action;
use crate::burn::{Ratio, Severity};
use crate::documents::Maintenance;

/// Without events in this time, there is no traffic, in milliseconds.
pub const RECENT_MS: u64 = 5 * MINUTE_MS;
/// The time before, in milliseconds.
pub const BEFORE_MS: u64 = HOUR_MS;
/// Traffic that ends suddenly had at least this number of events within [`BEFORE_MS`].
const EVENTS_MIN: u64 = 100;
/// The maximum number of announcements that are kept.
const ANNOUNCEMENTS_MAX: usize = 64;

/// Whether there is anything to measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Traffic {
    /// There were no events yet.
    #[default]
    Waiting,
    Present,
    /// There are no events, and there were few before.
    Quiet,
    /// There are no events although there were many: requests do not arrive any more, or are not counted.
    Missing,
}

impl Traffic {
    /// The state after the events of the last minutes and of the hour.
    #[must_use]
    pub fn after(self, recent: &Ratio, hour: &Ratio) -> Self {
        match self {
            _ if recent.events > 0 => Self::Present,
            // Only new events end it: within an hour, there are no earlier ones any more.
            Self::Missing => Self::Missing,
            _ if hour.events >= EVENTS_MIN => Self::Missing,
            Self::Waiting if hour.events == 0 => Self::Waiting,
            _ => Self::Quiet,
        }
    }
}

/// Maintenance, and when it was announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announcement {
    pub period: Maintenance,
    pub announced_ms: u64,
}

/// How the stored events of an objective with queries fit its present definition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fit {
    #[default]
    Same,
    /// The period has become longer.
    TooShort,
    /// Other queries have counted them. They stay until the new queries have a result, so that a typing error destroys nothing.
    Other,
}

/// All times are in milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectiveState {
    /// The most urgent alert that fires.
    pub severity: Option<Severity>,
    pub traffic: Traffic,
    /// What the used budget causes.
    pub action: Option<Action>,
    /// Why there is no new measurement; empty if there is one.
    pub problem: Box<str>,
    /// When the objective was first seen.
    pub first_ms: u64,
    /// The end of the counted events.
    pub counted_ms: u64,
    /// For objectives with queries: the events of the last milliseconds.
    pub windows: Vec<(u64, Ratio)>,
    pub announced: Vec<Announcement>,
    /// Not stored.
    pub fit: Fit,
}

impl ObjectiveState {
    /// Where counting continues; zero: at the start of the period.
    pub fn resume_ms(&self) -> u64 {
        if self.fit == Fit::Same { self.counted_ms } else { 0 }
    }

    /// Remembers new announcements of maintenance.
    pub fn announce(&mut self, maintenance: &[Maintenance], now_ms: u64) {
        self.announced.retain(|known| maintenance.contains(&known.period));
        for period in maintenance.iter().take(ANNOUNCEMENTS_MAX) {
            if !self.announced.iter().any(|known| known.period == *period) {
                self.announced.push(Announcement { period: *period, announced_ms: now_ms });
            }
        }
    }

    /// Whether a time belongs to maintenance that was announced before it began.
    pub fn is_maintenance(&self, at_ms: u64) -> bool {
        self.announced.iter().any(|known| {
            let Maintenance { from_ms, until_ms } = known.period;
            known.announced_ms <= from_ms && (from_ms..until_ms).contains(&at_ms)
        })
    }

    /// The events of a window that a query has returned.
    pub fn window(&self, length_ms: u64) -> Ratio {
        let found = self.windows.iter().find(|(held, _)| *held == length_ms);
        found.map_or_else(Ratio::default, |(_, ratio)| *ratio)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_that_ends_suddenly_is_missing_until_it_returns() {
        let events = |events| Ratio { events, ..Ratio::default() };
        let mut traffic = Traffic::default();
        for (recent, hour, expected) in [
            (0, 0, Traffic::Waiting),
            (3, 3, Traffic::Present),
            (0, 3, Traffic::Quiet),
            (0, 0, Traffic::Quiet),
            (90, 200, Traffic::Present),
            (0, 200, Traffic::Missing),
            (0, 0, Traffic::Missing),
            (1, 1, Traffic::Present),
        ] {
            traffic = traffic.after(&events(recent), &events(hour));
            assert_eq!(traffic, expected);
        }
    }

    #[test]
    fn maintenance_counts_only_if_it_was_announced_before() {
        let mut state = ObjectiveState::default();
        let planned = Maintenance { from_ms: 100, until_ms: 200 };
        let late = Maintenance { from_ms: 40, until_ms: 90 };
        state.announce(&[planned, late], 50);
        state.announce(&[planned, late], 150);
        assert!(state.is_maintenance(100) && state.is_maintenance(199));
        assert!(!state.is_maintenance(200) && !state.is_maintenance(60));
        state.announce(&[], 160);
        assert!(!state.is_maintenance(170));
    }
}
