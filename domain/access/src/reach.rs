//! What a write declares about its effect, and the table of all exceptions from approvals and freeze windows.
//!
//! Every [`FeatureWrite`](crate::request::FeatureWrite) returns a [`Reach`]. The guard in `meridian_configuration` compares it with
//! the planned transaction, so a wrong declaration rejects the write. `docs/guard.md` has the same table for users.

use meridian_core::encoding;
use meridian_core::verb::Verb;

/// How a write can change what programs in an environment get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Not at all.
    Nothing,
    /// With a change of configuration, which passes the guard while it is planned.
    Change,
    /// With rows of its own. The guard computes the effect from the transaction.
    Direct(DirectWrite),
    /// It deletes all data of the tenant, history included, after two administrators have agreed and three days have passed.
    Shred,
}

/// A write that is no change of configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectWrite {
    /// What it does, for the history: "delete the secret shop/db".
    pub summary: String,
    /// The exception that it uses if it reaches a protected or frozen environment. `None`: it needs the approvals.
    pub exception: Option<Exception>,
    /// What it changes outside the rows of configuration.
    pub setting: Option<Setting>,
}

/// A setting that decides what programs get, and that a feature stores in its own space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Its name in plans: "rotation of shop/db".
    pub what: String,
    /// Its permission path. With that of a secret, it reaches the environments that get this secret; otherwise all.
    pub path: String,
    /// The properties before the write, as names and texts.
    pub before: Vec<(&'static str, String)>,
    pub after: Vec<(&'static str, String)>,
}

impl Reach {
    /// A direct write whose whole effect follows from its rows.
    pub fn direct(summary: impl Into<String>, exception: Option<Exception>) -> Self {
        Self::Direct(DirectWrite { summary: summary.into(), exception, setting: None })
    }
}

/// What the caller of a [`DirectWrite`] asks of the guard. A change of configuration has the same fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct GuardOptions<'a> {
    pub reason: &'a str,
    pub ticket: &'a str,
    /// Instead of taking effect, the write becomes the waiting change with this name.
    pub propose: Option<&'a str>,
    /// The write is an [emergency change](Exception::EmergencyChange).
    pub break_glass: bool,
}

/// A way to change a protected or frozen environment without its approvals. Each use is recorded, and waits for a review
/// unless it names one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exception {
    /// Any change with `break_glass` and a reason.
    EmergencyChange,
    /// An emergency change that only switches feature flags off.
    KillSwitch,
    /// Another version of a secret becomes current, so that a leaked one can be replaced at any time.
    SecretReplacement,
    /// The leader rotates a secret. The settings of the rotation have passed the guard.
    ScheduledRotation,
    /// A chaos experiment undoes its own change, which has passed the guard.
    ChaosRollback,
    /// Secrets become unreadable, because a data subject is erased or keys are destroyed.
    Erasure,
    /// Secrets that do not exist are restored from a backup.
    SecretRestore,
    /// The configuration is exchanged with that of another tenant, to which a change of this tenant has agreed.
    TenantExchange,
    /// The leader serves the control of an experiment that harms users. Its start has permitted that.
    ExperimentGuardrail,
    /// A program that the environment has declared applies what people have reviewed elsewhere, such as a merged pull request.
    ReviewedElsewhere,
    /// The leader moves the value of a forecast within a range that has passed the guard.
    ForecastScaling,
}

encoding! {
    enum Exception {
        0 => EmergencyChange,
        1 => KillSwitch,
        2 => SecretReplacement,
        3 => ScheduledRotation,
        4 => ChaosRollback,
        5 => Erasure,
        6 => SecretRestore,
        7 => TenantExchange,
        8 => ExperimentGuardrail,
        9 => ReviewedElsewhere,
        10 => ForecastScaling,
    }
}

/// A row of the table of exceptions.
#[derive(Clone, Copy, Debug)]
pub struct ExceptionRule {
    /// The name in the API, in commands and in the history.
    pub name: &'static str,
    /// The permission that it needs in each protected or frozen environment that it reaches.
    pub permission: Verb,
    /// Whether an environment can refuse it. The others must stay possible: they end an outage, finish what was approved, or
    /// fulfil a legal duty.
    pub is_refusable: bool,
    /// The kinds of rows that a write with it may change. Any other row needs the approvals.
    pub allows: &'static [RowClass],
    /// The barriers that it passes. Any other one rejects the write.
    pub passes: &'static [Barrier],
}

