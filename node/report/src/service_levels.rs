//! The monthly report of service levels, as a page and as a table for spreadsheets.

use std::borrow::Cow;

use meridian_domain::service_level::Month;
use meridian_domain::service_level::calendar::length_in_words;
use meridian_domain::service_level::request::{Gaps, NamedResult};
use meridian_domain::time::{DAY_MS, HOUR_MS, rfc3339};
use serde_json::{Value, json};

use crate::csv::{line, text as written};
use crate::template::{self, TemplateError};

const HEADER: &str = "tenant,objective,service,type,target_percent,agreed_percent,reached_percent,kept,credit_percent,unit,good,bad,excluded,unmeasured_seconds,notes";

/// Five nines need three decimals; trailing zeros are left out.
fn percent(share: f64) -> String {
    let text = format!("{:.5}", share * 100.0);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A number of events with separators. The time of clients is shown in hours.
fn amount(number: u64, unit: &str) -> String {
    if unit.ends_with("-ms") {
        return format!("{:.1} hours", number as f64 / HOUR_MS as f64);
    }
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// The date of a day, which is a number since 1970.
fn date(day: u64) -> String {
    rfc3339(day.saturating_mul(DAY_MS)).chars().take("2026-11-05".len()).collect()
}

/// What the results do not cover of an objective; none if they cover all days.
fn gap_note(gaps: &Gaps, results: &[NamedResult]) -> Option<String> {
    let name = &gaps.name;
    if !results.iter().any(|found| found.name == *name && found.result.first_ms > 0) {
        return Some(format!("{name} has no result, because no events were counted"));
    }
    let periods = gaps.days.chunk_by(|day, next| day + 1 == *next).filter_map(|days| match days {
        [] => None,
        [day] => Some(date(*day)),
        [first, .., last] => Some(format!("{} to {}", date(*first), date(*last))),
    });
    let periods: Vec<String> = periods.collect();
    (!periods.is_empty()).then(|| format!("{name} has no events for {}", periods.join(", ")))
}

/// Writes the page.
pub fn html(
    month: Month,
    now_ms: u64,
    results: &[NamedResult],
    gaps: &[Gaps],
) -> Result<String, TemplateError> {
    let rows = results.iter().map(|found| {
        let result = &found.result;
        json!({
            "tenant": &*found.tenant,
            "is_deleted": result.deleted_ms > 0,
            "name": found.name.to_string(),
            "service": &*result.service,
            "kind": result.kind.name(),
            "promised": percent(result.promised()),
            "reached": result.reached().map(percent),
            "kept": result.is_kept(),
            "credit": (result.credit_percent() > 0.0).then(|| result.credit_percent().to_string()),
            "excluded": result.excluded > 0,
            "all": amount(result.good.saturating_add(result.bad), &result.unit),
            "bad": amount(result.bad, &result.unit),
            "unmeasured": result.unmeasured_ms(month, now_ms).map(length_in_words),
            "definition": result.origin.as_ref().map(|origin| &*origin.definition),
            "notes": result.notes(),
        })
    });
    let rows: Vec<Value> = rows.collect();
    let broken = results.iter().filter(|found| !found.result.is_kept()).count();
    let notes: Vec<String> = gaps.iter().filter_map(|gaps| gap_note(gaps, results)).collect();
    let facts = json!({
        "month": month.to_string(),
        "is_complete": month.end_ms() <= now_ms,
        "unknown": results.iter().filter(|found| found.result.reached().is_none()).count(),
        "has_tenants": results.iter().any(|found| !found.tenant.is_empty()),
        "broken": broken,
        "results": rows,
        "gaps": notes,
    });
    template::render("service_levels.html", &facts)
}

/// Writes one line for each result.
pub fn csv(results: &[NamedResult], now_ms: u64) -> String {
    let mut text = format!("{HEADER}\r\n");
    for found in results {
        let result = &found.result;
        let unmeasured_ms = result.unmeasured_ms(found.month, now_ms);
        let cells = [
            written(&found.tenant).into_owned(),
            written(&found.name.to_string()).into_owned(),
            written(&result.service).into_owned(),
            result.kind.name().into(),
            percent(result.target),
            percent(result.promised()),
            result.reached().map(percent).unwrap_or_default(),
            result.is_kept().to_string(),
            result.credit_percent().to_string(),
            written(&result.unit).into_owned(),
            result.good.to_string(),
            result.bad.to_string(),
            result.excluded.to_string(),
            unmeasured_ms.map(|ms| (ms / 1_000).to_string()).unwrap_or_default(),
            written(&result.notes().join(". ")).into_owned(),
        ];
        text += &line(cells.map(Cow::from));
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_domain::service_level::MonthResult;
    use meridian_domain::service_level::documents::Credit;

    use super::*;

    const LATER: u64 = 2_000_000_000_000;

    fn results() -> Vec<NamedResult> {
        let month = Month::parse("2026-11").unwrap();
        let result = MonthResult {
            service: "=web<script>".into(),
            target: 0.9995,
            agreed: 0.999,
            good: 997,
            bad: 3,
            first_ms: month.start_ms(),
            ..MonthResult::default()
        };
        vec![NamedResult {
            tenant: "acme".into(),
            name: "shop/a@prod".parse().unwrap(),
            month,
            result,
        }]
    }

    #[test]
    fn texts_of_users_stay_texts() {
        let text = csv(&results(), LATER);
        let line = text.lines().nth(1).unwrap();
        let expected =
            "acme,shop/a@prod,'=web<script>,availability,99.95,99.9,99.7,false,0,,997,3,0,,";
        assert_eq!(line, expected);
        let page = html(Month::parse("2026-11").unwrap(), LATER, &results(), &[]).unwrap();
        assert!(page.contains("=web&lt;script&gt;") && page.contains("99.7 %"), "{page}");
        assert!(page.contains("1,000") && page.contains("One objective"), "{page}");
        assert_eq!(amount(5_400_000, "client-ms"), "1.5 hours");
        assert!(!page.contains("<script"), "{page}");
        assert!(!page.contains(">0"), "there is no credit: {page}");
        let mut owed = results();
        owed[0].result.credits = vec![Credit { below: 0.999, percent: 10.0 }];
        let page = html(Month::parse("2026-11").unwrap(), LATER, &owed, &[]).unwrap();
        assert!(page.contains(">10 %<"), "{page}");
        let empty = html(Month::parse("2026-11").unwrap(), 0, &[], &[]).unwrap();
        assert!(empty.contains("not over yet"), "{empty}");
    }

    #[test]
    fn the_page_says_what_was_not_measured() {
        let month = Month::parse("2026-11").unwrap();
        let first = month.start_ms() / DAY_MS;
        let gaps = [
            Gaps { name: "shop/a@prod".parse().unwrap(), days: vec![first, first + 4, first + 5] },
            Gaps { name: "shop/b".parse().unwrap(), days: vec![] },
        ];
        let page = html(month, LATER, &results(), &gaps).unwrap();
        assert!(page.contains("no events for 2026-11-01, 2026-11-05 to 2026-11-06"), "{page}");
        assert!(page.contains("b has no result"), "{page}");
        let complete = [Gaps { name: "shop/a@prod".parse().unwrap(), days: vec![] }];
        assert!(!html(month, LATER, &results(), &complete).unwrap().contains("Not measured"));
    }
}
