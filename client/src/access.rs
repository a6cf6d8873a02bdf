//! Access control of a tenant: roles, users, bindings, tokens, security policy and trust. Meridian only.
//!
//! The calls use the types of [`meridian_access`]. Most writes carry request ids. Calls that change a password
//! or return a new secret do not, so they are not repeated if their outcome is unknown.

pub use meridian_access::change::{
    AccessChange, AccessHint, Explanation, GrantSpec, HeldGrant, Holder, HolderList, Preview,
    RightsChange, TokenInfo, UserInfo,
};
pub use meridian_access::departure::{Departure, Fate, TokenFate};
pub use meridian_access::grant::{
    AuthMethod, AuthMethods, Conditions, Effect, Grant, Network, Window,
};
pub use meridian_access::identity::Subject;
pub use meridian_access::issuer_rules::{ClaimPatterns, GroupRule, IssuerRules, RulesByIssuer};
pub use meridian_access::policy::{Policy, ReadAuditLevel, ReadAuditRule};
pub use meridian_access::public::Public;
pub use meridian_access::role::{Assignment, Role};
pub use meridian_access::scope::Scope;
pub use meridian_access::trust::{Algorithm, Issuer, Trust};
use meridian_api::access as wire;
use meridian_api::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthStatusRequest, auth_methods,
};
use meridian_api::v1 as api;
use meridian_api::v1::access_methods;
use meridian_core::rejection::Rejection;
pub use meridian_core::verb::{Verb, Verbs};

use crate::connect::{Call, Client};
use crate::error::{Error, Kind, Result};

/// The former name of [`Explanation`].
#[deprecated(note = "renamed to `Explanation`")]
pub type Explained = Explanation;

/// The former name of [`GrantSpec`].
#[deprecated(note = "renamed to `GrantSpec`")]
pub type Granted = GrantSpec;

/// The former name of [`TokenInfo`].
#[deprecated(note = "renamed to `TokenInfo`")]
pub type TokenFacts = TokenInfo;

/// The former name of [`UserInfo`].
#[deprecated(note = "renamed to `UserInfo`")]
pub type UserFacts = UserInfo;

/// The former name of [`AuthMethod`].
#[deprecated(note = "renamed to `AuthMethod`")]
pub type Proof = AuthMethod;

/// The former name of [`AuthMethods`].
#[deprecated(note = "renamed to `AuthMethods`")]
pub type Proofs = AuthMethods;

/// The former name of [`ReadAuditRule`].
#[deprecated(note = "renamed to `ReadAuditRule`")]
pub type AuditedReads = ReadAuditRule;

/// The former name of [`ReadAuditLevel`].
#[deprecated(note = "renamed to `ReadAuditLevel`")]
pub type ReadAudit = ReadAuditLevel;

/// A role in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessRole {
    /// Name, parents and grants.
    pub role: Role,
    /// The description of a built-in role, which cannot be changed. `None` for other roles.
    pub shipped: Option<String>,
}

/// The roles of a certificate name, a JWT subject or a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The subject.
    pub subject: Subject,
    /// The roles of the subject.
    pub roles: Vec<Assignment>,
}

/// The security policy of a tenant, and what the member enforces.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyStatus {
    /// The policy; the defaults if none was set.
    pub policy: Policy,
    /// The length that new passwords need. In development mode it is 1 until a policy is set.
    pub enforced_password_chars_min: u32,
    /// Whether administrators need a second person for credentials with more permissions than their own.
    pub second_person: bool,
    /// Whether grants on an environment also cover its children.
    pub child_environments: bool,
}

/// The parameters of a new API token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Issue {
    /// The holder: a user, `jwt:ISSUER|SUBJECT`, `certificate:NAME` or `program:NAME`. Any other name is that of a program.
    pub holder: String,
    /// The roles of the token.
    pub roles: Vec<Assignment>,
    /// Lifetime in seconds, at most 90 days.
    pub ttl_seconds: u64,
    /// Networks from which the token is accepted. Empty means all networks.
    pub networks: Vec<Network>,
    /// The certificate name with which the token must be used. `None` means no such restriction.
    pub bound_to: Option<String>,
}

