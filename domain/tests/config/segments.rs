//! Stored keys of segments: uploads that end anywhere, changes that refer to them, and their removal.

use meridian_domain::change::ChangeOperation;
use meridian_domain::change::set::Edit;
use meridian_domain::config::name::RevisionLabel;
use meridian_domain::flags::{HashedKeys, StoredKeys};
use meridian_domain::intent::{FeatureWrite, Intent};
use meridian_domain::key::Space;
use meridian_domain::level;
use meridian_domain::rejection::Rejection;
use meridian_domain::segment::{CleanKeys, ReadKeys, StoreChunks, StoreKeys, read};
use meridian_domain::time::{DAY_MS, HOUR_MS};

use super::{ConfigFixture, When, code, content, layer, path};

const FLAGS: &str = "shop/flags@defaults";

fn keys(users: impl IntoIterator<Item = usize>) -> HashedKeys {
    let empty = HashedKeys::empty([3; 16], 5_000);
    let hashes = users.into_iter().map(|user| empty.hash(&user.to_string()));
    empty.edit(hashes.collect(), vec![]).unwrap().keys
}

impl ConfigFixture {
    fn with_segment() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = level::CONFIGURATION;
        let flags = r#"{
            "flags": {"f": {"variants": {"on": true}, "rules": [{"name": "r", "if": {"segment": "vips"}, "serve": "on"}]}},
            "segments": {"vips": {"include": ["ann"]}}
        }"#;
        fixture.commit("ann", vec![content(FLAGS, flags)]).unwrap();
        fixture
    }

    fn write_as(
        &mut self,
        user: &str,
        write: impl FeatureWrite + 'static,
    ) -> Result<(), Rejection> {
        assert!(self.tenant.write(user, Intent::feature(write))?, "stale");
        Ok(())
    }

    /// The writes that store keys, one after the other.
    fn uploads(keys: &HashedKeys) -> Vec<Intent> {
        let layer = layer(FLAGS);
        let chunks: Vec<_> = keys.chunks().cloned().collect();
        let mut writes: Vec<Intent> = chunks
            .chunks(2)
            .map(|chunks| {
                Intent::feature(StoreChunks { layer: layer.clone(), chunks: chunks.to_vec() })
            })
            .collect();
        writes.push(Intent::feature(StoreKeys { layer, keys: keys.clone(), obsolete: None }));
        writes
    }

    fn upload(&mut self, keys: &HashedKeys) {
        for write in Self::uploads(keys) {
            assert!(self.tenant.write("anonymous", write).unwrap(), "stale");
        }
    }

    fn switch(&mut self, keys: StoredKeys) -> Result<(), Rejection> {
        let edit = path(FLAGS, "/segments/vips/keys", &format!("\"{keys}\""));
        self.commit("ann", vec![edit]).map(drop)
    }

    fn clean_after(&mut self, later_ms: u64) {
        self.tenant.now_ms += later_ms;
        self.write_as("system", CleanKeys).unwrap();
    }

    fn stored(&self, keys: StoredKeys) -> &'static str {
        code(self.read(&ReadKeys { layer: layer(FLAGS), keys, when: When::Now }))
    }

    fn load(&self, keys: StoredKeys) -> HashedKeys {
        read(&self.tenant, &keys, 0).unwrap().unwrap()
    }

    fn rows(&self) -> usize {
        let rows = self.tenant.keys.keys();
        rows.filter(|(space, _)| *space == Space::SEGMENT).count()
    }
}

#[test]
fn an_upload_that_ends_anywhere_changes_nothing_and_can_be_repeated() {
    let (old, new) = (keys(0..3_000), keys(1_000..5_000));
    let uploads = ConfigFixture::uploads(&new).len();
    for ends_after in 0..=uploads {
        let mut fixture = ConfigFixture::with_segment();
        fixture.upload(&old);
        fixture.switch(old.stored()).unwrap();
        let definitions = fixture.get("shop/flags", "prod").unwrap();
        for write in ConfigFixture::uploads(&new).into_iter().take(ends_after) {
            fixture.tenant.write("anonymous", write).unwrap();
        }
        assert_eq!(fixture.get("shop/flags", "prod").unwrap(), definitions);
        let found = fixture.load(old.stored());
        assert!(found.hashes().eq(old.hashes()));
        let is_complete = ends_after == uploads;
        let switched = code(fixture.switch(new.stored()));
        let expected = if is_complete { "accepted" } else { "CONFIG_INVALID" };
        assert_eq!(switched, expected, "after {ends_after} of {uploads}");

        fixture.upload(&new);
        fixture.switch(new.stored()).unwrap();
        let found = fixture.load(new.stored());
        assert!(found.hashes().eq(new.hashes()));
    }
}

#[test]
fn a_change_refers_only_to_stored_keys() {
    let mut fixture = ConfigFixture::with_segment();
    let some = keys(0..10);
    assert_eq!(code(fixture.switch(some.stored())), "CONFIG_INVALID");
    fixture.upload(&some);
    let wrong = StoredKeys { count: 11, ..some.stored() };
    let violations = fixture.switch(wrong).unwrap_err().to_string();
    assert!(violations.contains("there are 10 keys"), "{violations}");
    fixture.switch(some.stored()).unwrap();
    // A set without its chunks is not stored.
    let other = StoreKeys { layer: layer(FLAGS), keys: keys(20..30), obsolete: None };
    assert_eq!(code(fixture.write_as("anonymous", other)), "SEGMENT_INCOMPLETE");
}

