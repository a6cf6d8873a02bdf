//! Connections to a PostgreSQL server, over the TLS of the other parts of Meridian.
//!
//! There can be a pooler in between, such as PgBouncer. It accepts no startup parameter `options`, answers most problems with
//! SQLSTATE 08P01, and may give each transaction another session of the server. Therefore the time limits belong to transactions,
//! no statement is prepared under a name, and a login is complete only after a statement.

use meridian_domain::rotation::Cause;
use meridian_notifier::address::Address;
use meridian_notifier::targets::PostgreSql as Settings;
use tokio::task::JoinHandle;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Config, NoTls, Transaction};

use super::error::is_wrong_password;
use super::tls::Tls;
use crate::{CALL_TIMEOUT, Failure};

/// An open session.
pub struct Session {
    client: Client,
    driver: Driver,
}

/// The task that reads and writes the socket. It ends with the session, also if a call is cancelled.
struct Driver(JoinHandle<()>);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Session {
    /// Begins a transaction. The server ends its statements before the caller gives up, so that a call has no late effect.
    pub async fn begin(&mut self) -> Result<Transaction<'_>, Failure> {
        let limit_ms = CALL_TIMEOUT.as_millis() / 2;
        let limits = format!(
            "SET LOCAL statement_timeout = {limit_ms}; SET LOCAL lock_timeout = {limit_ms}"
        );
        let transaction = self.client.transaction().await?;
        transaction.batch_execute(&limits).await?;
        Ok(transaction)
    }

    /// Tells the other sessions of a role to end, in all databases. Returns whether there were any.
    pub async fn end_sessions_of(&mut self, role: &str) -> Result<bool, Failure> {
        let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename::text = $1";
        let transaction = self.begin().await?;
        let ended = transaction.query_typed(end, &[(&role, Type::TEXT)]).await?;
        transaction.commit().await?;
        Ok(!ended.is_empty())
    }

    fn new(client: Client, driver: impl Future<Output = ()> + Send + 'static) -> Self {
        let driver = Driver(tokio::spawn(driver));
        Self { client, driver }
    }

    /// Closes the connection. Without this, the server logs a lost connection.
    pub async fn close(self) {
        let Self { client, mut driver } = self;
        drop(client);
        let _ = (&mut driver.0).await;
    }
}

/// Where and how to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct Route<'a> {
    /// Always from the settings, never from a value.
    pub address: &'a str,
    pub user: String,
    pub database: &'a str,
    /// The startup parameter `options`.
    pub options: Option<&'a str>,
    /// A driver's own option for it, such as `currentSchema`. It is not sent with the login.
    pub search_path: Option<&'a str>,
}

impl Route<'_> {
    /// Whether programs may use a pooler that has its own name for the target's database.
    fn may_have_alias(&self, settings: &Settings) -> bool {
        let has_pooler =
            !settings.application_address.is_empty() || !settings.test_addresses.is_empty();
        has_pooler && self.address == settings.address && self.database != settings.database
    }
}

/// The result of a login.
pub enum Login {
    Accepted(Session),
    WrongPassword,
}

/// Logs in with a password.
pub async fn login(
    settings: &Settings,
    route: &Route<'_>,
    password: &[u8],
) -> Result<Login, Failure> {
    let address = Address::parse(route.address)
        .ok_or_else(|| Failure::new(Cause::NoTarget, "the address has no port"))?;
    let mut config = Config::new();
    config
        .user(&route.user)
        .password(password)
        .dbname(route.database)
        .application_name("meridian rotation");
    if let Some(options) = route.options {
        config.options(options);
    }

    let stream = address.connect().await?;
    let session = if settings.tls {
        config.ssl_mode(SslMode::Require);
        let tls = Tls::new(settings, &address)?;
        let connected = config.connect_raw(stream, tls).await;
        connected.map(|(client, driver)| Session::new(client, async move { drop(driver.await) }))
    } else {
        config.ssl_mode(SslMode::Disable);
        let connected = config.connect_raw(stream, NoTls).await;
        connected.map(|(client, driver)| Session::new(client, async move { drop(driver.await) }))
    };
    let session = match session {
        // A pooler logs in to the server only when it has a statement for it.
        Ok(session) => session.client.batch_execute("SELECT 1").await.map(|()| session),
        Err(error) => Err(error),
    };
    match session {
        Ok(session) => Ok(Login::Accepted(session)),
        Err(error) => match error.as_db_error() {
            Some(database) if is_wrong_password(database.code(), database.message()) => {
                Ok(Login::WrongPassword)
            }
            Some(database)
                if *database.code() == SqlState::INVALID_CATALOG_NAME
                    && route.may_have_alias(settings) =>
            {
                let route = Route { database: &settings.database, ..route.clone() };
                Box::pin(login(settings, &route, password)).await
            }
            _ => Err(error.into()),
        },
    }
}
