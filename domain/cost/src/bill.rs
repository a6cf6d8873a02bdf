//! The costs of a month: lines that add up to the total.
//!
//! ```text
//!   usage of a tenant  * price                                       -> its lines
//!   processor, memory  * price, distributed by work and stored bytes -> a line of each tenant
//!   usage of the cluster itself * price + monthly amount             -> shared: distributed as the price list says
//!   markup on all of them                                            -> a line of each tenant
//!   all of these are rounded together; corrections are exact already
//! ```

use std::collections::BTreeMap;

use meridian_core::time::DAY_MS;

use crate::batch::TenantUsage;
use crate::money::{Money, Price, distribute, minor_digits, round};
use crate::month::Month;
use crate::prices::{Allocation, Period, Prices, Shared, Split, Weight};
use crate::rows::{Correction, add};
use crate::usage::{CLUSTER, Usage};

const GIB: u128 = 1 << 30;
const MILLION: u128 = 1_000_000;
const HOUR_SECONDS: u128 = 3_600;

/// The name of costs that no tenant pays.
pub const UNDISTRIBUTED: &str = "(cluster)";

/// The costs of a month.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Bill {
    /// Empty without prices.
    pub currency: Box<str>,
    pub total: Money,
    /// Ordered by name.
    pub tenants: Vec<TenantBill>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct TenantBill {
    pub id: u32,
    pub name: Box<str>,
    pub total: Money,
    pub lines: Vec<Line>,
    pub usage: Usage,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Line {
    pub item: Item,
    /// For people, with the reason of a correction.
    pub description: Box<str>,
    pub quantity: Option<Quantity>,
    pub cost: Money,
    /// The charged days, as numbers since 1970.
    pub days: std::ops::Range<u32>,
    /// The revision of the tenant `default` when a correction was added; zero for other lines, which follow from the price list.
    pub revision: i64,
}

/// An amount of units: `amount / per`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quantity {
    pub amount: u128,
    pub per: u128,
    pub price: Price,
}

impl Quantity {
    fn cost(self) -> Money {
        self.price.of(self.amount, self.per)
    }

    /// The number of units as a decimal number with up to nine digits after the point.
    pub fn units(self) -> String {
        let (whole, rest) = (self.amount / self.per, self.amount % self.per);
        let billionths = (rest * 1_000_000_000 + self.per / 2) / self.per;
        let all = (whole as i128).saturating_mul(1_000_000_000).saturating_add(billionths as i128);
        crate::money::text(all, 9, 0)
    }
}

/// What a line charges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Item {
    #[default]
    Reads,
    Writes,
    Ingress,
    Egress,
    Watches,
    Storage,
    Keys,
    Work,
    Processor,
    Memory,
    Shared,
    Markup,
    Correction,
}

impl Item {
    /// A name that does not change.
    pub const fn name(self) -> &'static str {
        self.texts().0
    }

    /// The unit of the quantity; empty without one.
    pub const fn unit(self) -> &'static str {
        self.texts().1
    }

    /// A description for people.
    pub const fn description(self) -> &'static str {
        self.texts().2
    }

    const fn texts(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Reads => ("reads", "Million Requests", "Requests that read"),
            Self::Writes => ("writes", "Million Requests", "Requests that write"),
            Self::Ingress => ("received", "GiB", "Received data"),
            Self::Egress => ("sent", "GiB", "Sent data"),
            Self::Watches => ("watches", "Thousand Hours", "Open watches"),
            Self::Storage => ("storage", "GiB-Months", "Stored data with earlier versions"),
            Self::Keys => ("keys", "Million Key-Months", "Stored keys"),
            Self::Work => ("work", "Million Units", "Work of the cluster"),
            Self::Processor => ("processor", "Core-Hours", "Processor time, by work"),
            Self::Memory => ("memory", "GiB-Hours", "Memory, by stored data"),
            Self::Shared => ("shared", "Share", "Share of the costs of the cluster"),
            Self::Markup => ("markup", "Share", "Markup"),
            Self::Correction => ("correction", "", "Correction"),
        }
    }

    /// The kind of the item: usage, shared, markup or correction.
    pub const fn category(self) -> &'static str {
        match self {
            Self::Shared => "shared",
            Self::Markup => "markup",
            Self::Correction => "correction",
            _ => "usage",
        }
    }
}

