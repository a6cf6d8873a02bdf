//! Reports and corrections, with their permissions. They are sent to the tenant `default`, which has the usage of all tenants.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, KeyRanges, LeaderWrite, Read, Required};
use meridian_access::setting::SettingRead;
use meridian_configuration::binding::plain_json;
use meridian_configuration::layer;
use meridian_configuration::name::{Application, Document};
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_core::codec::StoredRow as _;
use meridian_core::key::{KeyRange, Space};
use meridian_core::level::STORED_BILLS;
use meridian_core::limits::TENANT_NAME_BYTES_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target, on_cluster};
use meridian_core::txn::{Compare, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::batch::TenantUsage;
use crate::bill::{Bill, Input, TenantBill, calculate, selects};
use crate::budget::BudgetState;
use crate::closed::{Closed, StoreBill};
use crate::money::{Money, minor_digits};
use crate::month::{Month, date};
use crate::prices::{APPLICATION, Allocation, DOCUMENT, Period, Prices};
use crate::rejection::CostRejection;
use crate::rows::{
    CORRECTIONS_MAX, Correction, MONTHS_MAX, PinnedPrices, Writes, correction_key, corrections,
    first_kept_day, names, priced_months, prices_key, read, stored_until_ms, usage, usage_by_day,
};
use crate::usage::CLUSTER;

/// The maximum length of the reason of a correction, in bytes.
const REASON_BYTES_MAX: usize = 1_024;

/// The costs of a month, with what they are based on.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    pub month: Month,
    /// Whether the month has ended.
    pub is_complete: bool,
    pub bill: Bill,
    /// `None` without prices.
    pub allocation: Option<Allocation>,
    /// The revision of the price list; zero without one.
    pub prices_revision: i64,
    pub budgets: BudgetState,
    /// When usage was stored last, in milliseconds since 1970.
    pub counted_ms: u64,
    /// The names of the tenants that exist.
    pub present: BTreeMap<u32, Box<str>>,
    /// What is missing, for people.
    pub notes: Vec<String>,
}

/// Reads the usage of some tenants for each day of a month; nothing if some of the days have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportDays {
    pub month: Month,
    pub tenants: BTreeSet<u32>,
}

/// Reads the price list from the configuration; `None` if there is none.
fn current_prices(view: &dyn View) -> Result<Option<PinnedPrices>, Rejection> {
    let reader = RowReader::of(view);
    let (application, document) = (Application::new(APPLICATION)?, Document::new(DOCUMENT)?);
    let resolver = Resolver::new(&reader);
    let found = match resolver.effective(&application, &document, &layer::Target::default()) {
        Ok(found) => found,
        // The application does not exist.
        Err(Rejection::Feature(rejection)) if rejection.category() == NOT_FOUND => None,
        Err(rejection) => return Err(rejection),
    };
    let Some(found) = found else {
        return Ok(None);
    };
    let document = plain_json::from_value(&found.template).map_err(|place| {
        CostRejection::InvalidPrices { what: format!("the number at {place} is too large") }
    })?;
    let document = Bytes::from(document.to_string());
    Ok(Some(PinnedPrices { revision: found.revision, document }))
}

const NOT_FOUND: meridian_core::rejection::Category = meridian_core::rejection::Category::NotFound;

/// The price list of a month. That of the present month follows the document, and stays as it is when the month ends.
fn prices(view: &dyn View, month: Month, now: Month) -> Result<Option<PinnedPrices>, Rejection> {
    if month == now {
        return current_prices(view);
    }
    let pinned = read::<PinnedPrices>(view, prices_key(month))?;
    Ok((pinned.version > 0).then_some(pinned.row))
}

fn parse(pinned: &PinnedPrices) -> Result<Allocation, CostRejection> {
    let document = serde_json::from_slice(&pinned.document);
    Allocation::parse(&document.map_err(|_| CostRejection::Unreadable)?)
}