/// A new API token.
#[derive(Clone, PartialEq, Eq)]
pub struct Issued {
    /// The secret. It cannot be retrieved later.
    pub secret: String,
    /// The public properties of the token.
    pub token: TokenInfo,
}

impl std::fmt::Debug for Issued {
    /// Omits the secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").field("token", &self.token).finish_non_exhaustive()
    }
}

/// The parameters of [`Client::access_can`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Can {
    /// The subject. `None` selects the caller.
    pub subject: Option<Subject>,
    /// The assumed groups of a JWT subject, as `issuer|group`.
    pub groups: Vec<String>,
    /// The verb.
    pub verb: Verb,
    /// The scope. `None` selects everything that the verb applies to.
    pub scope: Option<Scope>,
    /// The time in milliseconds since the Unix epoch. `None` selects the current time.
    pub at_unix_ms: Option<u64>,
    /// The assumed client address.
    pub from: Option<String>,
}

/// The identity of the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Whoami {
    /// The tenant name.
    pub tenant: String,
    /// Whether authentication is enabled. If not, all callers have all permissions.
    pub authenticated: bool,
    /// The name of the caller in the audit trail.
    pub actor: String,
    /// The kind of credential with which the caller was authenticated.
    pub proof: String,
    /// The groups of a JWT subject, as `issuer|group`.
    pub groups: Vec<String>,
    /// Whether the issuer has left groups out. Their roles do not apply, and the denials of all groups of the issuer do.
    pub groups_omitted: bool,
    /// The roles of the caller.
    pub roles: Vec<HeldRole>,
    /// When the permissions change because of a time limit, in milliseconds since the Unix epoch. `None` if they only
    /// change with the rules.
    pub until_unix_ms: Option<u64>,
}

/// The status of a tenant's authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthStatus {
    /// Whether requests require authentication.
    pub enabled: bool,
    /// Increases with every change of users, roles and policies.
    pub revision: u64,
}

/// A role of the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldRole {
    /// The subject that has the role: the caller or one of their groups.
    pub subject: Subject,
    /// The assignment of the role.
    pub assignment: Assignment,
}

/// Reads all pages of a list.
macro_rules! pages {
    ($client:expr, $operation:literal, $method:ident, $request:ident, $field:ident, $read:expr) => {{
        let mut all = vec![];
        let mut after = bytes::Bytes::new();
        loop {
            let page = Some(api::PageRequest { after, ..api::PageRequest::default() });
            let request = api::$request { page };
            let answer =
                $client.call(Call::read($operation), request, access_methods::$method).await?;
            for row in answer.$field {
                all.push($read(row).map_err(|rejection| decode_error($operation, &rejection))?);
            }
            after = answer.next;
            if after.is_empty() {
                return Ok(all);
            }
        }
    }};
}

/// Returns the error for a response that this version cannot decode.
fn decode_error(operation: &'static str, rejection: &Rejection) -> Error {
    Error::of(Kind::Internal, operation, format!("cannot decode the response: {rejection}"))
}

fn role(role: api::AccessRole) -> std::result::Result<AccessRole, Rejection> {
    let shipped = role.shipped.then(|| role.meaning.clone());
    Ok(AccessRole { role: wire::role_of(role)?, shipped })
}

fn binding(binding: api::Binding) -> std::result::Result<Binding, Rejection> {
    Ok(Binding {
        subject: wire::subject_of(binding.subject)?,
        roles: wire::assignments_of(binding.roles)?,
    })
}

