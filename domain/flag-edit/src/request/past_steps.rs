//! A ramp that is written during a freeze, and begins with the present share at a past time.

use meridian_access::request::Call;
use meridian_configuration::layer::Place;
use meridian_configuration::name::Environment;
use meridian_configuration::ramp_delay;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::value::Value;
use meridian_core::rejection::Rejection;

use super::FlagEdits;
use crate::difference::FieldChange;

impl FlagEdits {
    /// Applies [`ramp_delay::backdate`] to the changed rules of the flag.
    pub(super) fn backdate_past_steps(
        &self,
        call: Call<'_>,
        stored: Option<&Value>,
        changes: &mut [FieldChange],
        notices: &mut Vec<String>,
    ) -> Result<(), Rejection> {
        let at = self.pointer().child("rules");
        let Some((_, rules)) = changes.iter_mut().find(|(pointer, _)| *pointer == at) else {
            return Ok(());
        };
        let mut written = Value::empty();
        written.set_at(&at, rules.clone().unwrap_or_default());

        let reader = RowReader::of(call.view);
        let resolver = Resolver::new(&reader);
        let inherits = |child: &Environment, parent: &Environment| {
            resolver.lineage(Some(child)).is_ok_and(|lineage| lineage.contains(parent))
        };
        let is_reached = |frozen: &Environment| match &self.place {
            Place::Environment(own) => inherits(own, frozen) || inherits(frozen, own),
            _ => true,
        };

        let backdated = ramp_delay::backdate(&reader, is_reached, &written, stored, call.now_ms)?;
        if let Some(backdated) = backdated {
            *rules = backdated.at(&at).cloned();
            notices.push(
                "the past steps of the ramp get times before the freeze, so that they do not wait for its end"
                    .into(),
            );
        }
        Ok(())
    }
}
