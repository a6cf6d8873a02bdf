//! A report as JSON. Amounts are text, because binary fractions are not exact.

use meridian_client::cost::api::{
    CostLine, CostReportResponse as Report, TenantCosts, TenantUsage, UsageDay,
};
use serde_json::{Value, json};

use crate::terminal::time::rfc3339_ms;

pub(super) fn report(report: &Report) -> Value {
    let optional = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    json!({
        "month": report.month,
        "start": rfc3339_ms(report.start_unix_ms),
        "end": rfc3339_ms(report.end_unix_ms),
        "complete": report.complete,
        "currency": optional(&report.currency),
        "prices_revision": report.prices_revision,
        "total": optional(&report.total),
        "counted": (report.counted_unix_ms > 0).then(|| rfc3339_ms(report.counted_unix_ms)),
        "tenants": report.tenants.iter().map(tenant).collect::<Vec<_>>(),
        "notes": report.notes,
    })
}

fn tenant(tenant: &TenantCosts) -> Value {
    let usage = tenant.usage.unwrap_or_default();
    json!({
        "name": tenant.name,
        "number": tenant.number,
        "deleted": tenant.deleted,
        "total": (!tenant.total.is_empty()).then_some(&tenant.total),
        "usage": used(&usage),
        "days": tenant.days.iter().map(day).collect::<Vec<_>>(),
        "lines": tenant.lines.iter().map(line).collect::<Vec<_>>(),
        "budget": tenant.budget.as_ref().map(|budget| json!({
            "amount": budget.amount,
            "used_percent": budget.used_percent,
            "limited_to_requests_per_second": budget.limited_to_requests_per_second,
        })),
    })
}

fn used(usage: &TenantUsage) -> Value {
    json!({
        "reads": usage.reads,
        "writes": usage.writes,
        "received_bytes": usage.received_bytes,
        "sent_bytes": usage.sent_bytes,
        "watch_hours": usage.watch_hours,
        "gib_hours": usage.gib_hours,
        "key_hours": usage.key_hours,
        "work_units": usage.work_units,
    })
}

fn day(day: &UsageDay) -> Value {
    json!({
        "start": rfc3339_ms(day.start_unix_ms),
        "usage": used(&day.usage.unwrap_or_default()),
    })
}

fn line(line: &CostLine) -> Value {
    json!({
        "item": line.item,
        "category": line.category,
        "description": line.description,
        "quantity": (!line.quantity.is_empty()).then_some(&line.quantity),
        "unit": (!line.unit.is_empty()).then_some(&line.unit),
        "unit_price": (!line.unit_price.is_empty()).then_some(&line.unit_price),
        "cost": line.cost,
        "revision": line.revision,
        "start": rfc3339_ms(line.start_unix_ms),
        "end": rfc3339_ms(line.end_unix_ms),
    })
}
