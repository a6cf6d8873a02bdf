//! Rotations: new credentials for secrets, on a schedule or on request. Meridian only.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use meridian_client::rotation::RotationPolicy;
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! let policy = RotationPolicy {
//!     target: "orders-db".into(),
//!     interval: Some(Duration::from_hours(24 * 30)),
//!     ..RotationPolicy::default()
//! };
//! client.rotation_set("shop/db", policy).await?;
//! client.rotation_run("shop/db", false).await?;
//! # Ok(()) }
//! ```
//!
//! Applications receive a new value with their documents, like any other change.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use meridian_api::v1 as api;
use meridian_api::v1::rotation_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::time::{optional_time, time};

/// How a secret is rotated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotationPolicy {
    /// The name of the target in the settings of the members. Empty: random values that nothing else has to know.
    pub target: String,
    /// The number of characters of random values; zero: 40.
    pub random_length: u32,
    /// The characters of random values: `alphanumeric` (if empty), `hexadecimal` or `printable`.
    pub random_alphabet: String,
    /// The DNS names, if the target is a certificate authority.
    pub certificate_names: Vec<String>,
    /// How long a certificate is valid, in days.
    pub certificate_days: u32,
    /// The time between two rotations, in whole seconds. `None`: only on request.
    pub interval: Option<Duration>,
    /// The minute of the day (UTC) at which scheduled rotations start, for intervals of a day or more.
    pub at_minute: Option<u32>,
    /// How long the previous credential stays valid, in whole seconds, if the target supports two at a time. `None`: an
    /// hour, or half of the interval if that is shorter.
    pub grace: Option<Duration>,
    /// The type of the target: `random`, `postgresql`, `certificate` or `webhook`. Ignored in requests.
    pub kind: String,
}

/// The rotation of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// The name of the secret.
    pub secret: String,
    /// How it is rotated.
    pub policy: RotationPolicy,
    /// Whether the schedule is paused.
    pub is_paused: bool,
    /// `idle`, `changing`, `restoring` or `grace`.
    pub phase: String,
    /// When the leader continues. `None`: on request.
    pub next: Option<SystemTime>,
    /// When the secret last got a new value.
    pub rotated: Option<SystemTime>,
    /// The number of new values so far.
    pub rotations: u64,
    /// The end of the grace period.
    pub grace_until: Option<SystemTime>,
    /// The number of failures in a row.
    pub failures: u32,
    /// The last failure. `None` after a success.
    pub problem: Option<RotationProblem>,
    /// Whether it keeps failing and needs an operator.
    pub needs_operator: bool,
    /// Whether [`Client::rotation_end_connections`] is unfinished.
    pub is_ending_connections: bool,
}

/// The last failure of a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationProblem {
    /// A stable name, such as `unreachable` or `refused`.
    pub cause: String,
    /// What happened and what to do.
    pub explanation: String,
    /// When it happened.
    pub time: SystemTime,
}

/// The decision of an operator about a rotation that cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RotationResolution {
    /// The reason is fixed: try again now.
    Retry,
    /// The target accepts the current value: give up the new one.
    KeepCurrent,
    /// The target accepts the new value: make it current.
    UseNew,
}

/// A short-lived account at a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortLivedAccount {
    /// Its name at the target.
    pub name: String,
    /// The name of the target.
    pub target: String,
    /// When it ends.
    pub expires: SystemTime,
    /// Whether it was revoked or has expired, and is being removed.
    pub is_ending: bool,
    /// Whether removing it keeps failing and needs an operator.
    pub needs_operator: bool,
}

impl Client {
    /// Creates the rotation of a secret, or replaces its policy.
    pub async fn rotation_set(
        &self,
        secret: impl Into<String>,
        policy: RotationPolicy,
    ) -> Result<()> {
        self.set_rotation(secret.into(), policy, false).await
    }

    /// Like [`Client::rotation_set`], and confirms that the passwords of the target's roles may be
    /// replaced, although they can log in and Meridian has never set them.
    pub async fn rotation_take_over(
        &self,
        secret: impl Into<String>,
        policy: RotationPolicy,
    ) -> Result<()> {
        self.set_rotation(secret.into(), policy, true).await
    }

    async fn set_rotation(
        &self,
        secret: String,
        policy: RotationPolicy,
        take_over: bool,
    ) -> Result<()> {
        let policy = Some(write_policy(policy));
        let request = api::SetRotationRequest { secret, policy, take_over };
        self.change(Call::write("rotation set"), request, rotation_methods::SET).await.map(drop)
    }

    /// Removes the rotation of a secret. The secret keeps its value.
    pub async fn rotation_remove(&self, secret: impl Into<String>) -> Result<()> {
        let secret = secret.into();
        let request = api::RemoveRotationRequest { secret };
        let call = Call::write("rotation remove");
        self.change(call, request, rotation_methods::REMOVE).await.map(drop)
    }

    /// Returns the rotation of a secret.
    pub async fn rotation(&self, secret: impl Into<String>) -> Result<Rotation> {
        let secret = secret.into();
        let request = api::ShowRotationRequest { secret };
        let answer =
            self.call(Call::read("rotation show"), request, rotation_methods::SHOW).await?;
        Ok(read_rotation(answer.rotation.unwrap_or_default()))
    }

    /// Returns the rotations of all visible secrets, or only those that need an operator.
    pub async fn rotations(&self, needs_operator: bool) -> Result<Vec<Rotation>> {
        let request = api::ListRotationsRequest { needs_operator };
        let answer =
            self.call(Call::read("rotation list"), request, rotation_methods::LIST).await?;
        Ok(answer.rotations.into_iter().map(read_rotation).collect())
    }