/// What a bill depends on.
pub struct Input<'i> {
    pub month: Month,
    /// `None` without prices: then the bill has only the usage.
    pub allocation: Option<&'i Allocation>,
    /// The periods of the price list with the usage within them.
    pub periods: Vec<(Period, TenantUsage)>,
    pub names: &'i BTreeMap<u32, Box<str>>,
    /// The present time. A month that has not ended has only a part of the monthly amount.
    pub now_ms: u64,
}

/// The exact lines of a tenant.
type Lines = BTreeMap<u32, Vec<Line>>;

/// Calculates the costs of a month, without corrections.
pub fn calculate(input: &Input<'_>) -> Bill {
    let mut usage = TenantUsage::new();
    for (tenant, of_period) in input.periods.iter().flat_map(|(_, usage)| usage) {
        add(&mut usage, *tenant, of_period);
    }
    let Some(allocation) = input.allocation else {
        return finish(input, "", usage, Lines::new());
    };
    let mut lines = Lines::new();
    for (period, usage) in &input.periods {
        charge(input.month, period, usage, &mut lines);
    }
    share(input, allocation, &usage, &mut lines);
    if allocation.markup != 0 {
        let days = input.month.days();
        for lines in lines.values_mut() {
            let costs: Money = lines.iter().map(|line| line.cost).sum();
            let line = Line::plain(Item::Markup, costs.percentage(allocation.markup), days.clone());
            let percent = u128::try_from(allocation.markup).ok();
            let quantity = percent.and_then(|percent| part(costs, percent, 100 * MILLION));
            lines.push(Line { quantity, ..line });
        }
    }
    let digits = minor_digits(&allocation.currency);
    let exact: Vec<Money> = lines.values().flatten().map(|line| line.cost).collect();
    let rounded = round(&exact, digits);
    for (line, cost) in lines.values_mut().flatten().zip(rounded) {
        line.cost = cost;
    }
    finish(input, &allocation.currency, usage, lines)
}

impl Line {
    /// A line without a quantity.
    pub(crate) fn plain(item: Item, cost: Money, days: std::ops::Range<u32>) -> Self {
        let description = item.description().into();
        Self { item, description, quantity: None, cost, days, revision: 0 }
    }
}

impl Bill {
    pub(crate) fn of(currency: &str, mut tenants: Vec<TenantBill>) -> Self {
        tenants.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
        let total = tenants.iter().map(|tenant| tenant.total).sum();
        Self { currency: currency.into(), total, tenants }
    }

    /// Adds corrections, which come with the revisions at which they were added.
    #[must_use]
    pub fn corrected(
        self,
        month: Month,
        corrections: &[(i64, Correction)],
        names: &BTreeMap<u32, Box<str>>,
    ) -> Self {
        let mut tenants: BTreeMap<u32, TenantBill> =
            self.tenants.into_iter().map(|tenant| (tenant.id, tenant)).collect();
        for (revision, Correction { tenant: id, amount, reason }) in corrections {
            let new = || TenantBill { id: *id, name: name_of(names, *id), ..TenantBill::default() };
            let tenant = tenants.entry(*id).or_insert_with(new);
            tenant.total = tenant.total.plus(*amount);
            tenant.lines.push(Line {
                description: format!("Correction: {reason}").into(),
                revision: *revision,
                ..Line::plain(Item::Correction, *amount, month.days())
            });
        }
        Self::of(&self.currency, tenants.into_values().collect())
    }
}

/// Adds the lines for the usage of a period.
fn charge(month: Month, period: &Period, usage: &TenantUsage, lines: &mut Lines) {
    let mut push = |tenant: u32, item: Item, (amount, per): (u128, u128), price: Option<Price>| {
        let Some(price) = price.filter(|_| amount > 0) else {
            return;
        };
        let quantity = Quantity { amount, per, price };
        let line = Line::plain(item, quantity.cost(), period.days.clone());
        lines.entry(tenant).or_default().push(Line { quantity: Some(quantity), ..line });
    };
    let month_seconds = month.days().len() as u128 * u128::from(DAY_MS) / 1_000;
    for (tenant, usage) in usage {
        for (item, amount, price) in direct(usage, &period.prices, month_seconds) {
            push(*tenant, item, amount, price);
        }
    }
    let members = usage.get(&CLUSTER.0).copied().unwrap_or_default();
    let Prices { cpu_core_hour, ram_gib_hour, .. } = period.prices;
    let processor = (members.processor_ms, 1_000 * HOUR_SECONDS);
    let memory = (members.memory_byte_seconds, GIB * HOUR_SECONDS);
    let work = |usage: &Usage| usage.work_units();
    let stored = |usage: &Usage| usage.byte_seconds;
    let resources: [(Item, (u64, u128), Option<Price>, &dyn Fn(&Usage) -> u64); 2] = [
        (Item::Processor, processor, cpu_core_hour, &work),
        (Item::Memory, memory, ram_gib_hour, &stored),
    ];
    for (item, (amount, per), price, weight) in resources {
        let weights: Vec<u128> = usage.values().map(|usage| weight(usage).into()).collect();
        // The quantity is distributed, so that each line is a product that people can check.
        let parts = distribute(Money(i128::from(amount)), &weights);
        for (tenant, part) in usage.keys().zip(parts) {
            push(*tenant, item, (part.0 as u128, per), price);
        }
    }
}

