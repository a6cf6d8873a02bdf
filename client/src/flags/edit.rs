//! Operations on flags, which a member turns into edits of configuration.

use meridian_api::v1::flag_service_client::FlagServiceClient;

use crate::config::api;
use crate::connect::{Call, Client, service_call};
use crate::error::Result;

impl Client {
    /// Returns the edits that add a rule, roll out or switch a flag. Nothing is written: plan, commit or propose them.
    pub async fn flag_edits(
        &self,
        request: api::FlagEditsRequest,
    ) -> Result<api::FlagEditsResponse> {
        service_call!(FlagServiceClient, self, Call::read("flag edits"), request, edits)
    }
}
