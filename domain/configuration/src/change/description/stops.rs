//! The stops that remain after a write whose author may expect it to switch their flags on.

use std::collections::BTreeSet;

use meridian_core::actor;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use super::{Hint, HintKind, Selection, rows};
use crate::change::layer_order::{may_override, share_readers};
use crate::change::rollback::Rollback;
use crate::change::set::Edit;
use crate::change::switches;
use crate::key::Key;
use crate::layer::{Layer, Place};
use crate::reader::RowReader;
use crate::resolve::Resolver;
use crate::stop::{Switch, SwitchRow};
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// The maximum number of stops that are named.
const NAMED_MAX: usize = 20;

/// A layer of flags before and after a write.
type EditedLayer<'l> = (&'l Layer, [Option<Value>; 2]);

impl Selection<'_> {
    /// `view` is that before or after the write.
    pub(super) fn stop_hints(
        &self,
        view: &dyn View,
        visibility: Visibility<'_>,
        edits: &[Edit],
    ) -> Result<Vec<Hint>, Rejection> {
        let layers = self.rows.iter().filter_map(|(key, row, _)| match key {
            Key::Content(layer) if layer.document.as_str() == meridian_flags::DOCUMENT => {
                Some((layer, *row))
            }
            _ => None,
        });
        let layers: Vec<_> = layers.collect();

        // A stop can be left from an earlier environment with the same name.
        let created = self.rows.iter().filter_map(|(key, row, _)| match key {
            Key::Environment(name) if row.before.is_none() => {
                Some(Place::Environment(name.clone()))
            }
            _ => None,
        });
        let created: Vec<Place> = created.collect();

        // The present stops say nothing about a past change, which has no edits.
        let is_concerned =
            !layers.is_empty() || !created.is_empty() || edits.iter().any(replaces_all);
        if edits.is_empty() || !is_concerned {
            return Ok(vec![]);
        }

        // Most changes concern one application, and need not read the stops of all.
        let edited =
            layers.iter().map(|(layer, _)| *layer).chain(edits.iter().filter_map(Edit::flag_layer));
        let owners: BTreeSet<_> = edited.map(|layer| layer.application.as_ref()).collect();
        let is_wide = owners.len() > 1 || !created.is_empty() || edits.iter().any(Edit::goes_back);
        let owner = owners.first().copied().flatten().filter(|_| !is_wide);

        let reader = RowReader::of(view);
        let (resolver, all) = (Resolver::new(&reader), SwitchRow::all(&reader, owner)?);
        let named: Vec<Switch> =
            edits.iter().filter_map(|it| Some(switches::named_by(it)?.0)).collect();
        let stays = |stop: &&SwitchRow| {
            let key = Key::Switch(stop.switch.clone());
            let is_named =
                |it: &Switch| it.flag == stop.switch.flag && it.field == stop.switch.field;
            stop.state.is_stop()
                && visibility.row_disclosure(&key) == Disclosure::Full
                && !named.iter().any(is_named)
                && self.rows.iter().all(|(edited, ..)| *edited != key)
        };
        let stops: Vec<&SwitchRow> = all.iter().filter(stays).collect();

        // Large layers are only parsed if they can matter.
        let is_near = |layer: &Layer, stop: &SwitchRow| {
            share_readers(&resolver, layer, &stop.switch.layer)
                && !(may_override(&resolver, layer, &stop.switch.layer) && stop.spares(layer, &all))
        };
        let near =
            layers.into_iter().filter(|(layer, _)| stops.iter().any(|it| is_near(layer, it)));
        let layers: Vec<EditedLayer<'_>> =
            near.map(|(layer, row)| (layer, rows::states(row))).collect();

        let mut found = vec![];
        for stop in stops {
            let at = stop.switch.definition();
            let edited = layers.iter().filter(|(layer, _)| is_near(layer, stop));
            let definitions =
                edited.map(|(_, sides)| sides.each_ref().map(|it| it.as_ref()?.at(&at)));
            let edited: Vec<_> = definitions.filter(|[before, after]| before != after).collect();

            let is_whole =
                |side: Option<&Value>| side.is_some_and(|it| it.step("variants").is_some());
            let is_replaced = |edit: &Edit| match Rollback::of(edit) {
                Some(rollback) => is_rolled_back(&resolver, rollback, &stop.switch.layer),
                None => replaces_all(edit) && edit.flag_layer().is_some_and(|it| is_near(it, stop)),
            };
            // An edit that names the flag is meant to remove it.
            let is_named =
                |edit: &Edit| matches!(edit, Edit::UnsetPath { pointer, .. } if *pointer == at);
            if edited.iter().any(|[before, after]| is_whole(*before) && !is_whole(*after))
                && !edited.iter().any(|[_, after]| is_whole(*after))
            {
                found.extend((!edits.iter().any(is_named)).then(|| without_definition(stop)));
            } else if !edited.is_empty()
                || created.contains(&stop.switch.layer.place)
                || edits.iter().any(is_replaced)
            {
                found.push(stays_stopped(stop));
            }
        }

        Ok(shortened(found))
    }
}

/// Whether an edit is a rollback, or writes a file of flags.
fn replaces_all(edit: &Edit) -> bool {
    Rollback::of(edit).is_some()
        || edit.flag_layer().is_some() && matches!(edit, Edit::SetContent { source: Some(_), .. })
}

/// Whether a rollback covers readers of a layer.
fn is_rolled_back(resolver: &Resolver<'_>, rollback: Rollback<'_>, layer: &Layer) -> bool {
    let restored = Layer {
        application: rollback.application.cloned(),
        document: rollback.document.unwrap_or(&layer.document).clone(),
        place: rollback.environment.cloned().map_or(Place::Defaults, Place::Environment),
    };
    restored.document == layer.document && share_readers(resolver, &restored, layer)
}

fn shortened(mut hints: Vec<Hint>) -> Vec<Hint> {
    if hints.len() > NAMED_MAX {
        let text = format!("{} more flags stay stopped", hints.len() - NAMED_MAX);
        hints.truncate(NAMED_MAX);
        hints.push(Hint { kind: HintKind::Stopped, text, command: "meridian flag list".into() });
    }
    hints
}

fn stays_stopped(SwitchRow { switch, held, .. }: &SwitchRow) -> Hint {
    let by = held.row.stamps.first().map(|stamp| format!(" (by {})", actor::name(&stamp.author)));
    let text = format!(
        "flag {} stays stopped at {}{} until it is switched on",
        switch.full_name(),
        switch.layer.place,
        by.unwrap_or_default()
    );
    Hint { kind: HintKind::Stopped, text, command: switch.lifting_command() }
}

fn without_definition(SwitchRow { switch, .. }: &SwitchRow) -> Hint {
    let text = format!(
        "flag {} is stopped at {}, but loses its definition: without one, programs use the default \
         in their code; the stop applies again if the flag returns",
        switch.full_name(),
        switch.layer.place
    );
    Hint { kind: HintKind::Stopped, text, command: String::new() }
}
