//! Firing alerts that notify nobody: silenced ones, and those that another alert explains.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::alert::Alert;
use crate::documents::channels::Channels;
use crate::documents::{Documents, Scope};
use crate::label::LabelSet;
use crate::table::Tables;

pub(crate) struct Suppression<'t> {
    tables: &'t Tables,
    documents: &'t Documents,
    now_ms: u64,
    /// The labels of the firing alerts that can explain others. Most steps do not need them.
    explaining: OnceCell<BTreeMap<&'t Scope, Vec<&'t LabelSet>>>,
}

impl<'t> Suppression<'t> {
    pub fn new(tables: &'t Tables, documents: &'t Documents, now_ms: u64) -> Self {
        Self { tables, documents, now_ms, explaining: OnceCell::new() }
    }

    pub fn applies_to(&self, alert: &Alert) -> bool {
        self.tables.silence_of(alert, self.now_ms).is_some() || self.inhibitor(alert).is_some()
    }

    /// The labels of a firing alert that explains this one.
    pub fn inhibitor(&self, alert: &Alert) -> Option<&'t LabelSet> {
        let channels = self.documents.channels(&alert.scope)?;
        let explaining = self.explaining.get_or_init(|| self.explaining());
        let own = explaining.get(&alert.scope).into_iter();
        // Alerts of other programs often have the environment only in some of their labels.
        let everywhere = Scope { environment: "".into(), ..alert.scope.clone() };
        let shared = explaining.get(&everywhere).filter(|_| everywhere != alert.scope);
        let others: Vec<&LabelSet> = own.chain(shared).flatten().copied().collect();
        if !channels.is_inhibited(&alert.labels, &others) {
            return None;
        }
        others.into_iter().find(|other| channels.is_inhibited(&alert.labels, &[other]))
    }

    fn explaining(&self) -> BTreeMap<&'t Scope, Vec<&'t LabelSet>> {
        let mut found: BTreeMap<&Scope, Vec<&LabelSet>> = BTreeMap::new();
        for (_, alert) in self.tables.alerts.iter().filter(|(_, alert)| alert.is_firing()) {
            let inhibits = |channels: &Channels| channels.can_inhibit(&alert.labels);
            if self.documents.channels(&alert.scope).is_some_and(inhibits) {
                found.entry(&alert.scope).or_default().push(&alert.labels);
            }
        }
        found
    }
}