/// What a tenant makes of a JWT.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TokenExplanation {
    /// Why it is rejected. Then the other fields are empty.
    pub rejection: Option<String>,
    /// The name of its holder in the audit trail.
    pub actor: String,
    /// The name for people to read; may be empty.
    pub display_name: String,
    /// The groups from its claim and from the rules of the issuer, as `issuer|group`.
    pub groups: Vec<String>,
    /// See [`Whoami::groups_omitted`].
    pub groups_omitted: bool,
    /// The roles of its holder.
    pub roles: Vec<HeldRole>,
    /// The end of its validity, in milliseconds since the Unix epoch.
    pub until_unix_ms: u64,
}

fn held_roles(operation: &'static str, roles: Vec<api::HeldRole>) -> Result<Vec<HeldRole>> {
    let read = |held: api::HeldRole| {
        Ok(HeldRole {
            subject: wire::subject_of(held.subject)?,
            assignment: wire::assignment_of(held.assignment.unwrap_or_default())?,
        })
    };
    let roles: std::result::Result<_, Rejection> = roles.into_iter().map(read).collect();
    roles.map_err(|rejection| decode_error(operation, &rejection))
}

impl Client {
    /// Returns whether authentication is enabled.
    pub async fn auth_status(&self) -> Result<AuthStatus> {
        let call = Call::read("auth status");
        let answer = self.call(call, AuthStatusRequest {}, auth_methods::AUTH_STATUS).await?;
        Ok(AuthStatus { enabled: answer.enabled, revision: answer.auth_revision })
    }

    /// Enables authentication. As in etcd, a user `root` with the role `root` must exist.
    pub async fn auth_enable(&self) -> Result<()> {
        let call = Call::write("auth enable");
        let answer = self.call(call, AuthEnableRequest {}, auth_methods::AUTH_ENABLE).await?;
        self.record_change(answer.header.map_or(0, |header| header.revision));
        Ok(())
    }

    /// Disables authentication: all callers then have all permissions.
    pub async fn auth_disable(&self) -> Result<()> {
        let call = Call::write("auth disable");
        let answer = self.call(call, AuthDisableRequest {}, auth_methods::AUTH_DISABLE).await?;
        self.record_change(answer.header.map_or(0, |header| header.revision));
        Ok(())
    }

    /// Lists all roles, the built-in ones first.
    pub async fn access_roles(&self) -> Result<Vec<AccessRole>> {
        pages!(self, "role list", LIST_ROLES, ListRolesRequest, roles, role)
    }

    /// Returns a role.
    pub async fn access_role(&self, name: &str) -> Result<AccessRole> {
        let name = name.to_owned();
        let request = api::GetRoleRequest { name };
        let answer = self.call(Call::read("role show"), request, access_methods::GET_ROLE).await?;
        role(answer.role.unwrap_or_default())
            .map_err(|rejection| decode_error("role show", &rejection))
    }

    /// Creates a role, or replaces the parents and grants of an existing one. Returns the revision of the change.
    pub async fn access_role_put(
        &self,
        name: &str,
        parents: &[Box<str>],
        grants: &[GrantSpec],
    ) -> Result<i64> {
        Ok(self.access_role_put_with_hints(name, parents, grants).await?.0)
    }

    /// The same with the hints of the member. Members of earlier versions send none.
    pub async fn access_role_put_with_hints(
        &self,
        name: &str,
        parents: &[Box<str>],
        grants: &[GrantSpec],
    ) -> Result<(i64, Vec<AccessHint>)> {
        let grants = grants.iter().map(|granted| wire::grant(&granted.clone().into_grant(0)));
        let role = Some(api::AccessRole {
            name: name.to_owned(),
            parents: parents.iter().map(std::string::ToString::to_string).collect(),
            grants: grants.collect(),
            ..api::AccessRole::default()
        });
        let request = api::PutRoleRequest { role };
        let answer =
            self.change(Call::write("role put"), request, access_methods::PUT_ROLE).await?;
        Ok((answer.revision, wire::hints_of(answer.hints)))
    }

