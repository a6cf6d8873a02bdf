//! Queries in PromQL that count the events of a window, for objectives and for rules about them.
//!
//! ```text
//!   sum(increase(requests_total[$window]))       stays as it is
//!   sum(rate(requests_total[$window]))           becomes `increase`, which is the same multiplied by the window
//!   irate, rate of a fixed range, a share, ...   no number of events
//! ```
//!
//! This is no parser: Prometheus checks the syntax, and other databases extend it. It only finds the function of each range.

use std::ops::Range;

/// The place of the window in queries.
pub const WINDOW: &str = "$window";
const WINDOW_RANGE: &str = "[$window";
/// The functions whose result for a range is the sum of their results for its parts.
const ADDITIVE: [&str; 7] =
    ["increase", "increase_pure", "delta", "sum_over_time", "count_over_time", "changes", "resets"];

/// A query with spaces instead of its strings, comments and conditions for labels. Positions stay the same.
fn code(query: &str) -> String {
    let (mut until, mut is_escaped, mut in_braces) = (None, false, false);
    let each = query.bytes().map(|byte| {
        match (until, byte) {
            (Some(_), _) if is_escaped => is_escaped = false,
            (Some(b'"' | b'\''), b'\\') => is_escaped = true,
            (Some(end), _) => until = (byte != end).then_some(end),
            (None, b'"' | b'\'' | b'`') => until = Some(byte),
            (None, b'#') => until = Some(b'\n'),
            (None, b'{' | b'}') => in_braces = byte == b'{',
            (None, _) if byte.is_ascii() && !in_braces => return char::from(byte),
            (None, _) => {}
        }
        ' '
    });
    each.collect()
}

fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// Whether a query contains a name outside of its strings and comments.
pub(crate) fn uses(query: &str, name: &str) -> bool {
    code(query).split(|c| !is_of_name(c)).any(|word| word == name)
}

/// The metrics whose events a query counts, each with its condition for the label `job`, if any.
pub fn metrics(query: &str) -> Vec<(&str, Option<String>)> {
    let code = code(query);
    let each = code.match_indices(WINDOW_RANGE).filter_map(|(at, _)| {
        let before = code.get(..at)?.trim_end();
        let name = query.get(before.trim_end_matches(is_of_name).len()..before.len())?;
        let conditions = query.get(before.len()..at)?;
        let mut each = conditions.split(['{', ',', '}']).map(|it| it.replace([' ', '"', '\''], ""));
        // Without a name in front, the conditions contain it.
        let name = if name.is_empty() { conditions } else { name };
        Some((name, each.find(|it| it.starts_with("job="))))
    });
    each.collect()
}

/// The selectors whose events a query counts, such as `a{b="c"}`. Subqueries have none.
pub fn selectors(query: &str) -> Vec<&str> {
    let code = code(query);
    let each = code.match_indices("[$window]").filter_map(|(at, _)| {
        let start = code.get(..at)?.trim_end().trim_end_matches(is_of_name).len();
        query.get(start..at).filter(|selector| !selector.trim().is_empty())
    });
    each.collect()
}

/// Whether an operator has the events of a window on its right side.
fn applies_to_window(code: &str, operator: char) -> bool {
    // The depths of the right operands that have begun.
    let (mut operands, mut depth) = (Vec::<i32>::new(), 0);
    for (at, c) in code.char_indices() {
        depth += i32::from(c == '(') - i32::from(c == ')');
        let ends = "+-*/,".contains(c);
        while operands.pop_if(|own| *own > depth || *own == depth && ends).is_some() {}
        if c == operator {
            operands.push(depth);
        }
        if !operands.is_empty() && code.get(at..).is_some_and(|it| it.starts_with(WINDOW_RANGE)) {
            return true;
        }
    }
    false
}

/// Whether a query subtracts events, so that it has no series while there are none of these.
pub fn subtracts(query: &str) -> bool {
    applies_to_window(&code(query), '-')
}

/// A query without a final `or vector(0)`, which hides that the query has no series.
pub fn without_default(query: &str) -> &str {
    let code = code(query).to_ascii_lowercase().replace(['\n', '\r', '\t'], " ");
    let Some((before, rest)) = code.rsplit_once(" or ") else { return query };
    let rest: String = rest.split_whitespace().collect();
    let is_default = |rest: &str| ["vector(0)", "on()vector(0)"].contains(&rest);
    let mut depths = before.chars().scan(0, |depth, c| {
        *depth += i32::from(c == '(') - i32::from(c == ')');
        Some(*depth)
    });
    // Parentheses around the whole query.
    let is_enclosed = rest.strip_suffix(')').is_some_and(is_default) && depths.all(|it| it > 0);
    let kept = query.get(usize::from(is_enclosed)..before.len());
    kept.filter(|_| is_enclosed || is_default(&rest)).unwrap_or(query)
}

