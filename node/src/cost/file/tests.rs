//! Tests of the files.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;

use meridian_domain::cost::bill::{Bill, Item};
use meridian_domain::cost::money::Price;
use meridian_domain::cost::{BudgetState, Month};

use super::*;

fn bill_line(item: Item, quantity: Option<Quantity>, cost: i128) -> Line {
    let description = format!("=1+1 \"{}\"", item.name()).into();
    Line { item, description, quantity, cost: Money(cost), days: 20_788..20_819, revision: 0 }
}

fn report(currency: &str) -> Report {
    let sent = Quantity { amount: 5, per: 2, price: Price::parse("0.333333333").unwrap() };
    let lines = vec![
        bill_line(Item::Egress, Some(sent), 830_000),
        bill_line(Item::Shared, None, 170_000),
        bill_line(Item::Correction, None, -2_500_000),
    ];
    let usage = Usage { reads: 5, ..Usage::default() };
    let tenant = TenantBill { id: 2, name: "payments".into(), total: Money(0), lines, usage };
    Report {
        month: Month::parse("2026-12").unwrap(),
        is_complete: true,
        bill: Bill { currency: currency.into(), total: Money(-1_500_000), tenants: vec![tenant] },
        allocation: None,
        prices_revision: 0,
        budgets: BudgetState::default(),
        counted_ms: 0,
        present: BTreeMap::new(),
        notes: vec![],
    }
}

fn write(currency: &str, format: CostFormat) -> String {
    let report = report(currency);
    let tenants = report.bill.tenants.iter().collect();
    costs(&CostFile { report: &report, tenants, cluster: 0x7f }, format)
}

#[test]
fn texts_are_no_formulas_and_negative_amounts_stay_numbers() {
    for format in [CostFormat::Csv, CostFormat::Focus] {
        let text = write("EUR", format);
        assert!(text.contains(r#""'=1+1 ""sent""""#), "{text}");
        assert!(text.contains(",-2.50,") || text.contains("\n-2.50,"), "{text}");
    }
    let usage = write("", CostFormat::Csv);
    assert!(usage.contains("2026-12,payments,5,0,"), "{usage}");
}

#[test]
fn a_row_of_focus_has_a_value_for_each_column() {
    let text = write("EUR", CostFormat::Focus);
    let rows: Vec<Vec<&str>> = text.lines().map(|row| row.split(',').collect()).collect();
    assert!(rows.iter().all(|row| row.len() == rows[0].len()), "{text}");
    let column = |row: &Vec<&str>, name: &str| {
        let at = rows[0].iter().position(|column| *column == name).unwrap();
        row[at].to_owned()
    };
    assert_eq!(column(&rows[1], "ListCost"), "0.8333333325");
    assert_eq!(column(&rows[1], "BillingPeriodStart"), "2026-12-01T00:00:00Z");
    assert_eq!(column(&rows[1], "ChargePeriodEnd"), "2027-01-01T00:00:00Z");
    assert_eq!(column(&rows[2], "PricingUnit"), "Months");
    assert_eq!(column(&rows[3], "ChargeClass"), "Correction");
}
