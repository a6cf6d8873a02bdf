//! Tests of the tables.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use meridian_client::cost::api::{CostLine, TenantUsage};

use super::*;
use crate::out::OutputFormat;
use crate::tests::printed;

fn line(item: &str, category: &str, quantity: &str, price: &str, cost: &str) -> CostLine {
    CostLine {
        item: item.into(),
        category: category.into(),
        description: format!("=1+1 \"{item}\""),
        quantity: quantity.into(),
        unit: if quantity.is_empty() { String::new() } else { "GiB".into() },
        unit_price: price.into(),
        cost: cost.into(),
        start_unix_ms: 1_796_083_200_000,
        end_unix_ms: 1_798_761_600_000,
        revision: 7,
    }
}

fn report(currency: &str) -> Report {
    let tenant = |name: &str, number, lines| TenantCosts {
        name: name.into(),
        number,
        deleted: number == 3,
        total: "1.00".into(),
        lines,
        usage: Some(TenantUsage { reads: 5, ..TenantUsage::default() }),
        budget: None,
        days: vec![],
    };
    let lines = vec![
        line("sent", "usage", "2.5", "0.333333333", "0.83"),
        line("shared", "shared", "", "", "0.17"),
        line("correction", "correction", "", "", "-2.50"),
    ];
    Report {
        month: "2026-12".into(),
        start_unix_ms: 1_796_083_200_000,
        end_unix_ms: 1_798_761_600_000,
        currency: currency.into(),
        total: "-1.50".into(),
        tenants: vec![tenant("payments", 2, lines), tenant("old", 3, vec![])],
        cluster: "7f".into(),
        ..Report::default()
    }
}

#[test]
fn a_report_names_deleted_tenants_and_the_total() {
    let text = printed(OutputFormat::Table, |out| show(out, &report("EUR")));
    assert!(text.contains("old#3 (deleted)") && text.contains("Total: -1.50 EUR"), "{text}");
    let text = printed(OutputFormat::Json, |out| show(out, &report("")));
    let value: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(
        (&value["currency"], &value["tenants"][0]["usage"]["reads"]),
        (&serde_json::Value::Null, &5.into())
    );
}
