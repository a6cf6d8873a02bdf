//! The clients of a command. Its output contains the revision of what they changed.

use std::sync::{Arc, Mutex};

use meridian_client::Client;

/// The clients of a command, for its output.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clients(Arc<Mutex<Vec<Client>>>);

impl Clients {
    /// The revision of the last change that the command has made. `None` if it has only read.
    pub(crate) fn last_revision(&self) -> Option<i64> {
        self.0.lock().ok()?.iter().rev().find_map(Client::last_revision)
    }

    /// The client of the command, unless it has several: they can be for different tenants.
    pub(crate) fn only(&self) -> Option<Client> {
        let clients = self.0.lock().ok()?;
        clients.first().filter(|_| clients.len() == 1).cloned()
    }

    pub(crate) fn add(&self, client: &Client) {
        if let Ok(mut clients) = self.0.lock() {
            clients.push(client.clone());
        }
    }
}
