//! Conversions between `meridian.v1.CostService` and the domain.

use std::collections::BTreeMap;

use meridian_domain::cost::batch::TenantUsage;
use meridian_domain::cost::bill::{Line, Quantity, TenantBill, selects};
use meridian_domain::cost::budget::used_percent;
use meridian_domain::cost::money::{Money, minor_digits, text};
use meridian_domain::cost::{Correct, CostRejection, Month, Report, Usage};
use meridian_domain::time::DAY_MS;
use meridian_proto::api::v1;

const HOUR_SECONDS: f64 = 3_600.0;
const GIB: f64 = (1_u64 << 30) as f64;
/// The maximum length of a wrong value in a rejection, in characters.
const GIVEN_CHARS_MAX: usize = 40;

/// Parses the month of a request; the present one if it is empty.
pub fn month(given: &str, now_ms: u64) -> Result<Month, CostRejection> {
    if given.is_empty() {
        return Ok(Month::at(now_ms));
    }
    let invalid =
        || CostRejection::InvalidMonth { given: given.chars().take(GIVEN_CHARS_MAX).collect() };
    Month::parse(given).ok_or_else(invalid)
}

/// Converts a request for a correction.
pub fn correction(request: &v1::CorrectCostRequest, now_ms: u64) -> Result<Correct, CostRejection> {
    let amount = Money::parse(&request.amount).ok_or_else(|| {
        let given: String = request.amount.chars().take(GIVEN_CHARS_MAX).collect();
        CostRejection::InvalidCorrection {
            what: format!("{given:?} is not an amount such as -12.50"),
        }
    })?;
    Ok(Correct {
        month: month(&request.month, now_ms)?,
        tenant: request.tenant.as_str().into(),
        amount,
        reason: request.reason.as_str().into(),
    })
}

/// The tenants that a report shows.
#[derive(Clone, Copy, Debug)]
pub enum Selection<'s> {
    All,
    /// All tenants that had this name, or one as `NAME#ID`.
    Named(&'s str),
    /// One tenant. Another one may have had its name before.
    Only(u32),
}

impl Selection<'_> {
    pub fn includes(self, tenant: &TenantBill) -> bool {
        match self {
            Self::All => true,
            Self::Named(name) => selects(name, tenant.id, &tenant.name),
            Self::Only(id) => tenant.id == id,
        }
    }
}

/// Converts a report, without the usage of each day.
pub fn report(report: &Report, selection: Selection<'_>, cluster: u64) -> v1::CostReportResponse {
    let bill = &report.bill;
    let digits = minor_digits(&bill.currency);
    let tenants = bill.tenants.iter().filter(|tenant| selection.includes(tenant));
    let total = tenants.clone().map(|tenant| tenant.total).sum();
    let (start_unix_ms, end_unix_ms) = report.month.span_ms();
    let mut notes = report.notes.clone();
    if matches!(selection, Selection::All) {
        notes.extend(report.unknown_tenants());
        notes.extend(report.inherited_budgets());
    }

    v1::CostReportResponse {
        month: report.month.to_string(),
        start_unix_ms,
        end_unix_ms,
        complete: report.is_complete,
        currency: bill.currency.to_string(),
        prices_revision: report.prices_revision,
        total: if bill.currency.is_empty() { String::new() } else { amount(total, digits) },
        tenants: tenants.map(|tenant| tenant_costs(report, tenant, digits)).collect(),
        notes,
        counted_unix_ms: report.counted_ms,
        cluster: format!("{cluster:x}"),
        content: String::new(),
        file_name: String::new(),
    }
}

fn amount(money: Money, digits: usize) -> String {
    text(money.0, 6, digits)
}

fn tenant_costs(report: &Report, tenant: &TenantBill, digits: usize) -> v1::TenantCosts {
    let budgets = report.allocation.iter().flat_map(|allocation| &allocation.budgets);
    let is_present = report.present.get(&tenant.id) == Some(&tenant.name);
    // The budget belongs to the tenant that has the name now.
    let mut budgets =
        budgets.filter(|budget| is_present && budget.tenant == tenant.name).map(|budget| {
            let states = &report.budgets.used;
            let state =
                states.iter().find(|state| !report.is_complete && state.tenant == tenant.id);
            v1::CostBudget {
                amount: amount(budget.amount, digits),
                used_percent: (used_percent(budget, tenant.total) * 10.0).round() / 10.0,
                limited_to_requests_per_second: state.map_or(0, |state| state.rate),
            }
        });
    v1::TenantCosts {
        name: tenant.name.to_string(),
        number: tenant.id,
        deleted: tenant.id != 0 && !report.present.contains_key(&tenant.id),
        total: if report.bill.currency.is_empty() {
            String::new()
        } else {
            amount(tenant.total, digits)
        },
        lines: tenant.lines.iter().map(|of| line(report, of, digits)).collect(),
        usage: Some(usage(&tenant.usage)),
        budget: budgets.next(),
        days: vec![],
    }
}

fn usage(usage: &Usage) -> v1::TenantUsage {
    let rounded = |value: f64| (value * 1e6).round() / 1e6;
    v1::TenantUsage {
        reads: usage.reads,
        writes: usage.writes,
        received_bytes: usage.received,
        sent_bytes: usage.sent,
        watch_hours: rounded(usage.watch_ms as f64 / 1_000.0 / HOUR_SECONDS),
        gib_hours: rounded(usage.byte_seconds as f64 / GIB / HOUR_SECONDS),
        key_hours: rounded(usage.key_seconds as f64 / HOUR_SECONDS),
        work_units: usage.work_units(),
    }
}

/// The days on which a tenant has used something. `all`: the usage by day, as numbers since 1970.
pub fn days(all: &BTreeMap<u32, TenantUsage>, tenant: u32) -> Vec<v1::UsageDay> {
    let days = all.iter().filter_map(|(day, tenants)| {
        let used = tenants.get(&tenant).filter(|used| !used.is_empty())?;
        Some(v1::UsageDay { start_unix_ms: u64::from(*day) * DAY_MS, usage: Some(usage(used)) })
    });
    days.collect()
}

fn line(report: &Report, line: &Line, digits: usize) -> v1::CostLine {
    v1::CostLine {
        item: line.item.name().into(),
        category: line.item.category().into(),
        description: line.description.to_string(),
        quantity: line.quantity.map(Quantity::units).unwrap_or_default(),
        unit: line.quantity.map_or("", |_| line.item.unit()).into(),
        unit_price: line.quantity.map(|quantity| quantity.price.to_string()).unwrap_or_default(),
        cost: amount(line.cost, digits),
        start_unix_ms: u64::from(line.days.start) * DAY_MS,
        end_unix_ms: u64::from(line.days.end) * DAY_MS,
        revision: if line.revision > 0 { line.revision } else { report.prices_revision },
    }
}
