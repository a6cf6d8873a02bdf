//! What tenants have used, and what it costs. Meridian only.
//!
//! ```no_run
//! # use meridian_client::cost::api::CostReportRequest;
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! let report = client.cost_report(CostReportRequest::default()).await?;
//! for tenant in &report.tenants {
//!     println!("{}: {} {}", tenant.name, tenant.total, report.currency);
//! }
//! # Ok(()) }
//! ```

use meridian_api::v1::cost_methods;

use crate::connect::{Call, Client, calls};
use crate::error::Result;

/// Request and response messages.
pub mod api {
    pub use meridian_api::v1::{
        CorrectCostRequest, CorrectCostResponse, CostBudget, CostLine, CostReportRequest,
        CostReportResponse, TenantCosts, TenantUsage, UsageDay,
    };
}

calls! {
    /// Returns the usage and the costs of a month.
    cost_report(CostReportRequest) -> CostReportResponse = cost_methods::GET_REPORT read "cost report";
    /// Adds a correction to a month.
    cost_correct(CorrectCostRequest) -> CorrectCostResponse = cost_methods::CORRECT write "cost correct";
}
