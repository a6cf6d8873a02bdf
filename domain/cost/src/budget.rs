//! Budgets: how much of them is used, and which tenants are limited because of that.
//!
//! The leader compares the costs of the present month with the budgets after it has added new usage, and stores the result. Alerts and
//! the rate limits of all members follow the stored state, so they do not change with the leader.

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::bill::Bill;
use crate::money::Money;
use crate::prices::{Allocation, Budget, Exhausted};
use crate::rows::{Versioned, Writes, budgets_key, read};

/// The budgets of which a part is used that somebody should know about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BudgetState {
    pub used: Vec<UsedBudget>,
}

/// A budget of which at least the lowest step is used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsedBudget {
    pub tenant: u32,
    pub name: Box<str>,
    /// The amount with its currency.
    pub amount: Box<str>,
    /// The steps that were reached, in percent.
    pub steps: Vec<u32>,
    /// The requests per second to which each member limits the tenant; zero: no limit.
    pub rate: u64,
}

encoding! {
    struct UsedBudget { tenant, name, amount, steps, rate }
    struct BudgetState { used }
}
impl StoredRow for BudgetState {}

/// The used part of a budget in percent.
pub fn used_percent(budget: &Budget, used: Money) -> f64 {
    let amount = budget.amount.0.max(1) as f64;
    used.0.max(0) as f64 / amount * 100.0
}

impl BudgetState {
    /// Compares the costs of the present month with the budgets.
    pub fn of(allocation: &Allocation, bill: &Bill) -> Self {
        let used = allocation.budgets.iter().filter_map(|budget| {
            // The newest tenant, if the name was used again.
            let mut tenants = bill.tenants.iter().rev();
            let tenant = tenants.find(|tenant| tenant.name == budget.tenant)?;
            let percent = used_percent(budget, tenant.total);
            let steps = budget.alert_at_percent.iter();
            let steps = steps.filter(|step| percent >= **step).map(|step| *step as u32);
            let steps: Vec<u32> = steps.collect();
            let is_limited = percent >= 100.0 && budget.on_exhausted == Exhausted::Throttle;
            (!steps.is_empty() || is_limited).then(|| UsedBudget {
                tenant: tenant.id,
                name: tenant.name.clone(),
                amount: format!("{} {}", budget.amount, allocation.currency).into(),
                steps,
                rate: if is_limited { budget.throttle_requests_per_second.max(1) } else { 0 },
            })
        });
        Self { used: used.collect() }
    }

    /// Reads the state from a view of the tenant `default`.
    pub fn read(view: &dyn View) -> Result<Self, Rejection> {
        Ok(read::<Self>(view, budgets_key())?.row)
    }
}

/// Stores the state of the budgets. Only the leader does this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreBudgets(pub BudgetState);

impl LeaderWrite for StoreBudgets {
    fn describe(&self) -> Description {
        Description::new("store how much of the cost budgets is used")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let Versioned { row, version } = read::<BudgetState>(call.view, budgets_key())?;
        let mut writes = Writes::default();
        if row != self.0 {
            writes.put(budgets_key(), version, &self.0);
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;
    use crate::bill::TenantBill;

    #[test]
    fn a_budget_warns_in_steps_and_limits_when_it_is_used_up() {
        let allocation = Allocation::parse(&json!({
            "currency": "EUR", "prices": {},
            "budgets": [
                {"tenant": "a", "amount": "10", "onExhausted": "throttle", "throttleRequestsPerSecond": 5},
                {"tenant": "b", "amount": "10", "alertAtPercent": [150]},
                {"tenant": "absent", "amount": "0"},
            ],
        }));
        let allocation = allocation.unwrap();
        let state = |a: i128, b: i128| {
            let tenant = |id, name: &str, total| TenantBill {
                id,
                name: name.into(),
                total: Money(total * 1_000_000),
                ..TenantBill::default()
            };
            let bill =
                Bill { tenants: vec![tenant(2, "a", a), tenant(3, "b", b)], ..Bill::default() };
            let state = BudgetState::of(&allocation, &bill);
            state.used.into_iter().map(|it| (it.tenant, it.steps, it.rate)).collect::<Vec<_>>()
        };
        assert_eq!(state(4, 14), []);
        assert_eq!(state(8, 15), [(2, vec![50, 80], 0), (3, vec![150], 0)]);
        assert_eq!(state(10, 0), [(2, vec![50, 80, 100], 5)]);
        assert_eq!(state(-3, 0), []);
    }
}