    /// Deletes a role and all its assignments.
    pub async fn access_role_delete(&self, name: &str) -> Result<i64> {
        let name = name.to_owned();
        let request = api::DeleteRoleRequest { name };
        let answer =
            self.change(Call::write("role delete"), request, access_methods::DELETE_ROLE).await?;
        Ok(answer.revision)
    }

    /// Adds a grant to a role.
    pub async fn access_grant_add(&self, role: &str, granted: GrantSpec) -> Result<i64> {
        Ok(self.access_grant_add_with_hints(role, granted).await?.0)
    }

    /// The same with the hints of the member. Members of earlier versions send none.
    pub async fn access_grant_add_with_hints(
        &self,
        role: &str,
        granted: GrantSpec,
    ) -> Result<(i64, Vec<AccessHint>)> {
        let request = api::AddGrantRequest {
            role: role.to_owned(),
            grant: Some(wire::grant(&granted.into_grant(0))),
        };
        let answer =
            self.change(Call::write("grant add"), request, access_methods::ADD_GRANT).await?;
        Ok((answer.revision, wire::hints_of(answer.hints)))
    }

    /// Removes the grant with this number from a role.
    pub async fn access_grant_remove(&self, role: &str, number: u32) -> Result<i64> {
        let role = role.to_owned();
        let request = api::RemoveGrantRequest { role, number };
        let answer =
            self.change(Call::write("grant remove"), request, access_methods::REMOVE_GRANT).await?;
        Ok(answer.revision)
    }

    /// Lists the roles of certificate names, JWT subjects and groups.
    pub async fn access_bindings(&self) -> Result<Vec<Binding>> {
        pages!(self, "bind list", LIST_BINDINGS, ListBindingsRequest, bindings, binding)
    }

    /// Assigns a role to a subject.
    pub async fn access_bind(&self, subject: &Subject, assignment: &Assignment) -> Result<i64> {
        Ok(self.access_bind_with_hints(subject, assignment).await?.0)
    }

    /// The same with the hints of the member. Members of earlier versions send none.
    pub async fn access_bind_with_hints(
        &self,
        subject: &Subject,
        assignment: &Assignment,
    ) -> Result<(i64, Vec<AccessHint>)> {
        let request = api::BindRequest {
            subject: Some(wire::subject(subject)),
            assignment: Some(wire::assignment(assignment)),
        };
        let answer = self.change(Call::write("bind"), request, access_methods::BIND).await?;
        Ok((answer.revision, wire::hints_of(answer.hints)))
    }

    /// Removes a role from a subject, either in one scope or, with `None`, in all scopes.
    pub async fn access_unbind(
        &self,
        subject: &Subject,
        role: &str,
        scope: Option<&Scope>,
    ) -> Result<i64> {
        let request = api::UnbindRequest {
            subject: Some(wire::subject(subject)),
            role: role.to_owned(),
            scope: scope.map(wire::scope),
        };
        let answer = self.change(Call::write("unbind"), request, access_methods::UNBIND).await?;
        Ok(answer.revision)
    }

    /// Lists all users.
    pub async fn access_users(&self) -> Result<Vec<UserInfo>> {
        pages!(self, "user list", LIST_USERS, ListUsersRequest, users, wire::user_of)
    }

    /// Creates a user. Without a password, the user cannot log in with one.
    pub async fn access_user_create(&self, name: &str, password: Option<&str>) -> Result<i64> {
        let request = api::CreateUserRequest {
            name: name.to_owned(),
            password: password.unwrap_or_default().to_owned(),
        };
        let answer =
            self.change(Call::write("user create"), request, access_methods::CREATE_USER).await?;
        Ok(answer.revision)
    }

    /// Deletes a user.
    pub async fn access_user_delete(&self, name: &str) -> Result<i64> {
        let name = name.to_owned();
        let request = api::DeleteUserRequest { name };
        let answer =
            self.change(Call::write("user delete"), request, access_methods::DELETE_USER).await?;
        Ok(answer.revision)
    }

