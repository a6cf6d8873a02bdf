//! `meridian apply --prune` removes the layer of a removed file, unless somebody else has edited it. A stop is no such edit.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::verdict::Interval;
use super::{Violation, switches};
use crate::api::{list, text};
use crate::commands::APPLY;
use crate::reach::Reached;

#[derive(Default)]
pub struct Directories {
    /// The places of the layers of `shop/flags` that only the directory has written since their files were applied.
    unedited: BTreeSet<String>,
}

impl Directories {
    pub fn check(
        &mut self,
        interval: &Interval<'_>,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let is_foreign = |record: &&Value| record["owner"] != "flags";
        for record in interval.records().into_iter().filter(is_foreign) {
            for item in
                list(&record["items"]).iter().filter(|it| it["layer"]["document"] == "flags")
            {
                self.unedited.remove(text(&item["layer"]["place"]));
            }
        }

        let call = interval.call.filter(|call| call.method == APPLY);
        let Some((call, files)) = call.and_then(|it| Some((it, it.request["flags"].as_object()?)))
        else {
            return Ok(());
        };
        let content = |place: &str| {
            let layer = json!({"application": "shop", "document": "flags", "place": place});
            switches::content(interval.tenant, &layer, interval.after)
        };
        if list(&call.request["arguments"]).contains(&"--prune".into()) {
            for place in self.unedited.iter().filter(|place| !files.contains_key(*place)) {
                if !content(place).is_null() {
                    return Err(Violation::new("the layer of a removed file has stayed", place));
                }
                reached.count("removed file");
            }
        }

        let applied = files.iter().filter(|(place, file)| content(place) == **file);
        self.unedited = applied.map(|(place, _)| place.clone()).collect();
        Ok(())
    }
}