    /// Requests a rotation now. Returns at once; [`Client::rotation`] shows when it is finished. With `end_grace`, the
    /// grace period of the last rotation ends, and the previous credential becomes invalid.
    pub async fn rotation_run(&self, secret: impl Into<String>, end_grace: bool) -> Result<()> {
        let secret = secret.into();
        let request =
            api::RunRotationRequest { secret, end_grace, end_connections_after_seconds: None };
        self.change(Call::write("rotation run"), request, rotation_methods::RUN).await.map(drop)
    }

    /// Requests a rotation after a leak. At most `after` the new value has become current, all earlier credentials are
    /// revoked and their connections end. Returns `false` if the member is too old for this, and only rotates.
    pub async fn rotation_end_connections(
        &self,
        secret: impl Into<String>,
        after: Duration,
    ) -> Result<bool> {
        let request = api::RunRotationRequest {
            secret: secret.into(),
            end_grace: true,
            end_connections_after_seconds: Some(seconds(after)),
        };
        let answer =
            self.change(Call::write("rotation run"), request, rotation_methods::RUN).await?;
        Ok(answer.ending_connections)
    }

    /// Pauses or resumes the schedule. A rotation in progress is finished.
    pub async fn rotation_pause(&self, secret: impl Into<String>, paused: bool) -> Result<()> {
        let secret = secret.into();
        let request = api::PauseRotationRequest { secret, paused };
        self.change(Call::write("rotation pause"), request, rotation_methods::PAUSE).await.map(drop)
    }

    /// Continues a rotation that needs an operator.
    pub async fn rotation_resolve(
        &self,
        secret: impl Into<String>,
        resolution: RotationResolution,
    ) -> Result<()> {
        let resolution = match resolution {
            RotationResolution::Retry => "retry",
            RotationResolution::KeepCurrent => "keep-current",
            RotationResolution::UseNew => "use-new",
        };
        let request =
            api::ResolveRotationRequest { secret: secret.into(), resolution: resolution.into() };
        let call = Call::write("rotation resolve");
        self.change(call, request, rotation_methods::RESOLVE).await.map(drop)
    }

    /// Creates a short-lived account at a target. Returns it with its credential, which nothing stores.
    pub async fn account_create(
        &self,
        target: impl Into<String>,
        ttl: Duration,
    ) -> Result<(ShortLivedAccount, Bytes)> {
        let request =
            api::CreateAccountRequest { target: target.into(), ttl_seconds: seconds(ttl) };
        let call = Call::change("rotation account create");
        let answer = self.change(call, request, rotation_methods::CREATE_ACCOUNT).await?;
        let account = read_account(answer.account.unwrap_or_default());
        Ok((account, answer.value))
    }

    /// Returns the short-lived accounts at all targets that the caller may use.
    pub async fn accounts(&self) -> Result<Vec<ShortLivedAccount>> {
        let call = Call::read("rotation account list");
        let answer =
            self.call(call, api::ListAccountsRequest {}, rotation_methods::LIST_ACCOUNTS).await?;
        Ok(answer.accounts.into_iter().map(read_account).collect())
    }

    /// Ends a short-lived account with its sessions.
    pub async fn account_revoke(&self, name: impl Into<String>) -> Result<()> {
        let request = api::RevokeAccountRequest { name: name.into() };
        let call = Call::write("rotation account revoke");
        self.change(call, request, rotation_methods::REVOKE_ACCOUNT).await.map(drop)
    }
}

fn read_account(account: api::ShortLivedAccount) -> ShortLivedAccount {
    ShortLivedAccount {
        name: account.name,
        target: account.target,
        expires: time(account.expires_unix_ms),
        is_ending: account.ending,
        needs_operator: account.needs_operator,
    }
}

fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX)
}

fn write_policy(policy: RotationPolicy) -> api::RotationPolicy {
    let has_names = !policy.certificate_names.is_empty();
    api::RotationPolicy {
        target: policy.target,
        random: Some(api::RandomRotator {
            length: policy.random_length,
            alphabet: policy.random_alphabet,
        }),
        certificate: has_names.then_some(api::CertificateRotator {
            names: policy.certificate_names,
            valid_days: policy.certificate_days,
        }),
        interval_seconds: policy.interval.map(seconds).unwrap_or_default(),
        at_minute: policy.at_minute,
        grace_seconds: policy.grace.map(seconds),
        kind: String::new(),
    }
}

fn read_policy(policy: api::RotationPolicy) -> RotationPolicy {
    let random = policy.random.unwrap_or_default();
    let certificate = policy.certificate.unwrap_or_default();
    let duration = |seconds: u32| Duration::from_secs(seconds.into());
    RotationPolicy {
        target: policy.target,
        random_length: random.length,
        random_alphabet: random.alphabet,
        certificate_names: certificate.names,
        certificate_days: certificate.valid_days,
        interval: (policy.interval_seconds > 0).then(|| duration(policy.interval_seconds)),
        at_minute: policy.at_minute,
        grace: policy.grace_seconds.map(duration),
        kind: policy.kind,
    }
}

fn read_rotation(rotation: api::Rotation) -> Rotation {
    Rotation {
        secret: rotation.secret,
        policy: read_policy(rotation.policy.unwrap_or_default()),
        is_paused: rotation.paused,
        phase: rotation.phase,
        next: optional_time(rotation.next_unix_ms),
        rotated: optional_time(rotation.rotated_unix_ms),
        rotations: rotation.rotations,
        grace_until: optional_time(rotation.grace_until_unix_ms),
        failures: rotation.failures,
        problem: rotation.problem.map(|problem| RotationProblem {
            cause: problem.cause,
            explanation: problem.explanation,
            time: time(problem.unix_ms),
        }),
        needs_operator: rotation.needs_operator,
        is_ending_connections: rotation.ending_connections,
    }
}
