//! Queries of objectives in PromQL.
//!
//! ```text
//!   sum(increase(http_requests_total[$window]))     the place of the window, also as {{.window}}, as in OpenSLO files
//!   http_requests_total{code!~"5.."}                a counter: the same as sum(increase(..[$window]))
//!   sum(http_requests_total)                        the same, as OpenSLO writes it
//! ```

use meridian_alert_rules::events::{self, WINDOW};

/// The label that distinguishes the windows in one result.
pub const WINDOW_LABEL: &str = "meridian_window";

/// The queries of an objective to Prometheus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queries {
    /// The name of the endpoint.
    pub endpoint: Box<str>,
    /// The good events; or the bad ones, if `counts_bad`.
    pub part: Query,
    pub counts_bad: bool,
    pub total: Query,
    /// Whether `part` has no series while there are no errors. Counters of errors often appear with the first one.
    pub needs_errors: bool,
    /// Whether the document has rates, which earlier versions took for events.
    pub(crate) has_rates: bool,
    pub scrapes: Scrapes,
}

/// How the counters of the two queries reach Prometheus. This decides what a gap can mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scrapes {
    /// Failures have their own series, so a gap cannot look like a failure.
    Together,
    /// A bucket and the count of a histogram. They lose the same events in a common gap.
    Histogram,
    /// Different metrics or jobs. Each good event that was not scraped would look like a failure.
    Apart,
}

impl Scrapes {
    fn of(good: &Query, total: &Query) -> Self {
        let (good, total) = (events::metrics(&good.0), events::metrics(&total.0));
        let is_bucket = |(name, job): &(&str, Option<String>)| {
            let count = name.strip_suffix("_bucket").map(|family| format!("{family}_count"));
            count.is_some_and(|count| total.iter().any(|it| it.0 == count && it.1 == *job))
        };
        if good.iter().all(|metric| total.contains(metric)) {
            Self::Together
        } else if good.iter().all(is_bucket) {
            Self::Histogram
        } else {
            Self::Apart
        }
    }
}

impl Queries {
    pub(super) fn parse(
        endpoint: &str,
        part: &str,
        counts_bad: bool,
        total: &str,
    ) -> Result<Self, String> {
        // Without a series, there would seem to be no good event. No bad event is what the author means.
        let part = if counts_bad { part } else { events::without_default(part) };
        let (part, part_has_rates) = Query::parse(part_name(counts_bad), part)?;
        let (total, has_rates) = Query::parse("totalQuery", events::without_default(total))?;
        let needs_errors = counts_bad || events::subtracts(&part.0);
        let has_rates = has_rates || part_has_rates;
        let scrapes = if needs_errors { Scrapes::Together } else { Scrapes::of(&part, &total) };
        Ok(Self {
            endpoint: endpoint.into(),
            part,
            counts_bad,
            total,
            needs_errors,
            has_rates,
            scrapes,
        })
    }

    /// A query that has a result while a target of [two counters](Scrapes::Apart) cannot be scraped.
    /// A target that was removed has no series `up`, so nothing waits for it.
    pub fn failed_scrapes(&self) -> Option<String> {
        self.for_selectors(&[&self.part, &self.total], |series| {
            let is_down = "min_over_time(up[5m]) == 0";
            format!("count(count_over_time({series}[6h]) and on (job, instance) {is_down})")
        })
    }

    /// A query that has a result if all targets with good events have returned from a short gap in
    /// the last five minutes, with counters that begin again. The events of that gap are lost.
    pub fn restarts_in_gap(&self) -> Option<String> {
        self.for_selectors(&[&self.part], |series| {
            let resets = format!("max by (job, instance) (resets({series}[10m]))");
            let was_down = "(min by (job, instance) (min_over_time(up[10m])) == bool 0)";
            format!("min({resets} * {was_down}) > 0 unless max(resets({series}[5m] offset 5m)) > 0")
        })
    }

    fn for_selectors(&self, queries: &[&Query], query: fn(&str) -> String) -> Option<String> {
        let each: Vec<_> =
            queries.iter().flat_map(|it| events::selectors(&it.0)).map(query).collect();
        (self.scrapes == Scrapes::Apart && !each.is_empty()).then(|| each.join(" or "))
    }