/// Calculates the bill of a month from its usage, without corrections.
fn calculated(
    view: &dyn View,
    month: Month,
    pinned: Option<&PinnedPrices>,
    now_ms: u64,
) -> Result<Bill, Rejection> {
    let first_day = if month < Month::at(now_ms) { first_kept_day(view)? } else { 0 };
    if month.first_day() < first_day {
        let (month, day) = (month.to_string(), date(first_day));
        return Err(CostRejection::Expired { month, day }.into());
    }
    let allocation = pinned.map(parse).transpose()?;
    let periods = match &allocation {
        Some(allocation) => allocation.periods_of(month)?,
        None => vec![Period { days: month.days(), prices: Prices::default() }],
    };
    let with_usage = periods.into_iter().map(|period| {
        let usage = usage(view, period.days.clone())?;
        Ok((period, usage))
    });
    let periods: Vec<_> = with_usage.collect::<Result<_, Rejection>>()?;
    let (allocation, names) = (allocation.as_ref(), &names(view)?);
    Ok(calculate(&Input { month, allocation, periods, names, now_ms }))
}

/// The writes that store the bill of a month that has ended, in their order.
pub fn close(view: &dyn View, month: Month, now_ms: u64) -> Result<Vec<StoreBill>, Rejection> {
    let pinned = prices(view, month, Month::at(now_ms))?;
    let bill = calculated(view, month, pinned.as_ref(), now_ms)?;
    Ok(StoreBill::all(month, bill, pinned, stored_until_ms(view)?))
}

impl Report {
    /// Reads or calculates the costs of a month from a view of the tenant `default`.
    pub fn of(view: &dyn View, month: Month, now_ms: u64) -> Result<Self, Rejection> {
        let now = Month::at(now_ms);
        if month > now {
            return Err(CostRejection::FutureMonth { month: month.to_string() }.into());
        }
        let mut notes = vec![];
        let (bill, pinned, counted_ms) = if let Some(closed) = Closed::read(view, month, now_ms)? {
            (closed.bill(view, month)?, closed.prices, closed.counted_ms)
        } else {
            let pinned = prices(view, month, now)?;
            let bill = calculated(view, month, pinned.as_ref(), now_ms)?;
            if month < now && !bill.tenants.is_empty() {
                notes.push(if view.cluster().level() < STORED_BILLS {
                    format!("the bill for {month} is stored when the upgrade of the cluster is finished, unless its usage has expired by then")
                } else {
                    format!("the bill for {month} is not final until all members have reported their usage, at most for two days")
                });
            }
            (bill, pinned, stored_until_ms(view)?)
        };
        if pinned.is_none() {
            notes.push(format!(
                "there are no prices for {month}: they are the document `{APPLICATION}/{DOCUMENT}` of the tenant `default`"
            ));
        }
        let present = view.cluster().tenants().into_iter();
        Ok(Self {
            month,
            is_complete: month < now,
            bill: bill.corrected(month, &corrections(view, month)?, &names(view)?),
            allocation: pinned.as_ref().map(parse).transpose()?,
            prices_revision: pinned.map_or(0, |pinned| pinned.revision),
            budgets: BudgetState::read(view)?,
            counted_ms,
            present: present.map(|(it, _)| (it.id.0, it.name.as_str().into())).collect(),
            notes,
        })
    }

    /// Notes about budgets and fixed shares that have passed to a new tenant with the same name.
    pub fn inherited_budgets(&self) -> Vec<String> {
        let Some(allocation) = self.allocation.as_ref().filter(|_| !self.is_complete) else {
            return vec![];
        };
        let is_listed = |name: &str| {
            allocation.budgets.iter().any(|budget| *budget.tenant == *name)
                || allocation.shared.fixed_percent.contains_key(name)
        };

        let namesakes = self.bill.tenants.chunk_by(|a, b| a.name == b.name);
        let heirs = namesakes.filter_map(|all| all.last().filter(|_| all.len() > 1));
        heirs
            .filter(|heir| self.present.contains_key(&heir.id) && is_listed(&heir.name))
            .map(|TenantBill { name, id, .. }| {
                format!(
                    "the name {name} was reused: its budget or share now applies to {name}#{id}"
                )
            })
            .collect()
    }

