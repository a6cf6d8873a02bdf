//! The list of the flags that are stopped.

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::only;
use crate::key::{self, Key};
use crate::paths::any_key;
use crate::query;
use crate::reader::{RowReader, Rows as _};
use crate::stop::{Switch, is_stop};
use crate::visibility::Visibility;

impl Read for query::Stops {
    type Answer = Vec<Switch>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(any_key(Verb::List)))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Switch>, Rejection> {
        let (reader, visibility) = (RowReader::of(call.view), Visibility::of(call.principal));
        let mut found = vec![];
        for (key, held) in reader.scan(&key::switches(self.application.as_ref()))? {
            if let Key::Switch(switch) = key
                && is_stop(Some(&held.row.state))
                && visibility.can_read(&switch.layer)
            {
                found.push(switch);
            }
        }
        Ok(found)
    }
}
