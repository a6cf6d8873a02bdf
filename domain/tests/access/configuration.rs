//! One example of every read and every change of configuration.

use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::change::set::secret::SecretEdit;
use meridian_domain::change::set::{ChangeSet, Edit, Scope};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::config::binding::rows::{KeySelector, SchemaRef};
use meridian_domain::config::format::Format;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::name::{
    Application, ChangeId, Document, Environment, FreezeName, RevisionLabel, SchemaName,
};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::{self, SchemaSource, When};
use meridian_domain::config::row::{
    ApplicationState, EnvironmentState, FreezeState, RefusalState, RetentionState,
};
use meridian_domain::config::value::Value;

use crate::Request;

fn change_id() -> ChangeId {
    ChangeId::new("none").unwrap()
}

fn label() -> RevisionLabel {
    RevisionLabel::new("none").unwrap()
}

fn application() -> Application {
    Application::new("app").unwrap()
}

fn document() -> Document {
    Document::new("doc").unwrap()
}

fn layer() -> Layer {
    Layer { application: Some(application()), document: document(), place: Place::Defaults }
}

/// One of every schema edit. The match below fails to compile if a variant is missing.
fn schemas() -> Vec<SchemaEdit> {
    let name = || SchemaName::new("none").unwrap();
    let keys = || KeySelector { key: bytes::Bytes::from_static(b"k"), prefix: true };
    let (base, to) = (None, SchemaRef::Tenant(name(), None));
    let all = vec![
        SchemaEdit::Put { name: name(), source: "{}".into(), compatibility: None, base },
        SchemaEdit::Remove { name: name() },
        SchemaEdit::Bind { layer: layer(), to: to.clone(), base },
        SchemaEdit::Unbind { layer: layer() },
        SchemaEdit::BindKeys { keys: keys(), to, format: Format::Json },
        SchemaEdit::UnbindKeys { keys: keys() },
    ];
    for edit in &all {
        match edit {
            SchemaEdit::Put { .. }
            | SchemaEdit::Remove { .. }
            | SchemaEdit::Bind { .. }
            | SchemaEdit::Unbind { .. }
            | SchemaEdit::BindKeys { .. }
            | SchemaEdit::UnbindKeys { .. } => {}
        }
    }
    all
}

/// One of every edit. The match below fails to compile if a variant is missing.
fn edits() -> Vec<Edit> {
    let environment = || Environment::new("prod").unwrap();
    let (base, layer) = (None, layer());
    let mut all = vec![
        Edit::SetContent { layer: layer.clone(), content: Value::from(1), source: None, base },
        Edit::SetPath { layer: layer.clone(), pointer: Pointer::root(), value: Value::Null },
        Edit::UnsetPath { layer: layer.clone(), pointer: Pointer::root() },
        Edit::RemoveContent { layer, base },
        Edit::SetEnvironment { name: environment(), state: EnvironmentState::default(), base },
        Edit::RemoveEnvironment { name: environment() },
        Edit::SetApplication { name: application(), state: ApplicationState::default(), base },
        Edit::RemoveApplication { name: application() },
        Edit::SetFreeze {
            name: FreezeName::new("none").unwrap(),
            state: FreezeState { environment: None, from_ms: 1, until_ms: 2, reason: "".into() },
        },
        Edit::RemoveFreeze { name: FreezeName::new("none").unwrap() },
        Edit::KeepHistory { state: RetentionState { changes: 1, age_ms: 0 } },
        Edit::SetLabel { name: label(), revision: 1 },
        Edit::RemoveLabel { name: label() },
        Edit::Revert { change: change_id(), scope: Scope::Values },
        Edit::Restore { to: When::Revision(1), application: None, scope: Scope::Values },
        Edit::RestorePart {
            to: When::Revision(1),
            application: None,
            document: None,
            environment: Some(environment()),
            scope: Scope::Values,
        },
        Edit::SetSecret(SecretEdit {
            name: "app/none".parse().unwrap(),
            expected: None,
            value: None,
            keys: 0,
        }),
        Edit::RemoveSecret { name: "app/none".parse().unwrap(), expected: None },
        Edit::RefuseExceptions { environment: environment(), state: RefusalState::default() },
        Edit::AllowExchange { tenant: "other".into(), effect: None },
    ];
    all.extend(schemas().into_iter().map(Edit::Schema));
    for edit in &all {
        match edit {
            Edit::SetContent { .. }
            | Edit::SetPath { .. }
            | Edit::UnsetPath { .. }
            | Edit::RemoveContent { .. }
            | Edit::SetEnvironment { .. }
            | Edit::RemoveEnvironment { .. }
            | Edit::SetApplication { .. }
            | Edit::RemoveApplication { .. }
            | Edit::SetFreeze { .. }
            | Edit::RemoveFreeze { .. }
            | Edit::KeepHistory { .. }
            | Edit::SetLabel { .. }
            | Edit::RemoveLabel { .. }
            | Edit::Revert { .. }
            | Edit::Restore { .. }
            | Edit::RestorePart { .. }
            | Edit::Schema(_)
            | Edit::SetSecret(_)
            | Edit::RemoveSecret { .. }
            | Edit::RefuseExceptions { .. }
            | Edit::AllowExchange { .. }
            // No request contains it.
            | Edit::Prepared(_) => {}
        }
    }
    all
}