    /// A note about budgets and fixed shares of tenants that do not exist. It is not for the users of a tenant.
    pub fn unknown_tenants(&self) -> Option<String> {
        const NAMES_MAX: usize = 10;
        let allocation = self.allocation.as_ref().filter(|_| !self.is_complete)?;
        let present: BTreeSet<&str> = self.present.values().map(|name| &**name).collect();
        let budgets = allocation.budgets.iter().map(|budget| &budget.tenant);
        let named = budgets.chain(allocation.shared.fixed_percent.keys()).map(|name| &**name);
        let unknown: BTreeSet<&str> = named.filter(|name| !present.contains(name)).collect();
        let quoted = |name: &&str| {
            let name: String = name.chars().take(TENANT_NAME_BYTES_MAX).collect();
            format!("\"{}\"", name.escape_default())
        };
        let mut names: Vec<String> = unknown.iter().take(NAMES_MAX).map(quoted).collect();
        if unknown.len() > NAMES_MAX {
            names.push(format!("and {} more", unknown.len() - NAMES_MAX));
        }
        let what = "the price list has budgets or shares for tenants that do not exist";
        (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
    }
}

/// What the state of budgets depends on, beside the usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BudgetBasis {
    month: Month,
    /// The revisions of the price list and of the last correction; zero: there is none.
    prices: i64,
    correction: i64,
}

impl BudgetBasis {
    /// Whether there are prices. Without them, there is nothing to compare.
    pub fn has_prices(self) -> bool {
        self.prices != 0
    }

    /// Whether the month is still the same.
    pub fn is_of(self, now_ms: u64) -> bool {
        self.month == Month::at(now_ms)
    }

    /// Reads it from a view of the tenant `default`.
    pub fn read(view: &dyn View, now_ms: u64) -> Result<Self, Rejection> {
        let month = Month::at(now_ms);
        Ok(Self {
            month,
            prices: current_prices(view)?.map_or(0, |prices| prices.revision),
            correction: corrections(view, month)?.last().map_or(0, |(revision, _)| *revision),
        })
    }
}

/// Reads the costs of all tenants in a month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportCosts {
    pub month: Month,
}

