//! The common rhythm of a member's regular checks.
//!
//! Waking an idle process costs more than most checks do. With a timer each, their phases drift apart, and a member wakes up more than
//! a hundred times per second. Here, checks with related intervals share their wake-ups.

use std::time::Duration;

use crate::runtime::uptime;

/// Checks share their wake-ups if their intervals are multiples of this. It is a quarter of the
/// default election timeout.
pub const TICK: Duration = Duration::from_millis(125);

/// Waits until the clock of the machine shows a multiple of `interval`. That can be at once, so this is no pause between attempts.
pub fn next_tick(interval: Duration) -> tokio::time::Sleep {
    tokio::time::sleep(until_multiple(uptime(), interval))
}

/// Waits for a pause of several [`TICK`]s, rounded to the nearest one.
pub fn sleep_about(pause: Duration) -> tokio::time::Sleep {
    let least = pause.saturating_sub(TICK / 2);
    tokio::time::sleep(least + until_multiple(uptime() + least, TICK))
}

fn until_multiple(now: Duration, interval: Duration) -> Duration {
    let passed = now.as_nanos().checked_rem(interval.as_nanos()).unwrap_or(0);
    interval.saturating_sub(Duration::from_nanos_u128(passed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_that_begin_at_different_times_wake_up_together() {
        let ms = Duration::from_millis;
        for (now, interval) in [(750, 250), (999, 250), (801, 200), (930, 100)] {
            assert_eq!(ms(now) + until_multiple(ms(now), ms(interval)), ms(1_000));
        }
    }
}
