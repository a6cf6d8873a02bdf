//! Rejections of changes of the access rules that etcd does not have.

use meridian_core::rejections;

rejections! {
    /// Why a change of the access rules is rejected.
    #[non_exhaustive]
    pub enum AccessRejection {
        #[error("meridian: the name {name:?} contains a control character")]
        ControlCharacter { name: String } => Invalid "ACCESS_MALFORMED", "choose a name without line breaks, tabs and escapes";
        #[error("meridian: the holder {holder:?} {why}")]
        UnknownHolder { holder: String, why: &'static str } => Precondition "HOLDER_NOT_FOUND",
            "name an enabled user, `jwt:ISSUER|SUBJECT` of a trusted issuer, `certificate:NAME` or `program:NAME`";
        /// A token would have a verb that its issuer does not have.
        #[error("meridian: the token would have the permission {verb}, which its issuer does not have")]
        BeyondIssuer { verb: &'static str } => Precondition "TOKEN_BEYOND_ISSUER",
            "ask an administrator who has this permission, or one with the role root, to issue the token; or bind the role to \
             the user, certificate or JWT of the holder";
        #[error("meridian: nobody may extend their own permissions, and this would extend those of {subject}")]
        OwnPermissions { subject: String } => Precondition "OWN_GRANT", "ask another administrator";
        #[error("meridian: {person} holds or issued this token, and cannot confirm it")]
        OwnConfirmation { person: String } => Precondition "OWN_GRANT",
            "ask another administrator, who must not use a token that this person holds or issued";
        #[error("meridian: {what} needs the role root")]
        RootOnly { what: &'static str } => Denied "SECOND_PERSON_REQUIRED",
            "ask somebody with this role; `meridian access policy show` says whether the tenant requires a second person";
    }
}