    /// Disables or enables a person, named by a user, an address or an identity such as `jwt:okta|00u1`.
    pub async fn access_user_disable(&self, name: &str, disabled: bool) -> Result<i64> {
        let request = api::DisableUserRequest { name: name.to_owned(), enable: !disabled };
        let answer =
            self.change(Call::write("user disable"), request, access_methods::DISABLE_USER).await?;
        Ok(answer.revision)
    }

    /// Sets the password of a user. `None` disables password login for the user.
    pub async fn access_password_set(&self, name: &str, password: Option<&str>) -> Result<i64> {
        let request = api::SetPasswordRequest {
            name: name.to_owned(),
            password: password.unwrap_or_default().to_owned(),
        };
        let answer =
            self.change(Call::write("password set"), request, access_methods::SET_PASSWORD).await?;
        Ok(answer.revision)
    }

    /// Changes the caller's own password. All sessions of the user end, including the current one.
    pub async fn access_password_change(&self, old: &str, new: &str) -> Result<i64> {
        let request = api::ChangePasswordRequest {
            old_password: old.to_owned(),
            new_password: new.to_owned(),
        };
        let call = Call::change("password change");
        let answer = self.change(call, request, access_methods::CHANGE_PASSWORD).await?;
        Ok(answer.revision)
    }

    /// Issues an API token.
    pub async fn access_token_issue(&self, issue: &Issue) -> Result<Issued> {
        Ok(self.access_token_issue_with_hints(issue).await?.0)
    }

    /// The same with the hints of the member. Members of earlier versions send none.
    pub async fn access_token_issue_with_hints(
        &self,
        issue: &Issue,
    ) -> Result<(Issued, Vec<AccessHint>)> {
        let request = api::IssueTokenRequest {
            holder: issue.holder.clone(),
            roles: wire::assignments(&issue.roles),
            ttl_seconds: issue.ttl_seconds,
            networks: wire::networks(&issue.networks),
            bound_to: issue.bound_to.clone().unwrap_or_default(),
            public: None,
        };
        self.issue_token(request).await
    }

    /// Issues a token that a web page may contain. Empty `networks` accept it from any address.
    pub async fn access_public_token_issue(
        &self,
        holder: &str,
        public: &Public,
        networks: &[Network],
    ) -> Result<Issued> {
        // Members of earlier versions ignore `public`, and reject the request because it has no lifetime.
        let request = api::IssueTokenRequest {
            holder: holder.to_owned(),
            networks: wire::networks(networks),
            public: Some(wire::public(public)),
            ..api::IssueTokenRequest::default()
        };
        Ok(self.issue_token(request).await?.0)
    }

    async fn issue_token(
        &self,
        request: api::IssueTokenRequest,
    ) -> Result<(Issued, Vec<AccessHint>)> {
        let operation = "token issue";
        let answer =
            self.change(Call::change(operation), request, access_methods::ISSUE_TOKEN).await?;
        let token = wire::token_of(answer.token.unwrap_or_default());
        let token = token.map_err(|rejection| decode_error(operation, &rejection))?;
        Ok((Issued { secret: answer.secret, token }, wire::hints_of(answer.hints)))
    }

    /// Lists all API tokens, without secrets.
    pub async fn access_tokens(&self) -> Result<Vec<TokenInfo>> {
        pages!(self, "token list", LIST_TOKENS, ListTokensRequest, tokens, wire::token_of)
    }

    /// Lets an API token have permissions that its issuer does not have. The caller must be a second person.
    pub async fn access_token_confirm(&self, id: &str) -> Result<i64> {
        let request = api::ConfirmTokenRequest { id: id.to_owned() };
        let call = Call::write("token confirm");
        let answer = self.change(call, request, access_methods::CONFIRM_TOKEN).await?;
        Ok(answer.revision)
    }

    /// Revokes an API token by its public id.
    pub async fn access_token_revoke(&self, id: &str) -> Result<i64> {
        let request = api::RevokeTokenRequest { id: id.to_owned() };
        let answer =
            self.change(Call::write("token revoke"), request, access_methods::REVOKE_TOKEN).await?;
        Ok(answer.revision)
    }