/// Whether a name follows the convention for recorded rates, such as `job:requests:rate5m`.
fn is_recorded_rate(name: &str) -> bool {
    let operations = name.rsplit_once(':').and_then(|(_, last)| last.rsplit_once("rate"));
    operations.is_some_and(|(_, range)| range.chars().next().is_none_or(|c| c.is_ascii_digit()))
}

/// The query for the number of events in [`WINDOW`]. An error continues a sentence that begins with the name of the query.
pub fn counting(query: &str) -> Result<String, String> {
    let code = code(query);
    let wrong = |what: &str| {
        Err(format!(
            "{what}, which is no number of events; write it like sum(increase(http_requests_total[{WINDOW}]))"
        ))
    };
    let mut names = code.split(|c| !is_of_name(c));
    if let Some(name) = names.find(|name| is_recorded_rate(name) || *name == "histogram_quantile") {
        return wrong(&format!("uses {name}"));
    }
    if applies_to_window(&code, '/') {
        return wrong("is a share");
    }
    let (mut open, mut rates) = (Vec::<Range<usize>>::new(), vec![]);
    for (at, c) in code.match_indices(['(', ')', '[']) {
        let (before, rest) = code.split_at_checked(at).unwrap_or_default();
        if c == "(" {
            let before = before.trim_end();
            open.push(before.trim_end_matches(is_of_name).len()..before.len());
        } else if c == ")" {
            open.pop();
        } else {
            let function = open.last().cloned().unwrap_or_default();
            let name = code.get(function.clone()).unwrap_or_default();
            let range = rest.trim_start_matches('[').trim_start();
            match (name, range.starts_with(WINDOW)) {
                ("rate", true) => rates.push(function),
                ("rate" | "irate", false) => {
                    return wrong(&format!("uses {name} of a fixed range"));
                }
                ("", true) => return wrong("has a range without a function"),
                (_, true) if !ADDITIVE.contains(&name) => return wrong(&format!("uses {name}")),
                _ => {}
            }
        }
    }
    let mut counting = query.to_owned();
    rates.sort_by_key(|function| function.start);
    rates.dedup();
    for function in rates.into_iter().rev() {
        counting.replace_range(function, "increase");
    }
    Ok(counting)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_rate_of_the_window_becomes_an_increase() {
        for query in [
            "sum(F(a[$window]))",
            "sum by (x) (F (a{b=\"ü) rate(c[$window]\\\"\"}[ $window ])) # rate(d[5m])",
            "(sum(F(a[$window])) + sum(F(b[$window]))) / 2",
            "sum(F(a[$window])) / 2 + sum(F(rate_limited_total[$window])) / 2",
            "sum(F(vector(time() / 4)[$window:1m]))",
            "histogram_fraction(0, 0.2, sum(F(a[$window]))) * histogram_count(sum(F(a[$window])))",
            "sum_over_time(increase(a[5m])[$window:5m]) - F(job:rate_limited[$window])",
        ] {
            let expected = query.replace('F', "increase");
            assert_eq!(counting(&query.replace('F', "rate")).unwrap(), expected);
            assert_eq!(counting(&expected).unwrap(), expected);
        }
    }

    #[test]
    fn other_numbers_than_events_are_rejected() {
        for (query, named) in [
            ("sum(irate(a[$window]))", "irate"),
            ("avg_over_time(up[$window])", "avg_over_time"),
            ("sum_over_time(sum(rate(a[5m]))[$window:5m])", "fixed range"),
            ("sum_over_time(job:a:rate5m[$window])", "job:a:rate5m"),
            ("sum(rate(a[$window])) / on() sum(rate(b[$window]))", "share"),
            ("histogram_quantile(0.9, rate(a[$window]))", "histogram_quantile"),
            ("a[$window]", "without a function"),
            (")))[$window", "without a function"),
        ] {
            let error = counting(query).unwrap_err();
            assert!(error.contains(named), "{query}: {error}");
        }
    }

    #[test]
    fn what_a_missing_series_means_follows_from_the_query() {
        assert!(subtracts("sum(rate(a[$window])) - sum(rate(b[$window]))"));
        assert!(!subtracts("sum(increase((time() - a{b='-'})[$window:1m]))"));
        assert_eq!(without_default("sum(a) OR on () vector(0)"), "sum(a)");
        assert_eq!(without_default("(sum(a)\nor vector(0))"), "sum(a)");
        for query in
            ["a - (b or vector(0))", "(a) + (b or vector(0))", "a or b", "a{b=' or vector(0)'}"]
        {
            assert_eq!(without_default(query), query);
        }
    }
}