/// A part of an amount, so that people can calculate it: the amount is the price.
fn part(pool: Money, weight: u128, all: u128) -> Option<Quantity> {
    let price = Price::of_money(pool)?;
    (all > 0).then_some(Quantity { amount: weight, per: all, price })
}

type Amount = (u128, u128);

/// The usage that has a price of its own.
fn direct(
    usage: &Usage,
    prices: &Prices,
    month_seconds: u128,
) -> [(Item, Amount, Option<Price>); 8] {
    let million = |count: u64| (u128::from(count), MILLION);
    let gib = |bytes: u64| (u128::from(bytes), GIB);
    [
        (Item::Reads, million(usage.reads), prices.reads_million.or(prices.requests_million)),
        (Item::Writes, million(usage.writes), prices.writes_million.or(prices.requests_million)),
        (Item::Ingress, gib(usage.received), prices.ingress_gib),
        (Item::Egress, gib(usage.sent), prices.egress_gib),
        (
            Item::Watches,
            (usage.watch_ms.into(), MILLION * HOUR_SECONDS),
            prices.watches_thousand_hour,
        ),
        (Item::Storage, (usage.byte_seconds.into(), GIB * month_seconds), prices.storage_gib_month),
        (
            Item::Keys,
            (usage.key_seconds.into(), MILLION * month_seconds),
            prices.keys_million_month,
        ),
        (Item::Work, million(usage.work_units()), prices.work_million),
    ]
}

/// Distributes the costs of the cluster itself, and the monthly amount.
fn share(input: &Input<'_>, allocation: &Allocation, usage: &TenantUsage, lines: &mut Lines) {
    let days = input.month.days();
    let monthly = monthly(input, allocation.shared.monthly);
    let weights = weights(input, &allocation.shared, usage, lines);
    let push = |lines: &mut Lines, tenant: u32, cost: Money, quantity: Option<Quantity>| {
        if cost != Money::default() {
            let line = Line::plain(Item::Shared, cost, days.clone());
            lines.entry(tenant).or_default().push(Line { quantity, ..line });
        }
    };
    if weights.is_empty() {
        push(lines, CLUSTER.0, monthly, None);
        return;
    }
    let own = lines.remove(&CLUSTER.0).unwrap_or_default();
    let pool = own.into_iter().map(|line| line.cost).sum::<Money>().plus(monthly);
    let (tenants, weights): (Vec<u32>, Vec<u128>) = weights.into_iter().unzip();
    // Without any weight, all parts are equal.
    let is_even = weights.iter().all(|weight| *weight == 0);
    let weights = if is_even { vec![1; weights.len()] } else { weights };
    let all = weights.iter().fold(0, |sum: u128, weight| sum.saturating_add(*weight));
    let parts = distribute(pool, &weights).into_iter().zip(&weights);
    for (tenant, (cost, weight)) in tenants.into_iter().zip(parts) {
        push(lines, tenant, cost, part(pool, *weight, all));
    }
}

/// The part of a monthly amount until now.
fn monthly(input: &Input<'_>, amount: Money) -> Money {
    let (start_ms, end_ms) = input.month.span_ms();
    let elapsed_ms = input.now_ms.clamp(start_ms, end_ms) - start_ms;
    let rest_ms = end_ms - start_ms - elapsed_ms;
    let parts = distribute(amount, &[elapsed_ms.into(), rest_ms.into()]);
    parts.first().copied().unwrap_or_default()
}