    /// Returns the tenant's security policy.
    pub async fn access_policy(&self) -> Result<Policy> {
        Ok(self.access_policy_status().await?.policy)
    }

    /// Returns the tenant's security policy, and what the member enforces.
    pub async fn access_policy_status(&self) -> Result<PolicyStatus> {
        let operation = "policy show";
        let request = api::GetPolicyRequest {};
        let answer = self.call(Call::read(operation), request, access_methods::GET_POLICY).await?;
        let policy = wire::policy_of(answer.policy);
        let policy = policy.map_err(|rejection| decode_error(operation, &rejection))?;
        let enforced_password_chars_min = match answer.enforced_password_chars_min {
            // Earlier versions do not say it.
            0 => policy.password_chars_min,
            chars => chars,
        };
        Ok(PolicyStatus {
            policy,
            enforced_password_chars_min,
            second_person: answer.second_person,
            child_environments: answer.child_environments,
        })
    }

    /// Replaces the tenant's security policy.
    pub async fn access_policy_set(&self, policy: &Policy) -> Result<i64> {
        let policy = Some(wire::policy(policy));
        let request = api::SetPolicyRequest { policy };
        let answer =
            self.change(Call::write("policy set"), request, access_methods::SET_POLICY).await?;
        Ok(answer.revision)
    }

    /// Sets whether grants on an environment also cover its children.
    pub async fn access_child_environments_set(&self, included: bool) -> Result<i64> {
        let request = api::SetChildEnvironmentsRequest { included };
        let call = Call::write("policy set");
        Ok(self.change(call, request, access_methods::SET_CHILD_ENVIRONMENTS).await?.revision)
    }

    /// Sets whether administrators need a second person for credentials with more permissions than their own.
    pub async fn access_second_person_set(&self, required: bool) -> Result<i64> {
        let request = api::SetSecondPersonRequest { required };
        let call = Call::write("policy set");
        let answer = self.change(call, request, access_methods::SET_SECOND_PERSON).await?;
        Ok(answer.revision)
    }

    /// Returns the certificate domains and JWT issuers that the tenant trusts.
    pub async fn access_trust(&self) -> Result<Trust> {
        let operation = "trust show";
        let request = api::GetTrustRequest {};
        let answer = self.call(Call::read(operation), request, access_methods::GET_TRUST).await?;
        wire::trust_of(answer.trust).map_err(|rejection| decode_error(operation, &rejection))
    }

    /// The same with the rules for the claims of the issuers.
    pub async fn access_trust_with_rules(&self) -> Result<(Trust, RulesByIssuer)> {
        let operation = "trust show";
        let request = api::GetTrustRequest {};
        let answer = self.call(Call::read(operation), request, access_methods::GET_TRUST).await?;
        wire::trust_with_rules_of(answer.trust)
            .map_err(|rejection| decode_error(operation, &rejection))
    }

    /// Replaces the trust configuration of the tenant, and the rules of the issuers that `rules` names. With `check_keys`, it is
    /// rejected if the member cannot use the keys of a new issuer.
    pub async fn access_trust_with_rules_set(
        &self,
        trust: &Trust,
        rules: &RulesByIssuer,
        check_keys: bool,
    ) -> Result<i64> {
        let operation = "trust set";
        if !rules.0.values().all(IssuerRules::is_empty) {
            // Members of earlier versions would trust the issuer without its rules.
            let request = api::GetTrustRequest {};
            let answer =
                self.call(Call::read(operation), request, access_methods::GET_TRUST).await?;
            if !answer.supports_rules {
                let why =
                    "rules of issuers need a newer version on all members, and a finished upgrade";
                return Err(Error::misuse(operation, why));
            }
        }
        let request =
            api::SetTrustRequest { trust: Some(wire::trust_with_rules(trust, rules)), check_keys };
        let answer =
            self.change(Call::write(operation), request, access_methods::SET_TRUST).await?;
        Ok(answer.revision)
    }

