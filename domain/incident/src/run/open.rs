//! The runs that have not ended, and their steps that a person's write has overruled.

use meridian_core::codec::{Encoding, Reader, StoredRow as _};
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::rows::ROWS;
use crate::run::request::StoredRun;
use crate::run::state::{Kind, Phase, Run, Step, number_of, run_key, runs};

/// Reads the open runs. Every write of configuration does that, so the steps of the others are not
/// decoded.
pub fn read(view: &dyn View) -> Result<Vec<StoredRun>, Rejection> {
    let rows = ROWS.rows(view, runs())?.into_iter();
    let open = rows.filter(|row| ended_ms(&row.value) == Some(0)).filter_map(|row| {
        Some(StoredRun {
            number: number_of(&row.key)?,
            run: Run::decode(&row.value)?,
            revision: row.mod_revision,
            started_at: row.create_revision,
        })
    });
    Ok(open.collect())
}

/// Reads the fields of a [`Run`] up to this one.
fn ended_ms(row: &[u8]) -> Option<u64> {
    let row = &mut Reader::of(row)?;
    Kind::read(row)?;
    let [_source, _name, _author, _stopped] = [row.text()?, row.text()?, row.text()?, row.text()?];
    let (_incident, _started_ms) = (<Option<u32> as Encoding>::read(row)?, row.number()?);
    row.number()
}

impl Step {
    /// Whether it waits for an approval because of [`StoredRun::hold`].
    pub fn is_held(&self) -> bool {
        let state = &self.state;
        state.phase == Phase::Waiting
            && !state.note.is_empty()
            && (state.approved_by.len() as u32) < self.approvals
    }
}

impl StoredRun {
    /// Plans that these steps wait for one more approval, because they would replace what `person`
    /// has written. Skipping them would let the later steps run on a false premise.
    pub fn hold(&self, person: &str, is_overruled: impl Fn(&Step) -> bool) -> Txn {
        let mut next = self.run.clone();
        for step in &mut next.steps {
            let is_open = step.state.phase == Phase::Waiting && step.undoes.is_none();
            if is_open && !step.is_held() && is_overruled(step) {
                step.approvals = step.approvals.max(step.state.approved_by.len() as u32 + 1);
                step.state.note = format!("it would replace a value that {person} has set").into();
            }
        }
        if next == self.run {
            return Txn::default();
        }

        let key = run_key(self.number);
        let unchanged = ROWS.unchanged(key.clone(), self.revision);
        Txn::guarded(vec![unchanged], vec![ROWS.put(key, next.encode())])
    }
}