impl Read for ReportCosts {
    type Answer = Report;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([Requirement::new(Verb::ClusterTenants, Target::Cluster)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Report, Rejection> {
        Report::of(call.view, self.month, call.now_ms)
    }

    /// It covers all tenants.
    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }

    /// The answer has no values of keys.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl Read for ReportDays {
    /// By day, as numbers since 1970.
    type Answer = BTreeMap<u32, TenantUsage>;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        ReportCosts { month: self.month }.required_permissions(view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        if self.month.first_day() < first_kept_day(call.view)? {
            return Ok(BTreeMap::new());
        }
        usage_by_day(call.view, self.month.days(), &self.tenants)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

/// Reads until when the usage is stored, in milliseconds since 1970, with the permission for the costs of all tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadCountedUntil;

impl SettingRead for ReadCountedUntil {
    type Value = u64;

    fn permission(&self) -> (Verb, Target) {
        (Verb::ClusterTenants, Target::Cluster)
    }

    fn read(&self, view: &dyn View) -> Result<u64, Rejection> {
        stored_until_ms(view)
    }
}

/// Checks whether the caller may see the costs of its own tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportOwnCosts;

impl SettingRead for ReportOwnCosts {
    type Value = ();

    fn permission(&self) -> (Verb, Target) {
        (Verb::TenantRead, Target::Tenant)
    }

    fn read(&self, _: &dyn View) -> Result<(), Rejection> {
        Ok(())
    }
}

/// Keeps the price list of the present month, so that it is still known when the month has ended. Only the leader does this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinPrices;

impl LeaderWrite for PinPrices {
    fn describe(&self) -> Description {
        Description::new("keep the price list of this month")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let month = Month::at(call.now_ms);
        let Some(current) = current_prices(view)? else {
            return Ok(Txn::default());
        };
        let pinned = read::<PinnedPrices>(view, prices_key(month))?;
        // An invalid price list does not replace a valid one: the costs of the month would be lost.
        if pinned.row == current || parse(&current).and_then(|it| it.periods_of(month)).is_err() {
            return Ok(Txn::default());
        }
        let mut writes = Writes::default();
        writes.put(prices_key(month), pinned.version, &current);
        let months = priced_months(view)?;
        for key in months.iter().take(months.len().saturating_sub(MONTHS_MAX)) {
            writes.delete(key.clone(), read::<PinnedPrices>(view, key.clone())?.version);
        }
        Ok(writes.into_txn())
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Adds a correction to the costs of a month.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Correct {
    pub month: Month,
    pub tenant: Box<str>,
    pub amount: Money,
    pub reason: Box<str>,
}

impl Correct {
    /// `billed` are the tenants in the bill of a month that has ended.
    fn corrected_tenant(&self, view: &dyn View, billed: &[TenantBill]) -> Result<u32, Rejection> {
        let is_meant = |id: u32, name: &str| id != CLUSTER.0 && selects(&self.tenant, id, name);
        let mut ids: BTreeSet<u32> =
            billed.iter().filter(|it| is_meant(it.id, &it.name)).map(|it| it.id).collect();
        if ids.is_empty() {
            let known = names(view)?.into_iter().filter(|(id, name)| is_meant(*id, name));
            ids.extend(known.map(|(id, _)| id));

            // The name of a new tenant is stored only with its first usage.
            let present = view.cluster().tenants().into_iter();
            let present = present.filter(|(it, _)| is_meant(it.id.0, it.name.as_str()));
            if !ids.is_empty() {
                ids.extend(present.map(|(it, _)| it.id.0));
            }
        }

        let (name, month) = (self.tenant.to_string(), self.month.to_string());
        if ids.len() > 1 {
            let choices: Vec<String> = ids.iter().map(|id| format!("{name}#{id}")).collect();
            return Err(CostRejection::AmbiguousTenant { name, choices: choices.join(", ") }.into());
        }
        ids.pop_first().ok_or_else(|| CostRejection::TenantNotFound { name, month }.into())
    }
}

impl FeatureWrite for Correct {
    fn describe(&self) -> Description {
        let Self { tenant, month, amount, reason, .. } = self;
        Description::new(format!("correct the bill of {tenant} for {month} by {amount}"))
            .because(reason)
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::TenantChange))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let invalid = |what: String| CostRejection::InvalidCorrection { what };
        if self.reason.trim().is_empty() || self.reason.len() > REASON_BYTES_MAX {
            let what = format!("a correction needs a reason of up to {REASON_BYTES_MAX} bytes");
            return Err(invalid(what).into());
        }
        let month = self.month.to_string();
        // The name of a tenant of an earlier month may have been forgotten, or used again.
        let (billed, allocation) = match Month::at(call.now_ms) {
            now if self.month < now => {
                let Report { bill, allocation, .. } = Report::of(view, self.month, call.now_ms)?;
                (bill.tenants, allocation)
            }
            now => (vec![], prices(view, self.month, now)?.as_ref().map(parse).transpose()?),
        };
        let allocation =
            allocation.ok_or_else(|| CostRejection::NoPrices { month: month.clone() })?;
        let unit = 10_i128.pow(6_u32.saturating_sub(minor_digits(&allocation.currency) as u32));
        if self.amount.0 == 0 || self.amount.0 % unit != 0 {
            let what = format!(
                "the amount of a correction is not zero, and has the digits of {}",
                allocation.currency
            );
            return Err(invalid(what).into());
        }
        let tenant = self.corrected_tenant(view, &billed)?;
        let number = corrections(view, self.month)?.len();
        if number >= CORRECTIONS_MAX {
            return Err(CostRejection::TooManyCorrections { month, limit: CORRECTIONS_MAX }.into());
        }
        let key = correction_key(self.month, number);
        let row = Correction { tenant, amount: self.amount, reason: self.reason.clone() };
        let range = KeyRange::single(key.clone());
        let is_new = Compare::equal(Space::CLUSTER, range, Operand::Version(0));
        Ok(Txn::guarded(vec![is_new], vec![Space::CLUSTER.put(key, row.encode())]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
