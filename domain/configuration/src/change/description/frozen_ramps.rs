//! Steps of a flag's ramp that wait for the end of a freeze window. The plans of both name the other.

use std::collections::BTreeSet;

use meridian_access::request::Call;
use meridian_core::rejection::Rejection;

use super::hints::EXAMINED_MAX;
use super::{Hint, HintKind, Selection, listed, rows};
use crate::change::guard::protection::open_freezes;
use crate::key::{Key, RowKind};
use crate::layer::Target;
use crate::name::{Application, Document};
use crate::ramp_delay::{self, next_second};
use crate::reader::{Draft, RowReader, Rows as _};
use crate::resolve::Resolver;
use crate::row::FreezeState;
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// The maximum number of documents of flags that the plan of a freeze examines.
const DOCUMENTS_MAX: usize = 1_000;

/// What a change does to steps within a window.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    /// It writes them after their time.
    Past,
    Waiting,
    /// It removes the window.
    Released,
}

impl Selection<'_> {
    /// The ramps with steps in the written or removed freeze windows.
    pub(super) fn ramps_in_written_freezes(&self, call: Call<'_>) -> Result<Vec<Hint>, Rejection> {
        let reader = RowReader::of(call.view);
        let (resolver, visibility) = (Resolver::new(&reader), Visibility::of(call.principal));
        let document = Document::new(meridian_flags::DOCUMENT)?;

        let mut found = vec![];
        for (key, row, _) in self.rows.iter().take(EXAMINED_MAX) {
            let Key::Freeze(name) = key else { continue };
            let [old, new] = rows::states::<FreezeState>(row);
            let fate = if new.is_none() { Fate::Released } else { Fate::Waiting };
            let Some(window) = new.or(old).filter(|it| it.until_ms > call.now_ms) else { continue };
            // Steps that wait already have the time of its end. Once it is removed, they have their own times again.
            let from_ms = match fate {
                Fate::Released => window.from_ms,
                _ => window.from_ms.max(call.now_ms),
            };
            let seconds = next_second(from_ms)..=next_second(window.until_ms);
            let environments = match &window.environment {
                Some(frozen) => resolver.with_descendants(frozen)?,
                None => resolver.environments()?.into_iter().map(|(name, _)| name).collect(),
            };
            let applications = resolver.applications()?;
            let all = applications.iter().flat_map(|(application, _)| {
                environments.iter().map(move |environment| (application, environment))
            });

            let mut flags = BTreeSet::new();
            for (application, environment) in all.take(DOCUMENTS_MAX) {
                let target = Target { environment: Some(environment.clone()), ..Target::default() };
                if visibility.effective(application, &document, &target) == Disclosure::Full
                    && let Ok(Some(effective)) = resolver.effective(application, &document, &target)
                {
                    let steps = steps(application, Some(&effective.value)).into_iter();
                    let inside = steps.filter(|(_, at_s)| seconds.contains(at_s));
                    flags.extend(inside.map(|(flag, _)| flag));
                }
            }
            found.extend(hint(name.as_str(), flags, fate));
        }
        Ok(found)
    }

    /// The freeze windows that contain new steps of the written ramps.
    pub(super) fn freezes_over_written_ramps(
        &self,
        call: Call<'_>,
    ) -> Result<Vec<Hint>, Rejection> {
        let reader = RowReader::of(call.view);
        if reader.peek(&RowKind::Freeze.prefix(), false)?.is_empty() {
            return Ok(vec![]);
        }

        let of_flags = self.documents.iter().filter(|(effect, detail)| {
            effect.document.as_str() == meridian_flags::DOCUMENT && detail.is_complete()
        });
        let (mut frozen, now_s) = (BTreeSet::new(), (call.now_ms / 1_000).cast_signed());
        for (effect, _) in of_flags.take(EXAMINED_MAX) {
            let [before, after] = [&effect.before, &effect.after]
                .map(|side| steps(&effect.application, side.as_deref()));
            let reached = BTreeSet::from([effect.target.environment.clone()]);
            let (past, future): (Vec<_>, Vec<_>) =
                after.difference(&before).partition(|(_, at_s)| *at_s <= now_s);

            // A step that waits has the first second after the window.
            for (new, offset_s, fate) in [(past, 0, Fate::Past), (future, 1, Fate::Waiting)] {
                for (flag, at_s) in new.into_iter().take(meridian_flags::limits::RAMP_STEPS_MAX) {
                    let at_ms = u64::try_from(at_s - offset_s).unwrap_or(0) * 1_000;
                    let windows = open_freezes(&Draft::over(&reader), &reached, at_ms)?;
                    frozen.extend(windows.into_iter().map(|it| (it.window, flag.clone(), fate)));
                }
            }
        }

        let each = frozen
            .into_iter()
            .filter_map(|(window, flag, fate)| hint(&window, [flag].into(), fate));
        Ok(each.take(EXAMINED_MAX).collect())
    }
}

/// The full names of the flags with ramps, each with the time of a step in seconds.
fn steps(application: &Application, document: Option<&Value>) -> BTreeSet<(String, i64)> {
    let ramps = document.into_iter().flat_map(ramp_delay::ramps);
    let each = ramps.flat_map(|(flag, _, times)| {
        times.into_iter().map(move |at_s| (format!("{application}/{flag}"), at_s))
    });
    each.collect()
}

fn hint(window: &str, flags: BTreeSet<String>, fate: Fate) -> Option<Hint> {
    let flags = Vec::from_iter(flags);
    let consequence = match fate {
        Fate::Past => "are taken at once, because their time has already passed",
        Fate::Waiting => "wait for its end",
        Fate::Released => "no longer wait; those whose time has passed are taken at once",
    };
    (!flags.is_empty()).then(|| Hint {
        kind: HintKind::Scheduled,
        text: format!(
            "the ramp of flag {} has steps within the freeze window {window}, which {consequence}",
            listed(&flags)
        ),
        command: String::new(),
    })
}
