//! Random sequences of rotations, edits, copies, rollbacks and killed leaders, with PostgreSQL.
//!
//! After each step, the value of each environment logs in. At the end of a sequence, no other value
//! that the secret has ever had does. `MERIDIAN_ROTATION_SEEDS=20` runs more sequences than one.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::database::{Database, SECRET};
use crate::live::member::wait_until;

const STEPS: usize = 30;
/// Has the owner's login, or a copy of the rotated one.
const COPY: &str = "shop/db@staging";

struct Sequence {
    database: Database,
    random: StdRng,
    /// The values that programs have received.
    seen: BTreeSet<String>,
}

#[test]
#[ignore = "with tools: PostgreSQL"]
fn each_current_value_logs_in_and_each_retired_one_stops() {
    let seeds = std::env::var("MERIDIAN_ROTATION_SEEDS").map_or(1, |text| text.parse().unwrap());
    for seed in 1..=seeds {
        let database = Database::start();
        assert!(database.put(COPY, &database.owner));
        database.set_grace("1h");
        let random = StdRng::seed_from_u64(seed);
        let mut sequence = Sequence { database, random, seen: BTreeSet::new() };

        for number in 0..STEPS {
            let step = sequence.step();
            println!("seed {seed}, step {number}: {step}");
            sequence.check_current_values();
        }
        sequence.finish();
    }
}

/// The role and the password of a URL.
fn login(url: &str) -> &str {
    url.split('@').next().unwrap()
}

impl Sequence {
    /// Does something that the member may refuse. Returns what happened.
    fn step(&mut self) -> String {
        let database = &mut self.database;
        match self.random.random_range(0..15) {
            0..3 => {
                // A rotation that is held up makes this fail after the time.
                database.member.run(&format!("rotation run {SECRET} --end-grace --wait 3s")).1
            }
            // The next steps meet the leader at its work.
            3 => database.member.run(&format!("rotation run {SECRET} --end-grace")).1,
            4 => {
                database.member.run(&format!("rotation run {SECRET} --end-grace"));
                // The leader begins within a second.
                std::thread::sleep(Duration::from_millis(self.random.random_range(0..1_200)));
                database.member.kill();
                database.member.spawn();
                "killed".into()
            }

            5 | 6 => {
                let (value, version) = self.current();
                let edited = format!("{value}&application_name=v{version}");
                let put = format!("secret put {SECRET} --expect {version}");
                self.database.member.run_with_input(&put, &edited).1
            }
            7 | 8 => {
                let version = self.current().1.saturating_sub(self.random.random_range(1..4));
                self.database.member.run(&format!("secret rollback {SECRET} {version}")).1
            }
            9 => {
                database.set_grace("0s");
                database.set_grace("1h");
                "ended the grace period".into()
            }

            10 => {
                database.member.run(&format!("rotation run {SECRET} --end-grace"));
                let value = database.value(SECRET);
                std::thread::sleep(Duration::from_millis(self.random.random_range(0..1_200)));
                format!("copied during a rotation: {}", database.put(COPY, &value))
            }
            11 => database.member.run(&format!("secret rollback {COPY}")).1,
            12 if !self.seen.is_empty() => {
                let value = self.seen.iter().nth(self.random.random_range(0..self.seen.len()));
                format!("copied an earlier value: {}", database.put(COPY, value.unwrap()))
            }
            _ => {
                self.remove_copy();
                "removed the copy".into()
            }
        }
    }

    fn current(&self) -> (String, u64) {
        let shown = self.database.member.run_ok(&format!("secret get {SECRET} -o json"));
        let shown: Value = serde_json::from_str(&shown).unwrap();
        (shown["value"].as_str().unwrap().to_owned(), shown["version"].as_u64().unwrap())
    }

    fn remove_copy(&self) {
        let database = &self.database;
        assert!(database.put(COPY, &database.owner));
        if database.rotation()["problem"]["cause"] == "in-use" {
            database.member.run(&format!("rotation resolve {SECRET}"));
        }
    }

    fn check_current_values(&mut self) {
        for secret in ["shop/db@prod-eu", COPY] {
            let value = self.database.value(secret);
            // The leader may have replaced the value since it was read.
            assert!(
                self.database.works(&value) || self.database.value(secret) != value,
                "{secret}"
            );
            self.seen.insert(value);
        }
    }

    fn finish(mut self) {
        self.remove_copy();
        self.database.set_grace("0s");
        wait_until("the rotation is finished", || {
            let rotation = self.database.rotation();
            rotation["phase"] == "idle" && rotation["next"].is_null()
        });
        self.check_current_values();

        let (database, current) = (&self.database, self.current().0);
        for value in &self.seen {
            let is_kept = [login(&current), login(&database.owner)].contains(&login(value));
            assert_eq!(database.works(value), is_kept, "{value}");
        }
        assert!(database.rotation()["rotations"].as_u64() > Some(0), "nothing was rotated");
    }
}
