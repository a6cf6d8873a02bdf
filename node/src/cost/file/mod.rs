//! The costs of a month as files: one line for each line of the bills.

mod focus;

use std::borrow::Cow;

use meridian_domain::cost::bill::{Line, Quantity, TenantBill};
use meridian_domain::cost::money::{Money, minor_digits, text as decimal};
use meridian_domain::cost::{Report, Usage};
use meridian_domain::time::{DAY_MS, rfc3339};
use meridian_report::csv::{line, text};

const COSTS: [&str; 13] = [
    "month",
    "tenant",
    "item",
    "category",
    "description",
    "quantity",
    "unit",
    "unit_price",
    "cost",
    "currency",
    "start",
    "end",
    "tenant_id",
];
const USAGE: [&str; 11] = [
    "month",
    "tenant",
    "reads",
    "writes",
    "received_bytes",
    "sent_bytes",
    "watch_hours",
    "gib_hours",
    "key_hours",
    "work_units",
    "tenant_id",
];

const GIB: f64 = (1_u64 << 30) as f64;
const HOUR_SECONDS: f64 = 3_600.0;

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CostFormat {
    /// The FinOps Open Cost and Usage Specification.
    Focus,
    Csv,
}

/// What a file contains.
#[derive(Debug)]
pub struct CostFile<'r> {
    pub report: &'r Report,
    pub tenants: Vec<&'r TenantBill>,
    /// The cluster that issues the costs.
    pub cluster: u64,
}

impl CostFormat {
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "focus" => Some(Self::Focus),
            "csv" => Some(Self::Csv),
            _ => None,
        }
    }
}

/// Writes a file. Without prices, it has a line with the usage of each tenant, and FOCUS has no lines.
pub fn costs(file: &CostFile<'_>, format: CostFormat) -> String {
    match format {
        CostFormat::Focus => focus::write(file),
        CostFormat::Csv if file.report.bill.currency.is_empty() => {
            let lines = file.tenants.iter().map(|tenant| usage(file, tenant));
            line(USAGE.map(Cow::from)) + &lines.collect::<String>()
        }
        CostFormat::Csv => {
            let lines = file
                .tenants
                .iter()
                .flat_map(|tenant| tenant.lines.iter().map(move |line| cost(file, tenant, line)));
            line(COSTS.map(Cow::from)) + &lines.collect::<String>()
        }
    }
}

impl CostFile<'_> {
    fn amount(&self, money: Money) -> String {
        decimal(money.0, 6, minor_digits(&self.report.bill.currency))
    }
}

/// The beginning of a day.
fn day(number: u32) -> String {
    rfc3339(u64::from(number) * DAY_MS)
}

fn usage(file: &CostFile<'_>, tenant: &TenantBill) -> String {
    let Usage { reads, writes, received, sent, .. } = tenant.usage;
    let rounded = |value: f64| ((value * 1e6).round() / 1e6).to_string();
    line([
        Cow::from(file.report.month.to_string()),
        text(&tenant.name),
        reads.to_string().into(),
        writes.to_string().into(),
        received.to_string().into(),
        sent.to_string().into(),
        rounded(tenant.usage.watch_ms as f64 / 1_000.0 / HOUR_SECONDS).into(),
        rounded(tenant.usage.byte_seconds as f64 / GIB / HOUR_SECONDS).into(),
        rounded(tenant.usage.key_seconds as f64 / HOUR_SECONDS).into(),
        tenant.usage.work_units().to_string().into(),
        tenant.id.to_string().into(),
    ])
}

fn cost(file: &CostFile<'_>, tenant: &TenantBill, of: &Line) -> String {
    let price = of.quantity.map(|quantity| quantity.price.to_string()).unwrap_or_default();
    line([
        Cow::from(file.report.month.to_string()),
        text(&tenant.name),
        of.item.name().into(),
        of.item.category().into(),
        text(&of.description),
        of.quantity.map(Quantity::units).unwrap_or_default().into(),
        of.quantity.map_or("", |_| of.item.unit()).into(),
        price.into(),
        file.amount(of.cost).into(),
        Cow::from(&*file.report.bill.currency),
        day(of.days.start).into(),
        day(of.days.end).into(),
        tenant.id.to_string().into(),
    ])
}

#[cfg(test)]
mod tests;
