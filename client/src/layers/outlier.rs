//! Outlier detection: an instance with several consecutive failures is excluded for some time, longer with each
//! repetition.

use std::time::{Duration, Instant};

use crate::layers::OutlierDetection;

/// The failures and exclusions of an instance.
#[derive(Debug, Default)]
pub(super) struct FailureRecord {
    failures_in_a_row: u32,
    /// Number of exclusions. It decreases while the instance works.
    ejections: u32,
    excluded_until: Option<Instant>,
    /// When `ejections` was last reduced, or the instance began to work again.
    reduced_at: Option<Instant>,
}

impl FailureRecord {
    /// Whether the instance is not excluded.
    pub(super) fn is_included(&self, now: Instant) -> bool {
        self.excluded_until.is_none_or(|until| now >= until)
    }

    /// Records a result. There are `all` instances, of which `excluded` are excluded.
    pub(super) fn record_result(
        &mut self,
        parameters: &OutlierDetection,
        failed: bool,
        all: usize,
        excluded: usize,
        now: Instant,
    ) {
        if !failed {
            self.failures_in_a_row = 0;
            self.reduce_ejections(parameters, now);
            return;
        }
        self.failures_in_a_row = self.failures_in_a_row.saturating_add(1);
        if self.failures_in_a_row < parameters.consecutive_5xx_errors || !self.is_included(now) {
            return;
        }
        let percent = |count: usize| count as f64 * 100.0 / all.max(1) as f64;
        // One instance may always be excluded, as in Envoy, unless it is the only one.
        let too_many_excluded =
            excluded > 0 && percent(excluded + 1) > parameters.max_ejection_percent;
        let too_few_healthy = percent(all.saturating_sub(excluded)) < parameters.min_health_percent;
        if too_many_excluded || too_few_healthy || parameters.max_ejection_percent <= 0.0 || all < 2
        {
            return;
        }
        self.ejections = self.ejections.saturating_add(1);
        let time = parameters.base_ejection_time.0.saturating_mul(self.ejections);
        self.excluded_until = Some(now + time.min(parameters.max_ejection_time.0));
        self.failures_in_a_row = 0;
        self.reduced_at = None;
    }

    /// Reduces the number of exclusions by one for each interval without failures.
    fn reduce_ejections(&mut self, parameters: &OutlierDetection, now: Instant) {
        let since = *self.reduced_at.get_or_insert(now);
        let interval = parameters.interval.0.max(Duration::from_millis(1));
        if self.ejections > 0 && now >= since + interval {
            self.ejections -= 1;
            self.reduced_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::LoadBalancing;

    #[test]
    fn consecutive_failures_eject_an_instance_for_longer_each_time() {
        let parameters = OutlierDetection {
            consecutive_5xx_errors: 3,
            ..LoadBalancing::default().outlier_detection
        };
        let (mut record, start) = (FailureRecord::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        for failed in [true, true, false, true, true] {
            record.record_result(&parameters, failed, 10, 0, start);
        }
        assert!(record.is_included(start));
        record.record_result(&parameters, true, 10, 0, start);
        assert!(!record.is_included(at(29)) && record.is_included(at(30)));
        (0..3).for_each(|_| record.record_result(&parameters, true, 10, 0, at(30)));
        assert!(!record.is_included(at(89)) && record.is_included(at(90)));
    }

    #[test]
    fn the_number_of_ejections_is_limited() {
        let parameters = LoadBalancing::default().outlier_detection;
        let now = Instant::now();
        let is_out = |all, out| {
            let mut record = FailureRecord::default();
            (0..5).for_each(|_| record.record_result(&parameters, true, all, out, now));
            !record.is_included(now)
        };
        assert!(is_out(3, 0), "one may always be excluded");
        assert!(!is_out(3, 1), "10% of three instances is less than one");
        assert!(is_out(20, 1) && !is_out(20, 2));
        assert!(!is_out(1, 0), "the only instance is never excluded");
    }
}