    /// The name of `part` for people.
    pub fn part_name(&self) -> &'static str {
        part_name(self.counts_bad)
    }

    pub(super) fn describe(&self) -> String {
        let (part, total, endpoint) = (&self.part.0, &self.total.0, &self.endpoint);
        let kind = if self.counts_bad { "bad" } else { "good" };
        format!("{kind}: {part}; total: {total}; endpoint: {endpoint}")
    }
}

fn part_name(counts_bad: bool) -> &'static str {
    if counts_bad { "the query for bad events" } else { "goodQuery" }
}

/// A query for a number of events, with a place for the window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query(Box<str>);

impl Query {
    /// Also returns whether the text has rates.
    fn parse(field: &str, text: &str) -> Result<(Self, bool), String> {
        let mut text = ["{{.window}}", "{{ .window }}", "{{.Window}}", "{{ .Window }}"]
            .into_iter()
            .fold(text.trim().to_owned(), |text, form| text.replace(form, WINDOW));
        let summed = text.strip_prefix("sum(").and_then(|rest| rest.strip_suffix(')'));
        let counter = summed.map_or(&*text, str::trim);
        if is_counter(counter) && !counter.contains(WINDOW) {
            text = format!("sum(increase({counter}[{WINDOW}]))");
        }
        if !text.contains(WINDOW) {
            return Err(format!(
                "{field} needs a range with {WINDOW}, such as sum(increase(http_requests_total[{WINDOW}]))"
            ));
        }
        let counting = events::counting(&text).map_err(|why| format!("{field} {why}"))?;
        let has_rates = counting != text;
        Ok((Self(counting.into()), has_rates))
    }

    /// The events within a window.
    pub fn within(&self, window_ms: u64) -> String {
        self.0.replace(WINDOW, &format!("{}ms", window_ms.max(1)))
    }

    /// The events within several windows, in one result: the label [`WINDOW_LABEL`] has the milliseconds.
    pub fn within_each(&self, windows: impl IntoIterator<Item = u64>) -> String {
        let each = windows.into_iter().map(|window_ms| {
            let query = self.within(window_ms);
            // The query can end with a comment.
            format!("label_replace({query}\n, \"{WINDOW_LABEL}\", \"{window_ms}\", \"\", \"\")")
        });
        each.collect::<Vec<_>>().join(" or ")
    }
}

/// Whether a query is only the name of a metric, possibly with conditions for its labels.
fn is_counter(text: &str) -> bool {
    let is_name = |name: &str| {
        let valid = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
        !name.is_empty()
            && name.chars().all(valid)
            && !name.starts_with(|c: char| c.is_ascii_digit())
    };
    match text.split_once('{') {
        Some((name, conditions)) => is_name(name.trim_end()) && conditions.ends_with('}'),
        None => is_name(text),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_query_has_a_place_for_its_window() {
        for (text, expected) in [
            ("sum(increase(a[$window]))", "sum(increase(a[300000ms]))"),
            ("sum(rate(a[{{.window}}]))", "sum(increase(a[300000ms]))"),
            ("sum(a{b='c'})", "sum(increase(a{b='c'}[300000ms]))"),
            (r#"a_total{code!~"5.."}"#, r#"sum(increase(a_total{code!~"5.."}[300000ms]))"#),
            ("job:errors", "sum(increase(job:errors[300000ms]))"),
        ] {
            assert_eq!(Query::parse("q", text).unwrap().0.within(300_000), expected);
        }
        for text in ["", "max(a)", "job:a:rate5m", "a[5m]", "a + b", "7", "a{b} or c{d}[1m]"] {
            assert!(Query::parse("q", text).is_err(), "{text}");
        }
        let all = Query::parse("q", "a").unwrap().0.within_each([60_000, 300_000]);
        let expected = "label_replace(sum(increase(a[60000ms]))\n, \"meridian_window\", \"60000\", \"\", \"\") or ";
        assert!(all.starts_with(expected), "{all}");
    }
}
