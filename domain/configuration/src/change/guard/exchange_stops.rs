//! The stops that a tenant gets in a swap.
//!
//! Stops do not move with the layers, so a backup cannot switch a flag on. But the layers that arrive
//! can have flags that were only off through a stop. So each tenant also gets those of the other one.

use meridian_core::rejection::Rejection;

use crate::change::{draft, switches};
use crate::key::Key;
use crate::layer::Layer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::row::{RowState as _, WriteStamp};
use crate::stop::{Position, Switch, SwitchRow, SwitchState};

/// A stop, with the layers that it spares.
pub type CopiedStop = (Switch, Vec<Layer>);

/// The stops of `other` for the switches that `own` has not stopped.
pub fn lacking(own: &RowReader<'_>, other: &RowReader<'_>) -> Result<Vec<CopiedStop>, Rejection> {
    let all = SwitchRow::all(other, None)?;
    let mut found = vec![];
    for stop in &all {
        let Position::Off { spared, .. } = &stop.state.position else { continue };
        let held: Option<SwitchState> = own.state(&Key::Switch(stop.switch.clone()))?;
        if held.is_some_and(|it| it.is_stop()) {
            continue;
        }

        let of_flag = all.iter().filter(|row| row.switch.flag == stop.switch.flag);
        let layers = spared.iter().chain(of_flag.map(|row| &row.switch.layer));
        let spared = layers.filter(|layer| stop.spares(layer, &all)).cloned().collect();
        found.push((stop.switch.clone(), spared));
    }
    Ok(found)
}

/// Adds the stops that are still missing. Their flags and environments may only arrive later.
pub fn add(
    draft: &mut Draft<'_, '_>,
    stops: &[CopiedStop],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let order = switches::next_order(draft, &SwitchRow::all(&*draft, None)?);
    for (switch, spared) in stops {
        let key = Key::Switch(switch.clone());
        if draft.state::<SwitchState>(&key)?.is_none_or(|it| !it.is_stop()) {
            let position = Position::Off { spared: spared.clone(), pause: None };
            draft::set(
                draft,
                &key,
                Some(SwitchState { order, position, remnant: "".into() }.encode()),
                now,
            )?;
        }
    }
    Ok(())
}