/// The kinds of changed rows that exceptions tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowClass {
    /// Layers of the document with the feature flags.
    Flags,
    /// Layers of other documents.
    Documents,
    /// Schemas, and their bindings to documents.
    Schemas,
    /// Applications; new environments; others as long as they keep their parent and at least their approvals.
    Structure,
    /// Secrets that are created, or get other versions.
    SecretVersions,
    /// Secrets that lose their value.
    SecretRemovals,
    /// A [`Setting`] of another feature.
    Settings,
    /// Everything else, such as freeze windows, fewer approvals and the retention of history.
    Rules,
}

/// What can keep a write from taking effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Barrier {
    /// Missing approvals, also those that an error budget demands.
    Approvals,
    Freeze,
    /// An error budget that freezes an application.
    Budget,
    /// Somebody has declined the change.
    Objection,
}

impl Exception {
    pub const ALL: [Self; 11] = [
        Self::EmergencyChange,
        Self::KillSwitch,
        Self::SecretReplacement,
        Self::ScheduledRotation,
        Self::ChaosRollback,
        Self::Erasure,
        Self::SecretRestore,
        Self::TenantExchange,
        Self::ExperimentGuardrail,
        Self::ReviewedElsewhere,
        Self::ForecastScaling,
    ];

    /// The table of exceptions.
    pub const fn rule(self) -> ExceptionRule {
        let (name, permission, is_refusable) = match self {
            Self::EmergencyChange => ("emergency-change", Verb::Bypass, false),
            Self::KillSwitch => ("kill-switch", Verb::Bypass, false),
            Self::SecretReplacement => ("secret-replacement", Verb::Write, true),
            Self::ScheduledRotation => ("scheduled-rotation", Verb::RotationRun, false),
            Self::ChaosRollback => ("chaos-rollback", Verb::Write, false),
            Self::Erasure => ("erasure", Verb::KeysShred, false),
            Self::SecretRestore => ("secret-restore", Verb::BackupRestore, false),
            Self::TenantExchange => ("tenant-exchange", Verb::BackupRestore, false),
            Self::ExperimentGuardrail => ("experiment-guardrail", Verb::Write, false),
            Self::ReviewedElsewhere => ("reviewed-elsewhere", Verb::Write, false),
            Self::ForecastScaling => ("forecast-scaling", Verb::Write, false),
        };
        ExceptionRule {
            name,
            permission,
            is_refusable,
            allows: self.allows(),
            passes: self.passes(),
        }
    }

    const fn allows(self) -> &'static [RowClass] {
        use RowClass::{
            Documents, Flags, Rules, Schemas, SecretRemovals, SecretVersions, Settings, Structure,
        };
        match self {
            Self::EmergencyChange => &[
                Flags,
                Documents,
                Schemas,
                Structure,
                SecretVersions,
                SecretRemovals,
                Settings,
                Rules,
            ],
            Self::KillSwitch | Self::ExperimentGuardrail => &[Flags],
            Self::SecretReplacement => &[SecretVersions, Settings],
            Self::ScheduledRotation | Self::SecretRestore => &[SecretVersions],
            Self::ChaosRollback => &[Flags, Documents],
            Self::Erasure => &[SecretVersions, SecretRemovals, Settings],
            Self::TenantExchange => &[Settings],
            // Its only write checks the path and the range.
            Self::ForecastScaling => &[Documents],
            // What a directory of files can contain.
            Self::ReviewedElsewhere => &[Flags, Documents, Schemas, Structure],
        }
    }

    const fn passes(self) -> &'static [Barrier] {
        use Barrier::{Approvals, Budget, Freeze, Objection};
        match self {
            Self::EmergencyChange | Self::KillSwitch => &[Approvals, Freeze, Budget, Objection],
            Self::ChaosRollback | Self::ExperimentGuardrail => &[Approvals, Freeze, Budget],
            Self::SecretReplacement
            | Self::ScheduledRotation
            | Self::Erasure
            | Self::SecretRestore
            | Self::TenantExchange => &[Approvals, Freeze],
            Self::ReviewedElsewhere | Self::ForecastScaling => &[Approvals],
        }
    }

    pub const fn name(self) -> &'static str {
        self.rule().name
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|exception| exception.name() == name)
    }
}