/// The tenants that pay shared costs, with their weights. Empty: the costs stay with the cluster.
fn weights(
    input: &Input<'_>,
    shared: &Shared,
    usage: &TenantUsage,
    lines: &Lines,
) -> Vec<(u32, u128)> {
    let cost = |tenant: &u32| {
        let costs = lines.get(tenant).into_iter().flatten().map(|line| line.cost);
        costs.sum::<Money>().0.max(0) as u128
    };
    let weight = |(tenant, usage): (&u32, &Usage)| match (shared.split, shared.by) {
        (Split::Weighted, Weight::Cost) => cost(tenant),
        (Split::Weighted, Weight::Requests) => usage.reads.saturating_add(usage.writes).into(),
        (Split::Weighted, Weight::Storage) => usage.byte_seconds.into(),
        (Split::Weighted, Weight::Work) => usage.work_units().into(),
        (Split::Even | Split::Fixed | Split::None, _) => 1,
    };
    match shared.split {
        Split::None => vec![],
        Split::Fixed => {
            let parts = shared.fixed_percent.iter().map(|(name, percent)| {
                // The part of a tenant that does not exist stays with the cluster.
                (id_of(input.names, name).unwrap_or(CLUSTER.0), *percent as u128)
            });
            parts.collect()
        }
        Split::Even | Split::Weighted => {
            let tenants = usage.iter().filter(|(tenant, _)| **tenant != CLUSTER.0);
            tenants.map(|of| (*of.0, weight(of))).collect()
        }
    }
}

/// Whether a text names a tenant: `NAME`, or `NAME#ID` for one of several with that name.
pub fn selects(text: &str, id: u32, name: &str) -> bool {
    text.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest == format!("#{id}"))
}

/// The tenant with a name: the newest, if the name was used again.
fn id_of(names: &BTreeMap<u32, Box<str>>, name: &str) -> Option<u32> {
    names.iter().rev().find(|(_, known)| &***known == name).map(|(id, _)| *id)
}

fn name_of(names: &BTreeMap<u32, Box<str>>, id: u32) -> Box<str> {
    match names.get(&id) {
        _ if id == CLUSTER.0 => UNDISTRIBUTED.into(),
        Some(name) => name.clone(),
        None => format!("#{id}").into(),
    }
}

