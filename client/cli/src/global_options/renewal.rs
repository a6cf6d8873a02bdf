//! Passwords and certificates of commands that run for a long time. Their files are read again, because passwords and certificates end
//! earlier than the command. The client itself follows a file with a token ([`Client::with_token_file`]).

use std::time::Duration;

use meridian_client::{Client, Login, Tls};
use meridian_runtime::task;

use crate::failure::Failure;
use crate::global_options::GlobalOptions;

/// How often the files are read.
const INTERVAL: Duration = Duration::from_secs(10);

/// The content of the files.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Content {
    login: Option<Login>,
    tls: Option<Tls>,
}

impl Content {
    fn read(options: &GlobalOptions) -> Result<Self, Failure> {
        Ok(Self { login: options.login_from_file()?, tls: options.tls()? })
    }
}

/// Uses new credentials as soon as they are in the files of the options. Ends only with the process.
pub(crate) async fn run(options: GlobalOptions, client: Client) {
    // The client was created from them a moment ago. If they are being replaced now, the next round uses them.
    let mut used = Content::read(&options).ok();
    let mut problem = None;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let reader = options.clone();
        let read = task::spawn_blocking(move || Content::read(&reader)).await;
        let Ok(read) = read else {
            return;
        };
        let result = match read {
            Ok(found) if used.as_ref() == Some(&found) => Ok(()),
            Ok(found) => replace(&client, &found).await.map(|()| {
                eprintln!("meridian: using the new credentials in the files of the options");
                used = Some(found);
            }),
            Err(failure) => Err(failure),
        };
        // A problem that lasts is reported once.
        let message = result.err().map(|failure| failure.message().to_owned());
        if let Some(message) = message.as_ref().filter(|message| problem.as_ref() != Some(*message))
        {
            eprintln!("meridian: {message}; the old credentials stay in use");
        }
        problem = message;
    }
}

async fn replace(client: &Client, found: &Content) -> Result<(), Failure> {
    if let Some(tls) = &found.tls {
        client.replace_tls(tls)?;
    }
    if let Some(login) = &found.login {
        client.replace_login(login.clone()).await;
    }
    Ok(())
}
