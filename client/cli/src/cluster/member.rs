//! `meridian member`: manages the members of the cluster.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::{Client, Error, KeySlot, Kind, Member as Record, Membership};
use meridian_domain::shell;
use serde_json::{Value, json};

use crate::cluster::status::client_for_members;
use crate::failure::Failure;
use crate::host_records;
use crate::out::{Out, member_id};

#[derive(Debug, Args)]
pub(crate) struct Member {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List members
    List,
    /// Add a member, which must then be started with --join or the flags that this prints
    Add {
        /// Name of the new member, as in its --name
        name: String,
        /// Peer URLs of the member, separated by commas
        #[arg(long, required = true, value_delimiter = ',', value_name = "URL")]
        peer_urls: Vec<String>,
        /// Add the member without a vote; `member promote` gives it one
        #[arg(long)]
        learner: bool,
        /// Region in which the member must run; elsewhere it gets no data
        #[arg(long, default_value = "")]
        region: String,
        /// Zone in which the member must run
        #[arg(long, default_value = "")]
        zone: String,
    },
    /// Remove a member and retire its host, which is then refused until `member add`
    Remove {
        /// Id or name of the member
        member: String,
    },
    /// Give a vote to a learner that has caught up
    Promote {
        /// Id or name of the member
        member: String,
    },
    /// Change the peer URLs of a member
    Update {
        /// Id or name of the member
        member: String,
        /// Peer URLs of the member, separated by commas
        #[arg(long, required = true, value_delimiter = ',', value_name = "URL")]
        peer_urls: Vec<String>,
    },
    /// Transfer leadership to a member
    MoveLeader {
        /// Id or name of the member
        member: String,
    },
}

/// Parses the id of a member or a cluster.
pub(crate) fn parse_id(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16)
        .map_err(|_| format!("{text:?} is not an id; ids are hexadecimal"))
}

