//! A report in the FinOps Open Cost and Usage Specification (FOCUS), version 1.2.
//!
//! | column | content |
//! |---|---|
//! | `BillingAccountId` | the cluster |
//! | `SubAccountId`, `SubAccountName` | the number and the name of the tenant |
//! | `BilledCost`, `EffectiveCost` | the rounded cost, which adds up to the total |
//! | `ListCost`, `ContractedCost` | the exact product of quantity and price |
//! | `ChargeCategory` | `Usage`, also for the share of the costs of the cluster; `Adjustment` for markups and corrections |
//! | `InvoiceId`, discounts | empty: Meridian writes no invoices and knows no discounts |

use std::borrow::Cow;

use meridian_domain::cost::bill::{Item, Line, Quantity, TenantBill};
use meridian_domain::cost::money::{Price, text as decimal};
use meridian_domain::time::rfc3339;
use meridian_report::csv::{line, text};

use super::{CostFile, day};

/// What FOCUS demands for a value that does not exist.
const NULL: &str = "";

/// The names and values of a row, in the order of the file.
type Columns<'r> = [(&'static str, Cow<'r, str>); 40];

pub(super) fn write(file: &CostFile<'_>) -> String {
    let empty = TenantBill::default();
    let names = columns(file, &empty, &Line::default()).map(|(name, _)| Cow::from(name));
    let rows = file.tenants.iter().flat_map(|tenant| {
        let rows = tenant.lines.iter().map(move |of| columns(file, tenant, of));
        rows.map(|columns| line(columns.map(|(_, value)| value)))
    });
    line(names) + &rows.collect::<String>()
}

fn columns<'r>(file: &CostFile<'r>, tenant: &'r TenantBill, of: &'r Line) -> Columns<'r> {
    let (report, kind, cost) = (file.report, Kind::of(of.item), file.amount(of.cost));
    let units = of.quantity.map(Quantity::units).unwrap_or_default();
    let unit_price = of.quantity.map(|quantity| quantity.price.to_string()).unwrap_or_default();
    let (quantity, unit, price) = match kind {
        Kind::Usage => (units, of.item.unit(), unit_price),
        Kind::Share => ("1".into(), "Months", cost.clone()),
        Kind::Markup | Kind::Correction => (String::new(), NULL, String::new()),
    };
    let exact = if kind == Kind::Usage { product(&quantity, &price) } else { None };
    let exact = exact.unwrap_or_else(|| cost.clone());
    let (sku, meter, pricing) = match kind {
        Kind::Usage | Kind::Share => (of.item.name(), &*of.description, "Standard"),
        Kind::Markup | Kind::Correction => (NULL, NULL, NULL),
    };
    // Costs that no tenant pays have no sub account.
    let (number, name) = match tenant.id {
        0 => (String::new(), Cow::from(NULL)),
        number => (format!("tenant-{number}"), text(&tenant.name)),
    };
    let (start_ms, end_ms) = report.month.span_ms();
    let (cluster, currency) = (format!("{:x}", file.cluster), &*report.bill.currency);
    [
        ("BilledCost", cost.clone().into()),
        ("BillingAccountId", cluster.clone().into()),
        ("BillingAccountName", format!("Meridian cluster {cluster}").into()),
        ("BillingCurrency", currency.into()),
        ("BillingPeriodEnd", rfc3339(end_ms).into()),
        ("BillingPeriodStart", rfc3339(start_ms).into()),
        ("ChargeCategory", kind.category().into()),
        ("ChargeClass", if kind == Kind::Correction { "Correction" } else { NULL }.into()),
        ("ChargeDescription", text(&of.description)),
        ("ChargeFrequency", kind.frequency().into()),
        ("ChargePeriodEnd", day(of.days.end).into()),
        ("ChargePeriodStart", day(of.days.start).into()),
        ("CommitmentDiscountStatus", NULL.into()),
        ("ConsumedQuantity", quantity.clone().into()),
        ("ConsumedUnit", unit.into()),
        ("ContractedCost", exact.clone().into()),
        ("ContractedUnitPrice", price.clone().into()),
        ("EffectiveCost", cost.clone().into()),
        ("InvoiceId", NULL.into()),
        ("InvoiceIssuerName", "Meridian".into()),
        ("ListCost", exact.into()),
        ("ListUnitPrice", price.clone().into()),
        ("PricingCategory", pricing.into()),
        ("PricingCurrency", currency.into()),
        ("PricingCurrencyContractedUnitPrice", price.clone().into()),
        ("PricingCurrencyEffectiveCost", cost.into()),
        ("PricingCurrencyListUnitPrice", price.into()),
        ("PricingQuantity", quantity.into()),
        ("PricingUnit", unit.into()),
        ("ProviderName", "Meridian".into()),
        ("PublisherName", "Meridian".into()),
        ("ServiceCategory", "Databases".into()),
        ("ServiceName", "Meridian".into()),
        ("ServiceSubcategory", "NoSQL Databases".into()),
        ("SkuId", sku.into()),
        ("SkuMeter", meter.into()),
        ("SkuPriceDetails", NULL.into()),
        ("SkuPriceId", sku.into()),
        ("SubAccountId", number.into()),
        ("SubAccountName", name),
    ]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Usage,
    Share,
    Markup,
    Correction,
}

impl Kind {
    fn of(item: Item) -> Self {
        match item {
            Item::Shared => Self::Share,
            Item::Markup => Self::Markup,
            Item::Correction => Self::Correction,
            _ => Self::Usage,
        }
    }

    fn category(self) -> &'static str {
        match self {
            Self::Usage | Self::Share => "Usage",
            Self::Markup | Self::Correction => "Adjustment",
        }
    }

    fn frequency(self) -> &'static str {
        match self {
            Self::Usage => "Usage-Based",
            Self::Share => "Recurring",
            Self::Markup | Self::Correction => "One-Time",
        }
    }
}

/// The exact product of two decimal numbers with up to nine digits after the point.
fn product(quantity: &str, price: &str) -> Option<String> {
    let (quantity, price) = (Price::parse(quantity)?, Price::parse(price)?);
    Some(decimal(quantity.0.checked_mul(price.0)?, 18, 2))
}
