//! Tests of months that end, with the rows of a tenant in memory.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use meridian_access::principal::Principal;
use meridian_access::request::FeatureWrite as _;
use meridian_access::request::Read as _;
use meridian_core::level::VERSION_0_1_1;

use super::*;
use crate::merge::tests::Rows;
use crate::request::close;
use crate::rows::prices_key;
use crate::{Batch, BatchId, Correct, MergeUsage, Report, ReportDays, Sample, Usage};

const EUR: i128 = 1_000_000;

fn month(text: &str) -> Month {
    Month::parse(text).unwrap()
}

fn june() -> Month {
    month("2026-06")
}

/// A cluster in which a write costs one euro in June, and three in other months.
struct Cluster {
    rows: Rows,
    now_ms: u64,
    batches: u64,
    /// The id of the tenant with the name `a`.
    tenant: u32,
}

impl Cluster {
    fn new() -> Self {
        Self { rows: Rows::new(), now_ms: june().span_ms().0, batches: 0, tenant: 2 }
    }

    /// Does what the leader does with a write that was counted at a time.
    fn collect(&mut self, counted_ms: u64, is_complete: bool) {
        self.batches += 1;
        let batch = Batch {
            id: BatchId { incarnation: 1, number: self.batches },
            hour: (counted_ms / HOUR_MS) as u32,
            tenants: [(self.tenant, Usage { writes: 1, ..Usage::default() })].into(),
        };
        let samples = vec![Sample {
            tenant: self.tenant,
            name: "a".into(),
            bytes: 9,
            keys: 1,
            created_ms: 0,
        }];
        self.rows.write(&MergeUsage { pack: 0, batches: [batch].into(), samples }, self.now_ms);
        let now = Month::at(self.now_ms);
        let price = if now == june() { 1 } else { 3 };
        let document =
            format!(r#"{{"currency":"EUR","prices":{{"writesMillion":"{price}000000"}}}}"#);
        let pinned = PinnedPrices { revision: price, document: document.into() };
        self.rows.apply(&Txn::guarded(vec![], vec![ROWS.put(prices_key(now), pinned.encode())]));
        for month in due(&self.rows, self.now_ms, is_complete).unwrap() {
            for write in close(&self.rows, month, self.now_ms).unwrap() {
                self.rows.write(&write, self.now_ms);
            }
        }
        self.rows.write(&RemoveBills, self.now_ms);
    }

    /// Writes once a day until a month begins.
    fn run_until(&mut self, end: &str) {
        while self.now_ms < month(end).span_ms().0 {
            self.collect(self.now_ms, true);
            self.now_ms += DAY_MS;
        }
    }

    fn report(&self, month: Month) -> Result<Report, Rejection> {
        Report::of(&self.rows, month, self.now_ms)
    }

    /// The total in euros, and whether it is final.
    fn total(&self, month: Month) -> (i128, bool) {
        let report = self.report(month).unwrap();
        (report.bill.total.0 / EUR, report.notes.is_empty())
    }
}

#[test]
fn a_bill_outlives_its_usage_and_its_tenant_and_can_still_be_corrected() {
    let mut cluster = Cluster::new();
    cluster.run_until("2026-07");
    let calculated = cluster.report(june()).unwrap();
    assert_eq!(cluster.total(june()), (30, false));
    cluster.collect(cluster.now_ms, true);
    cluster.now_ms += DAY_MS;
    cluster.tenant = 3;
    cluster.run_until("2026-08");
    let stored = cluster.report(june()).unwrap();
    assert_eq!(stored.bill.tenants[0].lines, calculated.bill.tenants[0].lines);
    assert_eq!((stored.prices_revision, cluster.total(june())), (1, (30, true)));
    cluster.run_until("2027-01");
    assert_eq!(cluster.report(june()).unwrap(), stored);

    let call = Call::new(&cluster.rows, &Principal::System, cluster.now_ms);
    let days = |month| ReportDays { month, tenants: [3].into() }.answer(call).unwrap().len();
    assert_eq!((days(month("2026-10")), days(month("2026-11"))), (0, 30));
    let (tenant, reason) = ("a".into(), "outage".into());
    let txn = Correct { month: june(), tenant, amount: Money(-5 * EUR), reason }.plan(call);
    cluster.rows.apply(&txn.unwrap());
    let tenants = cluster.report(june()).unwrap().bill.tenants;
    let totals: Vec<_> = tenants.iter().map(|it| (it.id, &*it.name, it.total.0 / EUR)).collect();
    assert_eq!(totals, [(2, "a", 25)]);
}

#[test]
fn late_usage_counts_once_and_never_changes_a_closed_month() {
    for (is_complete, expected) in [(false, (31, 32)), (true, (30, 33))] {
        let mut cluster = Cluster::new();
        cluster.run_until("2026-07");
        let late_ms = cluster.now_ms - 1;
        cluster.now_ms += HOUR_MS;
        cluster.collect(cluster.now_ms, is_complete);
        assert_eq!(cluster.total(june()), (30, is_complete));
        cluster.collect(late_ms, true);
        cluster.run_until("2026-08");
        let (in_june, in_july) = (cluster.total(june()), cluster.total(month("2026-07")));
        assert_eq!((in_june, in_july.0), ((expected.0, true), expected.1 * 3));
    }
}

#[test]
fn a_month_is_closed_after_a_long_downtime_and_without_a_lost_member() {
    for days in [2, 200] {
        let mut cluster = Cluster::new();
        cluster.run_until("2026-07");
        cluster.now_ms += days * DAY_MS;
        cluster.collect(cluster.now_ms, false);
        assert_eq!(cluster.total(june()), (30, true));
    }
}

#[test]
fn an_upgrade_stores_the_months_whose_usage_is_complete() {
    let mut cluster = Cluster::new();
    cluster.rows.level = VERSION_0_1_1;
    cluster.run_until("2026-10");
    assert_eq!((cluster.rows.count(HEAD), cluster.total(month("2026-08"))), (0, (93, false)));
    cluster.rows.level = STORED_BILLS;
    cluster.run_until("2027-02");
    assert_eq!(cluster.total(month("2026-08")), (93, true));
    // Of July, some days were left.
    for expired in ["2026-06", "2026-07"] {
        assert_eq!(cluster.report(month(expired)).unwrap_err().code(), "COST_MONTH_EXPIRED");
    }
}

#[test]
fn a_clock_that_jumps_neither_ends_a_month_nor_removes_a_bill() {
    let mut cluster = Cluster::new();
    cluster.collect(cluster.now_ms, true);
    cluster.now_ms += 400 * DAY_MS;
    cluster.collect(cluster.now_ms, true);
    cluster.now_ms -= 399 * DAY_MS;
    cluster.run_until("2026-11");
    assert_eq!(cluster.total(june()), (30, true));
    let now_ms = std::mem::replace(&mut cluster.now_ms, june().span_ms().0);
    cluster.collect(cluster.now_ms, true);
    cluster.now_ms = now_ms;
    assert_eq!((cluster.total(june()), cluster.total(month("2026-08"))), ((30, true), (93, true)));
}

#[test]
fn the_oldest_bills_are_removed() {
    let mut cluster = Cluster::new();
    while cluster.now_ms < month("2028-07").span_ms().0 + 10 * DAY_MS {
        cluster.collect(cluster.now_ms, true);
        cluster.now_ms += 5 * DAY_MS;
    }
    assert_eq!((cluster.rows.count(HEAD), cluster.rows.count(PART)), (MONTHS_MAX, MONTHS_MAX));
    assert_eq!(cluster.report(june()).unwrap_err().code(), "COST_MONTH_EXPIRED");
    assert_eq!(cluster.total(month("2026-07")), (21, true));
}

fn tenant(id: u32, lines: usize) -> TenantBill {
    let quantity = Some(Quantity { amount: 3, per: 1 << 64, price: Price(5) });
    let lines = vec![Line { quantity, ..Line::plain(Item::Writes, Money(7), 8..9) }; lines];
    TenantBill { id, name: "a".into(), total: Money(6), lines, usage: Usage::default() }
}

#[test]
fn a_large_bill_is_stored_in_parts_also_if_the_leader_changes() {
    let (mut rows, now_ms) = (Rows::new(), month("2026-08").span_ms().0);
    let bill = |lines| Bill::of("EUR", (0..1_000).map(|id| tenant(id, lines)).collect());
    let (first, second) =
        (StoreBill::all(june(), bill(12), None, 0), StoreBill::all(june(), bill(8), None, 0));
    for write in &first[..first.len() - 1] {
        rows.write(write, now_ms);
    }
    assert_eq!(Closed::read(&rows, june(), now_ms).unwrap(), None);
    assert!(second.iter().all(|write| rows.write(write, now_ms)));
    assert!(first.iter().all(|write| !rows.write(write, now_ms)));
    let closed = Closed::read(&rows, june(), now_ms).unwrap().unwrap();
    assert!(closed.parts == 3 && closed.bill(&rows, june()).unwrap() == bill(8));
}

/// Rows of this format exist in clusters: the samples must never change.
#[test]
fn rows_have_the_format_of_version_1() {
    let prices = Some(PinnedPrices { revision: 2, document: "{}".into() });
    let closed = Closed { prices, currency: "EUR".into(), counted_ms: 3, parts: 4 };
    let sample = b"\x01\x01\x02\x02{}\x03EUR\x03\x04";
    assert_eq!((closed.encode(), Closed::decode(sample)), (sample[..].into(), Some(closed)));
    let part = Part { tenants: vec![tenant(2, 1)] };
    let sample =
        b"\x01\x01\x02\x01a\0\x06\x01\x01\x01\0\x03\x01\0\0\x05\0\x07\x08\x09\0\0\0\0\0\0\0\0\0";
    assert_eq!((part.encode(), Part::decode(sample)), (sample[..].into(), Some(part)));
}
