//! Tests of the whole command line: parsing, completion scripts and help texts.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

use std::cell::RefCell;
use std::io::Write;
use std::rc::Rc;
use std::time::Duration;

use clap::Command;

use super::failure::Failure;
use super::out::{Out, OutputFormat};

/// The output of a command in a format.
pub(super) fn printed(
    form: OutputFormat,
    show: impl FnOnce(&mut Out) -> Result<(), Failure>,
) -> String {
    printed_with(form, false, show)
}

/// What a command prints in a terminal with this number of columns.
pub(super) fn printed_in_terminal(
    columns: u16,
    show: impl FnOnce(&mut Out) -> Result<(), Failure>,
) -> String {
    printed(OutputFormat::Table, |out| {
        out.imitate_terminal(columns);
        show(out)
    })
}

fn printed_with(
    form: OutputFormat,
    hex: bool,
    show: impl FnOnce(&mut Out) -> Result<(), Failure>,
) -> String {
    #[derive(Clone, Default)]
    struct Paper(Rc<RefCell<Vec<u8>>>);
    impl Write for Paper {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.borrow_mut().write(bytes)
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let paper = Paper::default();
    show(&mut Out::with_writer(Box::new(paper.clone()), Some(form), hex)).unwrap();
    let bytes = paper.0.borrow().clone();
    String::from_utf8(bytes).unwrap()
}

pub(super) fn command() -> Command {
    super::augment(Command::new("meridian").subcommand_required(true))
}

/// Every command, at least once.
const VALID_COMMANDS: &str = "\
kv put a b
kv put a
kv put a b --lease 7b --prev-kv --tenant t
kv put a --ignore-value
kv get a
kv get a b --limit 3 --rev 7 --sort-by modified --descending
kv get a --prefix --keys-only -o json
kv get a --from-key --count-only --serializable
kv get a --print-value-only --hex
kv del a
kv delete a --prefix --prev-kv
kv compact 5 --physical
watch a
watch a --prefix --rev 3 --prev-kv --no-put --no-delete --progress-notify --count 2
txn
txn -c 'x' -s 'put' -s 'get' -f 'del'
txn --file t.txn
txn -i
lease grant 60
lease grant 60 --id 7b
lease revoke 7b
lease keep-alive 7b --once
lease keepalive 7b
lease timetolive 7b --keys
lease list
lock l
lock l --ttl 5 --no-wait -- sh -c 'echo $MERIDIAN_LOCK_TOKEN'
elect e me
elect e --listen
tenant create t --bytes 64MiB --keys 5 --watchers 2 --requests-per-second 100 --keep-for 24h
tenant list
tenant show t
tenant quota t --keep-revisions 1000
tenant protect t --off
tenant delete t --yes
tenant restore t t-restored --from /backups --identity key --at 2h --admin cn:ann
tenant diff t t-restored
tenant swap t t-restored
tenant swap t t-restored --configuration --key-prefix orders/ --from-key orders/7
member list
member add n --peer-urls http://a:2380,http://b:2380 --learner
member add n --peer-urls http://a:2380 --region eu-west --zone a
member remove 8e9e
member remove node1
member promote 8e9e
member update 8e9e --peer-urls http://a:2380
member move-leader 8e9e
secret put shop/db --env prod --file -
secret put shop/db --expect 3
change create sale --set shop/a@environment/prod#/b=1 --secret shop/db=file --secret shop/db@prod=-
plan -f conf --secret shop/db=file
apply -f conf --secret shop/db=file
secret get shop/db -e prod --label previous
secret get shop/db --version 2 -o json
secret show shop/db
secret versions shop/db
secret rotate shop/db --length 64
secret rollback shop/db 2
secret delete shop/db
secret list shop
secret tokenize shop/card --mode format
secret detokenize shop/card
secret detection
secret detection reject --env prod
secret key show
secret key rotate
secret key lock a.key b.key
secret key unlock a.key
secret key destroy default
placement show -o json
placement set policy.toml
placement plan -
placement pause
placement resume
placement history
status --cluster
halt
halt --tenant shop --reason outage
halt --status -o json
resume --reason fixed
freeze now --env prod --for 2h --reason outage
access grant remove shop 2
access grant remove shop#2
incident open 'Slow' --severity 1 --env prod --started 2026-12-21T14:00:00Z --policy ops/response --freeze
incident list --all
incident show 1
incident note 1 text
incident update 1 --status mitigated --role scribe=ann --action limit@eve --finish 1
incident timeline 1 --revision 7
incident report 1 --format html --file r.html
runbook list ops/recovery --env prod
runbook start ops/recovery lost-region --env prod --incident 1
runbook runs --all
runbook show 1
runbook approve 1 promote
runbook done 1 promote --note fine
runbook failed 1 promote
runbook stop 1 --reason wrong
chaos start ops/chaos slow-ledger --env staging
alarm list
alarm disarm
defrag --cluster
hashkv --rev 3
snapshot save f.snapshot
recover plan --data-dir a --data-dir b --backup f.snapshot
recover apply --backup f.snapshot --new-data-dir d --name a --epoch 4
recover plan --data-dir a --from /backups --identity key
recover apply --from s3://b/p?region=r --identity key --credentials c --new-data-dir d --name a --leave-archive-open
recover activate
recover activate --replaces 7f3a2c0d5e6b1948
drill --recovery-file f --report r
drill --recovery-file f --from /copy --archive 7f3a/0 --report r
tenant restore t u --recovery-file f --at 2h
snapshot restore --recovery-file f --at 2h --data-dir d
drill --from /backups --identity key --report r
drill --from /backups --identity key --report r --encryption-key-file k
backup keygen f
drill --from /backups --identity key --archive 7f3a/0 --at 2h --rto 10m --rpo 5s --report r --sign-with k --scratch d
auth enable
auth enable --no-password --password-file f
auth disable --user root --password-file f
auth status --user root:secret -o json
auth bootstrap-token --data-dir d
--user root --password p kv get k
flag segment add * staff ann
rollout start sale
rollout start sale --plan blue-green --bake 5m --deadline 1m --requests 1000
rollout start sale --step instance=web-1:5m --step 10%,region=eu::resume --step 100%:1h:approval
rollout list --all -o json
rollout show sale
rollout show sale --watch --timeout 1h
rollout pause sale
rollout resume sale
rollout approve sale
rollout approve sale --step 2
rollout abort sale
rollout finish sale
instances list
instances list shop/limits --env prod --state drift --limit 5 -o json
instances show web-1 --application shop
drift
drift shop/limits --env prod --exit-code
drift -f conf --owner ci --exit-code
drift --env staging --against prod shop
completion bash
completion zsh
completion fish
kv --endpoints http://a:1,http://b:2 get k --timeout 500ms
kv get k --cacert ca --cert c --key k
--endpoints http://a:1 --tenant t -o json kv get k
snapshot status f.snapshot
snapshot restore f.snapshot --data-dir d --name a --initial-cluster a=http://a:2380 --initial-cluster-token t
snapshot restore --from /backups --identity key --data-dir d
snapshot restore --from /backups --identity key --data-dir d --at 2026-01-31T14:00:00Z --muted
snapshot restore --from /backups --identity key --data-dir d --index 7 --bump-revision 9 --mark-compacted
snapshot restore --from /backups --identity key --data-dir d --revision shop@12 --signed-by k+1+a --signed-by l+2+b";

/// Command lines that must be rejected before anything is sent.
const INVALID_COMMANDS: &str = "\
kv
kv put
kv get
kv get a b --prefix
kv get a --print-value-only --keys-only
kv put a b --ignore-value
kv compact x
kv get a --timeout soon
kv get a -o xml
lease grant 0
lease revoke xyz
elect e
elect e v --listen
lock l --ttl 0
member add n
placement set
resume
incident open Slow
incident open Slow --severity 6
incident update 1
chaos start ops/chaos
secret put shop/db value
secret rotate shop/db --length 3
tenant create
tenant create t --bytes lots
tenant restore t --from /backups --identity key
tenant restore t u
tenant diff t
txn --file f -c x
snapshot restore f
snapshot restore --data-dir d
snapshot restore f --from /backups --identity key --data-dir d
snapshot restore f --at 2h --data-dir d
snapshot restore --from /backups --data-dir d
snapshot restore --from /backups --identity key --data-dir d --at 2h --index 7
snapshot restore --from /backups --identity key --data-dir d --revision 12
drill --report r
drill --from /backups --report r
snapshot restore f --recovery-file f --data-dir d
drill --from /backups --identity key
drill --from /backups --identity key --report r --rto soon
recover plan
recover plan --data-dir a --identity key
recover apply --data-dir a
recover activate --replaces m1
instances
instances show
drift --against prod
drift -f conf --env prod
drift -f conf shop
completion ksh
nonsense";

fn parse(line: &str) -> Result<(), clap::Error> {
    let words = std::iter::once("meridian").chain(line.split(' '));
    let matches = command().try_get_matches_from(words)?;
    use clap::FromArgMatches as _;
    super::Commands::from_arg_matches(&matches).map(drop)
}

#[test]
fn the_command_line_is_consistent() {
    command().debug_assert();
}

/// clap knows options by their ids. If a command has an option with the id of a global one, both get the same value and
/// requirements, unless the command always has a value of its own.
#[test]
fn no_command_inherits_the_value_of_a_global_option_with_the_same_id() {
    fn check(command: &Command, path: &str, inherited: &[String], found: &mut Vec<String>) {
        let path = format!("{path} {}", command.get_name());
        let mut global = inherited.to_vec();
        for argument in command.get_arguments() {
            let id = argument.get_id().to_string();
            let has_value = argument.is_required_set() || !argument.get_default_values().is_empty();
            if argument.is_global_set() {
                global.push(id);
            } else if inherited.contains(&id) && !has_value {
                found.push(format!("{path}: {id}"));
            }
        }
        for subcommand in command.get_subcommands() {
            check(subcommand, &path, &global, found);
        }
    }
    let mut found = vec![];
    check(&command(), "", &[], &mut found);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn every_documented_command_is_parsed() {
    for line in VALID_COMMANDS.lines() {
        if let Err(error) = parse(line) {
            panic!("{line}: {error}");
        }
    }
}

#[test]
fn invalid_command_lines_have_exit_code_2() {
    for line in INVALID_COMMANDS.lines() {
        let error = parse(line).expect_err(line);
        assert_eq!(error.exit_code(), 2, "{line}");
    }
}

#[test]
fn flags_after_the_command_override_those_before_it() {
    use clap::FromArgMatches as _;
    let endpoints = |line: &str| {
        let matches = command().try_get_matches_from(line.split(' ')).unwrap();
        let mut command = super::Commands::from_arg_matches(&matches).unwrap();
        let global = command.global_options().unwrap();
        global.apply_leading_options(&matches);
        (global.endpoints.clone(), global.output_format())
    };
    let (before, form) = endpoints("meridian --endpoints http://b:1 -o json kv get k");
    assert_eq!((before, form), (vec!["http://b:1".to_owned()], Some(OutputFormat::Json)));
    let (after, form) = endpoints("meridian -o table kv get k --endpoints http://a:1 -o json");
    assert_eq!((after, form), (vec!["http://a:1".to_owned()], Some(OutputFormat::Json)));
}

#[test]
fn watching_a_rollout_has_no_limit_by_default() {
    let timeout = |line: &str| {
        let matches = command().try_get_matches_from(line.split(' ')).unwrap();
        let (_, matches) = matches.subcommand().unwrap();
        let (_, matches) = matches.subcommand().unwrap();
        *matches.get_one::<Duration>("timeout").unwrap()
    };
    let watch = "meridian rollout show sale --watch";
    assert_eq!(timeout(watch), Duration::ZERO);
    let limited = timeout(&format!("{watch} --timeout 1h"));
    assert_eq!(limited, Duration::from_secs(3600));
}

#[test]
fn help_of_every_command_documents_exit_codes_and_the_way_to_the_cluster() {
    for subcommand in command().get_subcommands_mut() {
        if subcommand.get_name() == "completion" {
            continue;
        }
        let help = subcommand.render_long_help().to_string();
        assert!(help.contains("Exit codes:"), "{help}");
        assert!(help.contains("MERIDIAN_ENDPOINTS"), "{help}");
    }
}

#[test]
fn completion_scripts_contain_the_commands() {
    for shell in [clap_complete::Shell::Bash, clap_complete::Shell::Zsh, clap_complete::Shell::Fish]
    {
        let mut script = vec![];
        clap_complete::generate(shell, &mut command(), "meridian", &mut script);
        let script = String::from_utf8(script).unwrap();
        for name in ["kv", "tenant", "snapshot", "move-leader"] {
            assert!(script.contains(name), "{shell}: {name}");
        }
    }
}

#[test]
fn keys_and_values_that_are_not_text_can_be_read_by_people_and_programs() {
    let kv = meridian_client::KeyValue {
        key: "k\n".into(),
        create_revision: 2,
        mod_revision: 3,
        version: 2,
        value: b"\xff\x00".as_slice().into(),
        lease: 0x7b,
    };
    let json = |hex| {
        printed_with(OutputFormat::Json, hex, |out| {
            let value = out.kv_json(&kv);
            Ok(out.json(&value)?)
        })
    };
    assert_eq!(
        json(false),
        "{\"create_revision\":2,\"key\":\"k\\n\",\"lease\":\"000000000000007b\",\
         \"mod_revision\":3,\"value_base64\":\"/wA=\",\"version\":2}\n"
    );
    assert!(json(true).contains(r#""value":"\\xff\\x00""#));
    let table = printed(OutputFormat::Table, |out| Ok(out.kv_table(std::slice::from_ref(&kv))?));
    assert_eq!(
        table,
        "\
┌─────┬──────────┬─────────┬──────────┬─────────┬──────────────────┐
│ KEY ┆ VALUE    ┆ CREATED ┆ MODIFIED ┆ VERSION ┆ LEASE            │
╞═════╪══════════╪═════════╪══════════╪═════════╪══════════════════╡
│ k\\n ┆ \\xff\\x00 ┆ 2       ┆ 3        ┆ 2       ┆ 000000000000007b │
└─────┴──────────┴─────────┴──────────┴─────────┴──────────────────┘
"
    );
}

/// clap passes the value of such an argument to the global option, which would then select another tenant or credential.
#[test]
fn no_argument_has_the_id_of_a_global_option() {
    fn check(command: &Command, inherited: &[String], found: &mut Vec<String>) {
        let mut globals = inherited.to_vec();
        for argument in command.get_arguments() {
            let id = argument.get_id().to_string();
            if argument.is_global_set() {
                globals.push(id);
            } else if inherited.contains(&id) {
                found.push(format!("{} {id}", command.get_name()));
            }
        }
        command.get_subcommands().for_each(|below| check(below, &globals, found));
    }
    let mut found = vec![];
    check(&crate::augment(Command::new("meridian")), &[], &mut found);
    // Released commands rely on these: a command that waits gives its requests the same time, and `secret key destroy NAME` acts on
    // the tenant that it names.
    assert_eq!(found, ["show timeout", "verify timeout", "now timeout", "destroy tenant"]);
}
