//! What a change has replaced besides the values that its author named.
//!
//! `config set --file` replaces a layer, and `config rollback` restores the state of an earlier time. Both can remove values that
//! others have added meanwhile. The output therefore names them, as `--dry-run` does before the write.

use meridian_client::Client;
use meridian_client::config::api;

/// The part of an applied change that its author may not expect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replacement {
    /// Everything was named, or checked against the revision that the author has seen.
    None,
    /// The values that a new content does not have any more.
    Removed,
    /// All values.
    All,
}

/// What the output of a change has to show.
pub(super) fn of(set: &api::ChangeSet) -> Replacement {
    let edits = set.edits.iter().filter_map(|edit| edit.edit.as_ref());
    let each = edits.map(|edit| match edit {
        api::Edit::SetContent(set) | api::Edit::SetFlatContent(set) if set.base.is_none() => {
            Replacement::Removed
        }
        api::Edit::Restore(_) | api::Edit::RestoreWithSettings(_) | api::Edit::RestorePart(_) => {
            Replacement::All
        }
        _ => Replacement::None,
    });
    each.max_by_key(|replacement| *replacement as u8).unwrap_or(Replacement::None)
}

/// The differences to show of an applied change. Empty if the caller may not read its values.
pub(super) async fn differences(
    client: &Client,
    change: &str,
    replacement: Replacement,
) -> Vec<api::ChangeItem> {
    let request =
        api::ChangeHistoryRequest { id: change.to_owned(), ..api::ChangeHistoryRequest::default() };
    let Ok(found) = client.change_history(request).await else {
        return vec![];
    };
    let items = found.changes.into_iter().flat_map(|change| change.items);
    select(items, replacement)
}

fn select(
    items: impl Iterator<Item = api::ChangeItem>,
    replacement: Replacement,
) -> Vec<api::ChangeItem> {
    /// The maximum number of values that are shown.
    const VALUES_MAX: usize = 20;
    let mut shown = vec![];
    let (mut count, mut omitted) = (0, 0);
    for mut item in items {
        if replacement == Replacement::Removed {
            item.differences.retain(|it| it.before.is_some() && it.after.is_none());
        }
        let space = VALUES_MAX.saturating_sub(count);
        omitted += item.differences.len().saturating_sub(space);
        item.differences.truncate(space);
        count += item.differences.len();
        if !item.differences.is_empty() {
            shown.push(item);
        }
    }
    if omitted > 0 {
        let what = format!("and {omitted} more values: see `meridian change show`");
        shown.push(api::ChangeItem { what, ..api::ChangeItem::default() });
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(values: usize) -> api::ChangeItem {
        let value = |n: usize| api::ChangeDifference {
            path: format!("/{n}"),
            before: Some(n.to_string()),
            after: (n % 2 == 1).then(|| "0".into()),
            lines: vec![],
        };
        api::ChangeItem {
            what: "shop/f at defaults".into(),
            differences: (0..values).map(value).collect(),
            ..api::ChangeItem::default()
        }
    }

    #[test]
    fn a_replaced_layer_names_the_values_that_it_lost() {
        let paths = |items: &[api::ChangeItem]| -> Vec<String> {
            let all = items.iter().flat_map(|item| &item.differences);
            all.map(|difference| difference.path.clone()).collect()
        };
        let removed = select([item(3), item(1)].into_iter(), Replacement::Removed);
        assert_eq!(paths(&removed), ["/0", "/2", "/0"]);
        assert_eq!(paths(&select([item(3)].into_iter(), Replacement::All)), ["/0", "/1", "/2"]);
        let many = select([item(15), item(15)].into_iter(), Replacement::All);
        assert_eq!(paths(&many).len(), 20);
        assert!(many.last().is_some_and(|item| item.what.starts_with("and 10 more")));
    }

    #[test]
    fn edits_with_a_base_are_checked_by_the_member() {
        let set = |base| api::Edit::SetContent(api::SetContent { base, ..Default::default() });
        let change = |edits: Vec<api::Edit>| api::ChangeSet {
            edits: edits.into_iter().map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
            ..api::ChangeSet::default()
        };
        assert_eq!(of(&change(vec![set(Some(7))])), Replacement::None);
        assert_eq!(of(&change(vec![set(Some(7)), set(None)])), Replacement::Removed);
        let restore = api::Edit::Restore(api::Restore::default());
        assert_eq!(of(&change(vec![restore, set(None)])), Replacement::All);
    }
}
