//! State that features attach to a client, such as open watches. This module does not know the features.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// One value per type.
#[derive(Debug, Default)]
pub(crate) struct SharedState(Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl SharedState {
    /// Returns the value of a type. Creates it if there is none.
    pub(crate) fn get<T: Send + Sync + 'static>(&self, create: impl FnOnce() -> T) -> Arc<T> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let value = all.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(create()));
        #[expect(clippy::expect_used, reason = "each value is stored under its own type")]
        Arc::clone(value).downcast().expect("a value of this type")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_created_once_per_type() {
        let state = SharedState::default();
        assert_eq!(*state.get(|| 1_u32), 1);
        assert_eq!(*state.get(|| 2_u32), 1);
        assert_eq!(*state.get(|| 3_u64), 3);
    }
}