impl Member {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::List => list(out, &client.members().await?)?,
            Verb::Add { name, peer_urls, learner, region, zone } => {
                let urls = peer_urls.clone();
                let after = if region.is_empty() && zone.is_empty() {
                    client.member_add_named(name, urls, *learner).await
                } else {
                    client.member_add_named_in(name, region, zone, urls, *learner).await
                };
                let after = match after {
                    Ok(after) => after,
                    Err(error) => return Err(explain_refusal(client, error).await),
                };
                // Callers who may not see the slots start the member with the flags that they know.
                let slots = client.encryption_status().await.map(|status| status.slots);
                let slots = slots.unwrap_or_default();
                added(out, name, peer_urls, region, zone, &slots, &after)?;
            }
            Verb::Remove { member } => {
                let id = find_for_removal(client, member).await?;
                let after = client.member_remove(id).await?;
                changed(out, &after, id, "removed from")?;
            }
            Verb::Promote { member } => {
                let id = find(&client.members().await?, member)?;
                let after = client.member_promote(id).await?;
                changed(out, &after, id, "promoted in")?;
            }
            Verb::Update { member, peer_urls } => {
                let id = find(&client.members().await?, member)?;
                let after = client.member_update(id, peer_urls.clone()).await?;
                changed(out, &after, id, "updated in")?;
            }
            Verb::MoveLeader { member } => {
                let id = find(&client.members().await?, member)?;
                move_leader(client, id).await?;
                let id = member_id(id);
                out.done(&json!({"leader": id}), format!("leadership moved to {id}"))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Names the members that must start before another one can be added, if that is the reason for an error.
async fn explain_refusal(client: &Client, error: Error) -> Failure {
    if !matches!(error.code(), Some("UNHEALTHY_CLUSTER" | "NOT_ENOUGH_STARTED_MEMBERS")) {
        return error.into();
    }
    let members = client.members().await.map(|list| list.members).unwrap_or_default();
    let unstarted: Vec<String> = members
        .into_iter()
        .filter(|member| member.client_urls.is_empty() && !member.is_learner)
        .map(|member| if member.name.is_empty() { member_id(member.id) } else { member.name })
        .collect();
    if unstarted.is_empty() {
        return error.into();
    }
    let names = unstarted.join(", ");
    Failure::from(error).hint(format!(
        "{names} must start first; `meridian member remove` removes a member that will not"
    ))
}

/// Only the leader can transfer leadership. If it is not among the endpoints, the other members are asked, too.
async fn move_leader(client: &Client, id: u64) -> Result<(), Failure> {
    match client.move_leader(id).await {
        Err(error) if *error.kind() == Kind::Unavailable && error.endpoint().is_none() => {
            let all = client_for_members(client).await?;
            Ok(all.move_leader(id).await?)
        }
        moved => Ok(moved?),
    }
}

/// Finds the id of a member by its id or its name. If a name looks like the id of another member, the id counts. The
/// cluster itself rejects unknown ids.
fn find(membership: &Membership, member: &str) -> Result<u64, Failure> {
    let id = parse_id(member).ok();
    let members = &membership.members;
    if let Some(known) = members.iter().find(|known| Some(known.id) == id) {
        return Ok(known.id);
    }
    let mut named = members.iter().filter(|known| known.name == member);
    match (named.next(), named.next()) {
        (Some(found), None) => Ok(found.id),
        (Some(_), Some(_)) => {
            Err(Failure::usage(format!("several members have the name {member:?}"))
                .hint("use the id of the member: meridian member list"))
        }
        (None, _) => id.ok_or_else(|| {
            Failure::not_found(format!("no member has the name {member:?}"))
                .hint("list the members: meridian member list")
        }),
    }
}

/// As [`find`], and also the last member of a host that has not returned after a recovery.
async fn find_for_removal(client: &Client, name: &str) -> Result<u64, Failure> {
    let membership = client.members().await?;
    let is_meant = |member: &Record| member.name == name || Ok(member.id) == parse_id(name);
    if !membership.members.iter().any(is_meant)
        && let Some(status) = host_records::status(client, membership.cluster_id).await
        && let Some(host) = status.hosts.iter().find(|host| host.name == name && !host.retired)
    {
        return parse_id(&host.member_id_hex).map_err(Failure::general);
    }
    find(&membership, name)
}

fn status_of(member: &Record) -> &'static str {
    if member.client_urls.is_empty() { "unstarted" } else { "started" }
}

fn to_json(member: &Record) -> Value {
    json!({
        "id": member_id(member.id),
        "name": member.name,
        "status": status_of(member),
        "peer_urls": member.peer_urls,
        "client_urls": member.client_urls,
        "learner": member.is_learner,
    })
}

fn list(out: &mut Out, membership: &Membership) -> Result<(), Failure> {
    let cells = |m: &Record| {
        vec![
            member_id(m.id),
            status_of(m).to_owned(),
            m.name.clone(),
            m.peer_urls.join(","),
            m.client_urls.join(","),
            m.is_learner.to_string(),
        ]
    };
    let members: Vec<_> = membership.members.iter().map(to_json).collect();
    let cluster = member_id(membership.cluster_id);
    let json = json!({"cluster_id": cluster, "members": members});
    let lines = membership.members.iter().map(|member| cells(member).join(", "));
    let rows = membership.members.iter().map(cells).collect();
    let header = ["ID", "STATUS", "NAME", "PEER URLS", "CLIENT URLS", "LEARNER"];
    out.list(&json, lines, &header, rows)
}

/// Prints the result of an addition, with the flags for starting the new member.
fn added(
    out: &mut Out,
    name: &str,
    peer_urls: &[String],
    region: &str,
    zone: &str,
    slots: &[KeySlot],
    after: &Membership,
) -> Result<(), Failure> {
    let id = after.added.as_ref().map_or(0, |member| member.id);
    let named = after.members.iter().flat_map(|member| {
        let name = if member.id == id { name } else { &member.name };
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });
    let cluster = named.collect::<Vec<_>>().join(",");
    let members: Vec<_> = after.members.iter().map(to_json).collect();
    let json = json!({
        "cluster_id": member_id(after.cluster_id),
        "added": member_id(id),
        "members": members,
        "initial_cluster": cluster,
    });
    out.show(&json, |out| {
        let cluster_id = member_id(after.cluster_id);
        out.line(format!("Member {} added to cluster {cluster_id}", member_id(id)))?;
        let location = [("region", region), ("zone", zone)];
        let location = location.into_iter().filter(|(_, name)| !name.is_empty());
        let location: Vec<String> =
            location.map(|(flag, name)| format!(" --{flag} {}", shell::quote(name))).collect();
        let location = location.concat();
        out.line("\nRun its install.sh of `meridian init`. Without one, start it with these flags, and those that all members have:\n")?;
        let (keys, next_step) = keys_for(slots);
        out.line(format!(
            "meridian server --name {}{location} --data-dir EMPTY-DIRECTORY --initial-cluster-state existing \\\n  \
             --initial-advertise-peer-urls {urls} \\\n  --listen-peer-urls {urls} \\\n  --listen-client-urls {} \\\n  \
             --initial-cluster {}{keys}",
            shell::quote(name),
            shell::quote(&client_url(peer_urls, &after.members)),
            shell::quote(&cluster),
            urls = shell::quote(&peer_urls.join(",")),
        ))?;
        if !next_step.is_empty() {
            out.line(format!("\n{next_step}"))?;
        }
        Ok(())
    })
}

/// The flag that gives a new member the keys of the cluster, and what to do for it. Both are empty without encryption.
fn keys_for(slots: &[KeySlot]) -> (&'static str, &'static str) {
    let has = |method: &str| slots.iter().any(|slot| slot.method == method);
    if has("file") {
        (
            " \\\n  --encryption-key-file KEY-FILE",
            "KEY-FILE is a copy of the key file of another member: without it, the new one cannot read secrets.",
        )
    } else if has("k8s-kms-v2") {
        (
            " \\\n  --encryption-kms-socket SOCKET",
            "SOCKET is that of the key service: without it, the new member cannot read secrets.",
        )
    } else if slots.is_empty() {
        ("", "")
    } else {
        (
            " \\\n  --encryption",
            "Then open its keys, so that it can read secrets: meridian keys unseal",
        )
    }
}

/// The probable client URL of a new member: on its host, with the port of the others.
fn client_url(peer_urls: &[String], members: &[Record]) -> String {
    let parse = |url: &String| url.parse::<http::Uri>().ok();
    let known = members.iter().flat_map(|member| &member.client_urls).find_map(parse);
    let (scheme, port) =
        known.as_ref().map_or((None, None), |url| (url.scheme_str(), url.port_u16()));
    let (scheme, port) = (scheme.unwrap_or("http"), port.unwrap_or(2379));
    let peer = peer_urls.iter().find_map(parse);
    let host = peer.as_ref().and_then(http::Uri::host).unwrap_or("HOST");
    let url = format!("{scheme}://{host}:{port}");
    // Members on one host have different ports.
    let is_used = members.iter().any(|member| member.client_urls.contains(&url));
    if is_used { format!("{scheme}://{host}:PORT") } else { url }
}

fn changed(out: &mut Out, after: &Membership, id: u64, what: &str) -> Result<(), Failure> {
    let (id, cluster) = (member_id(id), member_id(after.cluster_id));
    let members: Vec<_> = after.members.iter().map(to_json).collect();
    let json = json!({"cluster_id": cluster, "member": id, "members": members});
    out.done(&json, format!("Member {id} {what} cluster {cluster}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    fn membership() -> Membership {
        let member = |id: u64, name: &str| Record {
            id,
            name: name.into(),
            peer_urls: vec![format!("http://h{id}:2380")],
            client_urls: if name.is_empty() { vec![] } else { vec![format!("http://h{id}:2379")] },
            is_learner: name.is_empty(),
        };
        let members = vec![member(0xa, "a"), member(0xb, "")];
        Membership { cluster_id: 0xc1, added: members.last().cloned(), members }
    }

    #[test]
    fn members_are_listed_in_three_forms() {
        let simple = printed(OutputFormat::Simple, |out| list(out, &membership()));
        assert_eq!(
            simple,
            "a, started, a, http://ha:2380, http://ha:2379, false\n\
             b, unstarted, , http://hb:2380, , true\n"
                .replace("ha:", "h10:")
                .replace("hb:", "h11:")
        );
        let json = printed(OutputFormat::Json, |out| list(out, &membership()));
        let value: Value = serde_json::from_str(&json).expect("json");
        assert_eq!(value["cluster_id"], "c1");
        assert_eq!(value["members"][1]["status"], "unstarted");
        let table = printed(OutputFormat::Table, |out| list(out, &membership()));
        assert!(table.contains("PEER URLS") && table.contains("unstarted"), "{table}");
    }

    #[test]
    fn a_member_is_found_by_its_id_or_name() {
        let mut membership = membership();
        membership.members[1].name = "east".into();
        let found =
            |membership: &Membership, member| find(membership, member).map_err(|e| e.code());
        assert_eq!(found(&membership, "east"), Ok(0xb));
        assert_eq!(found(&membership, "0xb"), Ok(0xb));
        assert_eq!(found(&membership, "west"), Err(3));
        assert_eq!(found(&membership, "c"), Ok(0xc));
        // The first member has the name `a` as well.
        membership.members[1].name = "a".into();
        assert_eq!(found(&membership, "a"), Ok(0xa));
        membership.members[0].id = 0xd;
        assert_eq!(found(&membership, "a"), Err(2));
    }

    #[test]
    fn adding_a_member_prints_how_to_start_it() {
        let urls = ["http://h11:2380".to_owned()];
        let text = |region, slots: &[KeySlot]| {
            printed(OutputFormat::Simple, |out| {
                added(out, "b", &urls, region, "", slots, &membership())
            })
        };
        let placed = text("eu", &[]);
        assert!(placed.contains("--name b --region eu --data-dir"), "{placed}");
        let plain = "Member b added to cluster c1\n\n\
             Run its install.sh of `meridian init`. Without one, start it with these flags, and those that all members have:\n\n\
             meridian server --name b --data-dir EMPTY-DIRECTORY --initial-cluster-state existing \\\n  \
             --initial-advertise-peer-urls http://h11:2380 \\\n  \
             --listen-peer-urls http://h11:2380 \\\n  \
             --listen-client-urls http://h11:2379 \\\n  \
             --initial-cluster a=http://h10:2380,b=http://h11:2380";
        assert_eq!(text("", &[]), format!("{plain}\n"));
        // A member without the keys of the others cannot read secrets.
        let slot = |method: &str| KeySlot {
            id: 1,
            method: method.into(),
            key_id: String::new(),
            shares: None,
            members: vec![],
        };
        let encrypted = text("", &[slot("passphrase"), slot("file")]);
        let expected =
            format!("{plain} \\\n  --encryption-key-file KEY-FILE\n\nKEY-FILE is a copy");
        assert!(encrypted.starts_with(&expected), "{encrypted}");
        let service = text("", &[slot("k8s-kms-v2"), slot("shamir")]);
        assert!(service.contains("--encryption-kms-socket"), "{service}");
    }

    #[test]
    fn members_on_one_host_have_different_client_urls() {
        let url = |peer: &str| client_url(&[peer.to_owned()], &membership().members);
        assert_eq!(url("http://[::1]:2380"), "http://[::1]:2379");
        assert_eq!(url("http://h10:12380"), "http://h10:PORT");
    }
}