fn finish(input: &Input<'_>, currency: &str, mut usage: TenantUsage, mut lines: Lines) -> Bill {
    for tenant in lines.keys() {
        usage.entry(*tenant).or_default();
    }
    let tenants =
        usage.into_iter().filter(|(id, usage)| !usage.is_empty() || lines.contains_key(id));
    let tenants = tenants.collect::<Vec<_>>().into_iter().map(|(id, usage)| {
        let lines = lines.remove(&id).unwrap_or_default();
        let total = lines.iter().map(|line| line.cost).sum();
        TenantBill { id, name: name_of(input.names, id), total, lines, usage }
    });
    Bill::of(currency, tenants.collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn names() -> BTreeMap<u32, Box<str>> {
        BTreeMap::from([(2, "payments".into()), (3, "search".into()), (4, "gone".into())])
    }

    fn bill(
        document: &serde_json::Value,
        usage: &[(u32, Usage)],
        corrections: &[(i64, Correction)],
    ) -> Bill {
        let month = Month::parse("2026-12").unwrap();
        let allocation = Allocation::parse(document).unwrap();
        let usage: TenantUsage = usage.iter().copied().collect();
        let periods = allocation.periods_of(month).unwrap();
        calculate(&Input {
            month,
            allocation: Some(&allocation),
            periods: periods.into_iter().map(|period| (period, usage.clone())).collect(),
            names: &names(),
            now_ms: u64::MAX,
        })
        .corrected(month, corrections, &names())
    }

    fn texts(tenant: &TenantBill) -> Vec<String> {
        let lines = tenant.lines.iter();
        lines.map(|line| format!("{} {}", line.item.name(), line.cost)).collect()
    }

    #[test]
    fn a_bill_can_be_calculated_by_hand() {
        let document = json!({
            "currency": "EUR",
            "prices": {"readsMillion": "0.40", "writesMillion": "5", "storageGibMonth": "0.25", "egressGib": "0.09"},
            "shared": {"split": "even", "monthly": "10"},
            "markupPercent": 10,
        });
        let month_seconds = 31 * 24 * 3_600;
        let payments = Usage {
            reads: 2_500_000,
            writes: 1_000_000,
            byte_seconds: (8 << 30) * month_seconds,
            sent: 10 << 30,
            ..Usage::default()
        };
        let cluster = Usage { writes: 200_000, ..Usage::default() };
        let search = Usage { reads: 5, ..Usage::default() };
        let usage = [(0, cluster), (2, payments), (3, search)];
        let credit = Correction { tenant: 4, amount: Money(-2_500_000), reason: "=outage".into() };
        let bill = bill(&document, &usage, &[(7, credit)]);
        assert_eq!(
            texts(&bill.tenants[2]),
            [
                "reads 1.00",
                "writes 5.00",
                "sent 0.90",
                "storage 2.00",
                "shared 5.50",
                "markup 1.44",
            ]
        );
        assert_eq!(texts(&bill.tenants[1]), ["correction -2.50"]);
        assert_eq!(bill.tenants[1].lines[0].revision, 7);
        assert_eq!(bill.tenants[3].total, Money(6_050_000));
        assert_eq!(bill.total, Money(19_390_000));
        let calculation = |line: usize| {
            let quantity = bill.tenants[2].lines[line].quantity.unwrap();
            format!("{} * {}", quantity.units(), quantity.price)
        };
        let expected = ["2.5 * 0.40", "0.5 * 11.00", "0.1 * 14.40"];
        assert_eq!([calculation(0), calculation(4), calculation(5)], expected);
    }

    #[test]
    fn members_are_charged_by_work_and_stored_data() {
        let document =
            json!({"currency": "EUR", "prices": {"cpuCoreHour": "1", "ramGibHour": "1"}});
        let hours = Usage {
            processor_ms: 30 * 3_600_000,
            memory_byte_seconds: (9 << 30) * 3_600,
            ..Usage::default()
        };
        let of = |reads, byte_seconds| Usage { reads, byte_seconds, ..Usage::default() };
        let bill = bill(&document, &[(0, hours), (2, of(200, 0)), (3, of(100, 500))], &[]);
        assert_eq!(texts(&bill.tenants[1]), ["processor 20.00"]);
        assert_eq!(texts(&bill.tenants[2]), ["processor 10.00", "memory 9.00"]);
    }

    #[test]
    fn costs_that_are_not_shared_belong_to_the_cluster() {
        let document = json!({
            "currency": "JPY", "prices": {"requestsMillion": "1000000"},
            "shared": {"split": "none", "monthly": "7"},
        });
        let of = |reads| Usage { reads, ..Usage::default() };
        let bill = bill(&document, &[(0, of(3)), (2, of(2))], &[]);
        assert_eq!(
            (&*bill.tenants[0].name, bill.tenants[0].total),
            (UNDISTRIBUTED, Money(10_000_000))
        );
        assert_eq!(bill.total, Money(12_000_000));
    }

    #[test]
    fn a_fixed_part_of_an_unknown_tenant_stays_with_the_cluster() {
        let document = json!({
            "currency": "EUR", "prices": {},
            "shared": {"split": "fixed", "monthly": "100", "fixedPercent": {"search": 60, "absent": 12.5, "gone": 27.5}},
        });
        let bill = bill(&document, &[(2, Usage { reads: 1, ..Usage::default() })], &[]);
        let totals = bill.tenants.iter().map(|tenant| format!("{} {}", tenant.name, tenant.total));
        let expected = ["(cluster) 12.50", "gone 27.50", "payments 0.00", "search 60.00"];
        assert_eq!(totals.collect::<Vec<_>>(), expected);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn lines_add_up_to_the_total(
            counts in prop::collection::vec((0..1_u64 << 40, 0..1_u64 << 40, 0..1_u64 << 50), 1..12),
            split in prop::sample::select(vec!["even", "weighted", "none"]),
            by in prop::sample::select(vec!["cost", "requests", "storage", "work"]),
            markup in -100..200,
        ) {
            let document = json!({
                "currency": "EUR",
                "prices": {"requestsMillion": "0.333333333", "storageGibMonth": "0.07", "cpuCoreHour": "0.0316"},
                "shared": {"split": split, "by": by, "monthly": "99.99"},
                "markupPercent": markup,
            });
            let usage: Vec<(u32, Usage)> = (0..).zip(&counts).map(|(id, (reads, writes, bytes))| {
                (id, Usage { reads: *reads, writes: *writes, byte_seconds: *bytes, processor_ms: *writes, ..Usage::default() })
            }).collect();
            let bill = bill(&document, &usage, &[]);
            let lines = bill.tenants.iter().flat_map(|tenant| &tenant.lines);
            let sum: Money = lines.map(|line| line.cost).sum();
            prop_assert_eq!(sum, bill.total);
            prop_assert_eq!(bill.total.0 % 10_000, 0, "whole cents");
        }
    }
}
