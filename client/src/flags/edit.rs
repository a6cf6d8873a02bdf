//! Operations on flags, which a member turns into edits of configuration.

use meridian_api::v1::flag_service_client::FlagServiceClient;

use crate::config::api;
use crate::connect::{Call, Client, call};
use crate::error::Result;

impl Client {
    /// Returns the edits that add a rule, roll out or switch a flag. Nothing is written: plan, commit or propose them.
    pub async fn flag_edits(
        &self,
        request: api::FlagEditsRequest,
    ) -> Result<api::FlagEditsResponse> {
        call!(self, Call::read("flag edits"), request, FlagServiceClient.edits)
    }

    /// Returns a page of the applied changes of a flag, newest first.
    pub async fn flag_history(
        &self,
        request: api::FlagHistoryRequest,
    ) -> Result<api::FlagHistoryResponse> {
        call!(self, Call::read("flag history"), request, FlagServiceClient.history)
    }
}