/// One of every action on each edit, and on a change that does not exist.
pub fn acts() -> Vec<ConfigIntent> {
    let sets = edits().into_iter().map(|edit| vec![edit]);
    let sets: Vec<ChangeSet> =
        sets.chain([vec![]]).map(|edits| ChangeSet::new(change_id(), edits)).collect();
    let change = change_id();
    let hash = "x".into();
    let mut all: Vec<ChangeOperation> = sets.iter().cloned().map(ChangeOperation::Commit).collect();
    all.extend(sets.into_iter().map(ChangeOperation::Propose));
    all.extend([
        ChangeOperation::Rebase { change: change.clone() },
        ChangeOperation::Approve { change: change.clone(), hash },
        ChangeOperation::Apply { change: change.clone() },
        ChangeOperation::Withdraw { change },
    ]);
    for act in &all {
        match act {
            ChangeOperation::Commit(_)
            | ChangeOperation::Propose(_)
            | ChangeOperation::Rebase { .. }
            | ChangeOperation::Approve { .. }
            | ChangeOperation::Apply { .. }
            | ChangeOperation::Withdraw { .. } => {}
        }
    }
    let intent = |operation| ConfigIntent { operation };
    all.into_iter().map(intent).collect()
}

/// One of every read.
pub fn reads() -> Vec<Request> {
    let when = When::Now;
    vec![
        Request::read(query::Effective {
            application: application(),
            document: document(),
            target: Target::default(),
            when: when.clone(),
            explain: true,
            flat_names: false,
        }),
        Request::read(query::AllEffective {
            application: application(),
            document: None,
            target: Target::default(),
            when: when.clone(),
        }),
        Request::read(query::Content { layer: layer(), when }),
        Request::read(query::Documents { application: None }),
        Request::read(query::Environments),
        Request::read(query::Applications),
        Request::read(query::Freezes),
        Request::read(query::Labels),
        Request::read(query::Schemas),
        Request::read(query::Schema { schema: SchemaRef::Catalogue("retry".into()) }),
        Request::read(query::Bindings),
        Request::read(query::Check {
            schema: SchemaSource::Text("{}".into()),
            document: Value::Null,
        }),
        Request::read(query::DryRun { set: ChangeSet::new(change_id(), edits()) }),
        Request::read(query::Waiting { change: change_id() }),
        Request::read(query::AllWaiting),
        Request::read(query::History::default()),
        Request::read(query::AppliedChange { change: change_id() }),
    ]
}
