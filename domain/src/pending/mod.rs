//! The list of pending work: what the cluster will do by itself, to which values, and for whom.
//!
//! ```text
//!   schedules, rollouts, experiments, --[`list`]--> pieces --> hints of plans and writes, `explain`
//!   forecasts, rotations, runs                             --> the precedence of a person's write
//!                                                          --> the preview of a departure, alerts
//! ```
//!
//! The list is derived from the rows of each kind by the module with its name, and is never stored.
//! A [`Scope`] keeps it cheap: a write reads only the work on its own documents, and only alerts and
//! `explain` ask whether something is stuck.

pub mod experiment;
pub mod forecast;
pub mod rollout;
pub mod rotation;
pub mod run;
pub mod schedule;

mod departure;
mod hints;
mod kind;
mod overdue;
mod precedence;

use meridian_access::request::Call;
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::key::Key;
use meridian_configuration::layer::{Layer, Place};
use meridian_configuration::name::{Application, Environment};
use meridian_configuration::paths::everything;
use meridian_configuration::visibility::{Disclosure, Visibility};
use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;

pub use self::departure::preview_with_work;
pub use self::hints::{ExplainedWork, WorkNearWrite, WorkOnDocument};
pub use self::kind::{Alert, Kind};
pub use self::overdue::find_overdue;
pub(crate) use self::precedence::overrule;
pub use self::schedule::awaits_people;

/// All kinds, in the order in which their pieces are shown.
pub const KINDS: &[&Kind] = &[
    &schedule::KIND,
    &rollout::KIND,
    &experiment::KIND,
    &forecast::KIND,
    &rotation::KIND,
    &run::KIND,
];

/// Which pieces are read.
#[derive(Clone, Copy, Debug)]
pub enum Scope<'t> {
    /// At least those that touch the same documents or secrets.
    Near(&'t Touched),
    All,
    /// Those with a [`Trouble`], including some that have just ended. This can plan changes.
    Stuck,
}

/// One piece of work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    pub kind: &'static Kind,
    /// As the commands of its kind accept it.
    pub name: String,
    /// The application whose team answers for it, if there is one.
    pub application: Option<Application>,
    pub environment: Option<Environment>,
    pub touched: Touched,
    /// The actor for whom the cluster works.
    pub owner: Option<Box<str>>,
    pub due: Due,
    /// The command that shows it.
    pub command: String,
    /// Only with [`Scope::Stuck`].
    pub trouble: Option<Trouble>,
}

/// When a piece acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// In milliseconds since 1970-01-01T00:00:00Z.
    At(u64),
    WhenApproved,
    /// Whenever its measurements or its earlier steps say so.
    Ongoing,
    /// Not before a person lets it continue.
    Held,
}

/// Why a piece needs a person. Alerts store the texts, so they contain no values and no durations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    pub alert: Alert,
    pub summary: String,
    pub description: String,
}

/// The pieces of one kind, not filtered by the caller's permissions; see [`Piece::visible_to`].
pub fn list(
    call: Call<'_>,
    kind: &'static Kind,
    scope: Scope<'_>,
) -> Result<Vec<Piece>, Rejection> {
    let mut found = (kind.pieces)(call.by_system(), scope)?;
    found.retain(|piece| !scope.is_stuck() || piece.trouble.is_some());
    Ok(found)
}

impl Scope<'_> {
    fn is_stuck(self) -> bool {
        matches!(self, Self::Stuck)
    }

    /// Whether work on a layer is wanted.
    fn includes(self, layer: &Layer) -> bool {
        let Self::Near(touched) = self else { return true };
        touched.values.iter().any(|value| {
            let applications = value.layer.application.as_ref().zip(layer.application.as_ref());
            value.layer.document == layer.document
                && applications.is_none_or(|(one, other)| one == other)
        })
    }
}

impl Piece {
    /// An ongoing piece without an owner. It belongs to the first application that it touches.
    fn new(kind: &'static Kind, name: &impl ToString, touched: Touched, command: String) -> Self {
        let of_values = touched.values.iter().filter_map(|value| {
            let Layer { application, place, .. } = &value.layer;
            let environment = if let Place::Environment(name) = place { Some(name) } else { None };
            Some((application.as_ref()?, environment))
        });
        let of_secrets =
            touched.secrets.iter().map(|it| (&it.application, it.environment.as_ref()));
        let (application, environment) = of_values.chain(of_secrets).next().unzip();

        Self {
            kind,
            name: name.to_string(),
            application: application.cloned(),
            environment: environment.flatten().cloned(),
            touched,
            owner: None,
            due: Due::Ongoing,
            command,
            trouble: None,
        }
    }

    /// The part that a caller may know of; `None` if there is none. Besides the right to read the
    /// values, that needs the permission with which the commands of its kind list it.
    pub fn visible_to(mut self, visibility: Visibility<'_>) -> Option<Self> {
        if self.touched.is_empty() {
            return visibility.allows_all(&[everything(Verb::ReadMeta)]).then_some(self);
        }
        let kind = self.kind;
        self.touched.values.retain(|value| {
            let key = Key::Content(value.layer.clone());
            visibility.row_disclosure(&key) == Disclosure::Full
                && (kind.is_listed)(visibility, &self.name, &key)
        });
        let verb = kind.secret_verb;
        self.touched.secrets.retain(|name| visibility.allows_row(verb, &Key::Secret(name.clone())));
        (!self.touched.is_empty()).then_some(self)
    }

    /// The subject of a sentence about it.
    fn title(&self) -> String {
        format!("{} {}", self.kind.title, self.name)
    }

    fn is_schedule(&self) -> bool {
        *self.kind == schedule::KIND
    }
}

impl Trouble {
    fn new(alert: Alert, summary: String, description: impl Into<String>) -> Self {
        Self { alert, summary, description: description.into() }
    }
}
