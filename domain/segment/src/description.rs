//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::clean::CleanKeys;
use crate::request::{StoreChunks, StoreKeys};

impl Describe for CleanKeys {
    fn describe(&self) -> Description {
        Description::new("remove unused keys of segments")
    }
}

impl Describe for StoreChunks {
    fn describe(&self) -> Description {
        let Self { layer, .. } = self;
        Description::new(format!("upload keys of a segment for {layer}"))
    }
}

impl Describe for StoreKeys {
    fn describe(&self) -> Description {
        let Self { layer, .. } = self;
        Description::new(format!("store the keys of a segment for {layer}"))
    }
}
