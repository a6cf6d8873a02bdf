//! The reads about instances: the permission to report, and the states of reported documents.

use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::change::draft;
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::name::Application;
use meridian_configuration::paths::{any_key, read_or_evaluate, report_on};
use meridian_configuration::reader::{Draft, RowReader, Rows as _};
use meridian_configuration::visibility::{Disclosure, Visibility};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::candidate::Candidates;
use crate::declared::DeclaredDocuments;
use crate::exception::ExceptionReader;
use crate::report::{InstanceReport, ReportedDocument};
use crate::state::DocumentState;

/// Checks the permission to report: the caller must be allowed to read the documents, or to evaluate the flags.
#[derive(Debug)]
pub struct CheckReport<'r>(pub &'r InstanceReport);

impl Read for CheckReport<'_> {
    type Answer = ();

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        let InstanceReport { application, documents, .. } = self.0;
        if documents.is_empty() {
            return Ok(Requirements::from_iter([read_or_evaluate(caller, any_key(Verb::Read))]));
        }
        let each = documents.iter().map(|reported| {
            let document = reported.source().unwrap_or_else(|| reported.document.clone());
            report_on(caller, application, &document, &reported.target)
        });
        Ok(each.collect())
    }

    fn answer(&self, _: Call<'_>) -> Result<(), Rejection> {
        Ok(())
    }

    /// The answer reveals nothing.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }

    fn is_light(&self) -> bool {
        true
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

/// The last report of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownReport {
    pub report: InstanceReport,
    /// Whether later reports are missing.
    pub is_silent: bool,
}

/// Compares the reported documents with the declared ones.
#[derive(Debug)]
pub struct InstanceStates<'r> {
    pub reports: Vec<&'r KnownReport>,
}

/// The state of a reported document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedDocument {
    pub state: DocumentState,
    /// The state according to the last report. It differs from `state` if the instance is silent.
    pub last_state: DocumentState,
    /// Whether it uses the present content of a rollout. Its state is `Updating` then.
    pub is_in_rollout: bool,
    /// The revision of the declared content; zero if there is none.
    pub declared_revision: Revision,
    /// The name of the exception that covers the drift, or the silence.
    pub exception: Option<Box<str>>,
}

impl Read for InstanceStates<'_> {
    /// For each report, its documents; none if the caller may not read the document, and for
    /// the entry of its secrets, which only rotations examine.
    type Answer = Vec<Vec<Option<ComparedDocument>>>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::Read)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let view = call.view;
        let reader = RowReader::of(view);
        let drafts = rolled_out(&reader)?;
        let candidates = drafts.iter().map(|draft| Candidates::new(&reader, draft));
        let mut comparison = Comparison {
            visibility: Visibility::of(call.principal),
            candidates: candidates.collect(),
            declared: DeclaredDocuments::new(view, call.now_ms)?,
            exceptions: ExceptionReader::new(view, call.now_ms),
        };
        let each = self.reports.iter().map(|known| {
            let documents = known.report.documents.iter();
            let compared = documents.map(|reported| comparison.compare(known, reported));
            compared.collect::<Result<Vec<_>, Rejection>>()
        });
        each.collect()
    }

    /// The answer has no values.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

/// The configuration after each change that is being rolled out. Those that do not fit any more are about to be aborted.
fn rolled_out<'s, 'v>(reader: &'s RowReader<'v>) -> Result<Vec<Draft<'s, 'v>>, Rejection> {
    let mut drafts = vec![];
    for (key, _) in reader.scan(&RowKind::Rollout.prefix())? {
        let Key::Rollout(change) = key else { continue };
        match draft::of_waiting(reader, &change) {
            Ok(draft) => drafts.push(draft),
            Err(Rejection::Feature(_)) => {}
            Err(rejection) => return Err(rejection),
        }
    }
    Ok(drafts)
}

struct Comparison<'v> {
    visibility: Visibility<'v>,
    candidates: Vec<Candidates<'v>>,
    declared: DeclaredDocuments<'v>,
    exceptions: ExceptionReader<'v>,
}

impl Comparison<'_> {
    /// Whether an instance uses the content of a rollout, which is no drift.
    fn takes_part(
        &mut self,
        application: &Application,
        reported: &ReportedDocument,
    ) -> Result<bool, Rejection> {
        let (document, target) = (&reported.document, &reported.target);
        for candidates in &mut self.candidates {
            let candidate = candidates.get(application, document, target)?;
            let uses = |digest| candidate.is_some_and(|candidate| candidate.content.is(digest));
            if reported.digest.is_some_and(uses) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn compare(
        &mut self,
        known: &KnownReport,
        reported: &ReportedDocument,
    ) -> Result<Option<ComparedDocument>, Rejection> {
        let InstanceReport { application, instance, .. } = &known.report;
        let ReportedDocument { document, target, .. } = reported;
        if reported.secrets_revision().is_some()
            || self.visibility.effective(application, document, target) != Disclosure::Full
        {
            return Ok(None);
        }
        let declared = self.declared.get(application, document, target)?;
        let last_state = DocumentState::of(reported, &declared);
        let is_in_rollout = matches!(last_state, DocumentState::Outdated | DocumentState::Updating)
            && self.takes_part(application, reported)?;
        let last_state = if is_in_rollout { DocumentState::Updating } else { last_state };
        let state = if known.is_silent { DocumentState::Silent } else { last_state };
        let exception = if state.is_drift() || state == DocumentState::Silent {
            let exceptions = self.exceptions.get(application)?;
            let environment = target.environment.as_ref();
            let exception = exceptions.of_instance(instance, document, environment);
            exception.map(|exception| exception.name.clone())
        } else {
            None
        };
        Ok(Some(ComparedDocument {
            state,
            last_state,
            is_in_rollout,
            declared_revision: declared.content.map_or(0, |(_, revision)| revision),
            exception,
        }))
    }
}
