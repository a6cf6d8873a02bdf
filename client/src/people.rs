//! The table of people of a tenant: who has which identities. Meridian only.

use meridian_api::v1::access_service_client::AccessServiceClient;

use crate::connect::{Call, Client, calls};
use crate::error::Result;

/// Request and response messages.
pub mod api {
    pub use meridian_api::v1::{
        LinkIdentityRequest, LinkIdentityResponse, ListPeopleRequest, ListPeopleResponse,
        PageRequest, Person, PersonIdentity, UnlinkIdentityRequest, UnlinkIdentityResponse,
    };
}

calls! {
    /// Returns a page of the people, or one person.
    people(ListPeopleRequest) -> ListPeopleResponse = AccessServiceClient.list_people read "user list";
    /// Declares that an identity belongs to a person.
    identity_link(LinkIdentityRequest) -> LinkIdentityResponse = AccessServiceClient.link_identity write "user link";
    /// Removes an identity from a person, once two administrators have called this.
    identity_unlink(UnlinkIdentityRequest) -> UnlinkIdentityResponse = AccessServiceClient.unlink_identity write "user unlink";
}