    /// Explains why the tenant rejects a JWT, or which identity and roles it has.
    pub async fn access_explain_token(&self, token: &str) -> Result<TokenExplanation> {
        let operation = "explain-token";
        let request = api::ExplainTokenRequest { token: token.to_owned() };
        let answer =
            self.call(Call::read(operation), request, access_methods::EXPLAIN_TOKEN).await?;
        Ok(TokenExplanation {
            rejection: (!answer.accepted).then_some(answer.why),
            actor: answer.actor,
            display_name: answer.display_name,
            groups: answer.groups,
            groups_omitted: answer.groups_omitted,
            roles: held_roles(operation, answer.roles)?,
            until_unix_ms: answer.until_unix_ms,
        })
    }

    /// Replaces the trust configuration of the tenant. Issuers that stay keep the rules for their claims.
    pub async fn access_trust_set(&self, trust: &Trust) -> Result<i64> {
        let trust = Some(wire::trust(trust));
        let request = api::SetTrustRequest { trust, check_keys: false };
        let answer =
            self.change(Call::write("trust set"), request, access_methods::SET_TRUST).await?;
        Ok(answer.revision)
    }

    /// Shows who would gain and who would lose permissions through a change, which is not made. Supports changes of roles,
    /// grants, assignments and tokens, and the deletion and disabling of users.
    pub async fn access_preview(&self, change: &AccessChange) -> Result<Preview> {
        let operation = "preview";
        let change = wire::previewed(change);
        let change = change
            .map_err(|rejection| Error::of(Kind::Misuse, operation, rejection.to_string()))?;
        let request = api::PreviewChangeRequest { change: Some(change) };
        let answer =
            self.call(Call::read(operation), request, access_methods::PREVIEW_CHANGE).await?;
        wire::preview_of(answer).map_err(|rejection| decode_error(operation, &rejection))
    }

    /// Lists the subjects with at least one of several verbs on a scope. `None` selects everything that the verbs apply to.
    pub async fn access_holders(
        &self,
        verbs: &[Verb],
        scope: Option<&Scope>,
    ) -> Result<HolderList> {
        let operation = "access who";
        let request = api::ListHoldersRequest {
            verbs: verbs.iter().map(|verb| verb.name().to_owned()).collect(),
            scope: scope.map(wire::scope),
        };
        let answer =
            self.call(Call::read(operation), request, access_methods::LIST_HOLDERS).await?;
        wire::holder_list_of(answer).map_err(|rejection| decode_error(operation, &rejection))
    }

    /// Explains whether a subject has a permission.
    pub async fn access_can(&self, can: &Can) -> Result<Explanation> {
        let operation = "can";
        let request = api::CanRequest {
            subject: can.subject.as_ref().map(wire::subject),
            groups: can.groups.clone(),
            verb: can.verb.name().to_owned(),
            scope: can.scope.as_ref().map(wire::scope),
            at_unix_ms: can.at_unix_ms.unwrap_or(0),
            from: can.from.clone().unwrap_or_default(),
            somewhere: false,
        };
        let answer = self.call(Call::read(operation), request, access_methods::CAN).await?;
        wire::explained_of(answer).map_err(|rejection| decode_error(operation, &rejection))
    }

    /// Returns the identity and roles of the caller.
    pub async fn access_whoami(&self) -> Result<Whoami> {
        let operation = "whoami";
        let request = api::WhoAmIRequest {};
        let me = self.call(Call::read(operation), request, access_methods::WHO_AM_I).await?;
        Ok(Whoami {
            tenant: me.tenant,
            authenticated: me.authenticated,
            actor: me.actor,
            proof: me.proof,
            groups: me.groups,
            groups_omitted: me.groups_omitted,
            roles: held_roles(operation, me.roles)?,
            until_unix_ms: (me.until_unix_ms != 0).then_some(me.until_unix_ms),
        })
    }
}
