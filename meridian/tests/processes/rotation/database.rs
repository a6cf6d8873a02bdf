//! A member, and a PostgreSQL server that an application already uses, prepared as the manual says.

use serde_json::Value;
use test_support::postgres::Server;

use crate::live::member::{Member, wait_until};

/// The rotated secret. The environment `prod-eu` inherits it.
pub const SECRET: &str = "shop/db@prod";

const ROLES: &str = "
    CREATE ROLE orders LOGIN PASSWORD 'first';
    CREATE SCHEMA orders AUTHORIZATION orders;
    CREATE TABLE orders.items AS SELECT 7 AS number;
    GRANT SELECT ON orders.items TO orders;
    ALTER TABLE orders.items ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON orders.items TO orders USING (true);

    CREATE ROLE orders_a IN ROLE orders;
    CREATE ROLE orders_b IN ROLE orders;
    ALTER ROLE orders_a SET role = orders;
    ALTER ROLE orders_b SET role = orders;
    GRANT orders_a, orders_b TO meridian WITH ADMIN OPTION";

pub struct Database {
    pub member: Member,
    pub server: Server,
    /// The login that the application has had so far, and the first value of [`SECRET`].
    pub owner: String,
}

impl Database {
    pub fn start() -> Self {
        let server = Server::start();
        server.sql(ROLES);
        let (port, password) = (server.port, server.file("password"));
        let target = format!(
            "[[rotation.targets]]\nname = 'orders'\n[rotation.targets.postgresql]\n\
             address = 'localhost:{port}'\ndatabase = 'postgres'\ntls = false\nuser = 'meridian'\n\
             password-file = '{password}'\nowner = 'orders'\nroles = ['orders_a', 'orders_b']"
        );
        let config = server.file("meridian.toml");
        std::fs::write(&config, target).unwrap();

        let member = Member::start_with(&["--encryption", "--config", &config]);
        for line in ["env create staging", "env create prod", "env create prod-eu --parent prod"] {
            member.run_ok(line);
        }
        member.run_ok("app create shop");
        let owner = format!("{}?connect_timeout=30", server.url("orders", "first"));
        let database = Self { member, server, owner };
        wait_until("the secret is stored", || database.put(SECRET, &database.owner));
        database
    }

    pub fn put(&self, secret: &str, value: &str) -> bool {
        self.member.run_with_input(&format!("secret put {secret}"), value).0
    }

    pub fn value(&self, secret: &str) -> String {
        self.member.run_ok(&format!("secret get {secret}"))
    }

    /// Whether the application finds its table and its rows with a value.
    pub fn works(&self, value: &str) -> bool {
        self.server.accepts_statement(value, "SELECT 1 / count(*) FROM items")
    }

    pub fn set_grace(&self, grace: &str) {
        self.member.run_ok(&format!("rotation set {SECRET} --target orders --grace {grace}"));
    }

    pub fn rotation(&self) -> Value {
        let shown = self.member.run_ok(&format!("rotation show {SECRET} -o json"));
        serde_json::from_str(&shown).unwrap()
    }

    pub fn wait_until_idle(&self) {
        wait_until("the rotation is finished", || self.rotation()["phase"] == "idle");
    }

    pub fn wait_for_problem(&self, text: &str) {
        wait_until(text, || self.rotation()["problem"].to_string().contains(text));
    }
}