#[test]
fn unused_keys_are_removed_after_some_time() {
    let mut fixture = ConfigFixture::with_segment();
    let [first, second, draft, waiting] =
        [0..3_000, 100..3_000, 0..20, 0..30].map(|users: std::ops::Range<usize>| keys(users));
    for keys in [&first, &second, &draft, &waiting] {
        fixture.upload(keys);
    }
    fixture.switch(first.stored()).unwrap();
    fixture.switch(second.stored()).unwrap();
    let edit = format!("\"{}\"", waiting.stored());
    let set = fixture.set(vec![path(FLAGS, "/segments/vips/keys", &edit)]);
    let change = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();

    fixture.clean_after(HOUR_MS);
    let found = |fixture: &ConfigFixture| {
        [&first, &second, &draft, &waiting].map(|keys| fixture.stored(keys.stored()) == "accepted")
    };
    assert_eq!(found(&fixture), [true; 4]);
    fixture.clean_after(DAY_MS);
    assert_eq!(found(&fixture), [true, true, false, true]);
    fixture.clean_after(8 * DAY_MS);
    assert_eq!(found(&fixture), [false, true, false, true]);
    assert_eq!(code(fixture.switch(first.stored())), "CONFIG_INVALID");

    fixture.operation("ann", ChangeOperation::Withdraw { change }).unwrap();
    let removed = path(FLAGS, "/segments/vips/keys", "null");
    fixture.commit("ann", vec![removed]).unwrap();
    for _ in 0..2 {
        fixture.clean_after(8 * DAY_MS);
    }
    assert_eq!(found(&fixture), [false; 4]);
    assert_eq!(fixture.rows(), 1, "the time of the last removal");
}

#[test]
fn a_label_keeps_the_keys_of_its_state_until_it_is_removed() {
    for (imports, later_ms, is_compacted) in
        [(110, HOUR_MS, false), (1, 8 * DAY_MS, false), (3, 8 * DAY_MS, true)]
    {
        let mut fixture = ConfigFixture::with_segment();
        let sets: Vec<_> = (0..4 + imports).map(|number| keys(number..number + 10)).collect();
        let label = |number| RevisionLabel::new(&format!("v{number}")).unwrap();
        for (number, set) in sets.iter().enumerate() {
            fixture.tenant.now_ms += 1_000;
            fixture.upload(set);
            fixture.switch(set.stored()).unwrap();
            if number == 1 || number == 3 {
                let edit = Edit::SetLabel { name: label(number), revision: 0 };
                fixture.commit("ann", vec![edit]).unwrap();
            }
        }
        if is_compacted {
            fixture.tenant.compacted = fixture.tenant.revision;
        }

        let found = |fixture: &ConfigFixture| {
            [0, 1, 2, 3].map(|number| fixture.stored(sets[number].stored()) == "accepted")
        };
        for _ in 0..2 {
            fixture.clean_after(later_ms);
            assert_eq!(found(&fixture), [false, true, false, true], "{imports} imports");
        }
        assert!(fixture.load(sets[1].stored()).hashes().eq(sets[1].hashes()));

        fixture.commit("ann", vec![Edit::RemoveLabel { name: label(1) }]).unwrap();
        fixture.clean_after(8 * DAY_MS);
        assert_eq!(found(&fixture), [false, false, false, true], "{imports} imports");
        fixture.switch(sets[3].stored()).unwrap();
    }
}

#[test]
fn the_sets_of_labels_do_not_count_towards_the_limit() {
    let mut fixture = ConfigFixture::with_segment();
    for number in 0..1_001 {
        let set = keys([number]);
        fixture.upload(&set);
        if number < 2 {
            fixture.switch(set.stored()).unwrap();
        }
        if number == 0 {
            let name = RevisionLabel::new("first").unwrap();
            fixture.commit("ann", vec![Edit::SetLabel { name, revision: 0 }]).unwrap();
        }
    }

    let mut uploads = ConfigFixture::uploads(&keys([1_001])).into_iter();
    let stored = uploads.try_for_each(|write| fixture.tenant.write("anonymous", write).map(drop));
    assert_eq!(code(stored), "SEGMENT_TOO_MANY_SETS");
}

#[test]
fn chunks_of_an_interrupted_upload_are_removed() {
    let mut fixture = ConfigFixture::with_segment();
    let write = ConfigFixture::uploads(&keys(0..3_000)).remove(0);
    fixture.tenant.write("anonymous", write).unwrap();
    let rows = fixture.rows();
    fixture.clean_after(HOUR_MS / 2);
    assert_eq!(fixture.rows(), rows);
    fixture.clean_after(HOUR_MS);
    assert_eq!(fixture.rows(), 1);
}

#[test]
fn an_obsolete_draft_is_removed_unless_a_change_uses_it() {
    for is_used in [false, true] {
        let mut fixture = ConfigFixture::with_segment();
        let (draft, last) = (keys(0..10), keys(0..20));
        fixture.upload(&draft);
        if is_used {
            fixture.switch(draft.stored()).unwrap();
        }
        fixture.upload(&last);
        let store = StoreKeys { layer: layer(FLAGS), keys: last, obsolete: Some(draft.stored()) };
        fixture.write_as("anonymous", store).unwrap();
        assert_eq!(fixture.stored(draft.stored()) == "accepted", is_used);
    }
}
