//! Restores tenants whose configuration does not fit into one change.

use std::path::Path;

use serde_json::{Value, json};

use crate::healing::archive::FolderArchive;
use crate::healing::processes::Processes;

/// Writes a directory with about 50 KB for each application, and a protected environment.
fn write_directory(root: &Path, applications: usize) {
    let write = |name: &str, content: Value| {
        let file = root.join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, content.to_string()).unwrap();
    };
    let names = || (0..applications).map(|number| format!("app{number}"));

    write("environments.yaml", json!({"prod": {"approvals": 1}, "eu": {"parent": "prod"}}));
    write("applications.yaml", names().map(|name| (name, json!({}))).collect());
    for name in names() {
        let texts = json!({"owner": name, "texts": vec!["some words ".repeat(90); 50]});
        write(&format!("documents/{name}/texts/defaults.json"), texts);
        let limits = json!({"owner": "${ref:texts#/owner}"});
        write(&format!("documents/{name}/limits/environment/prod.json"), limits);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_with_more_configuration_than_one_change_is_restored() {
    let mut cluster = Processes::start(1);
    let try_run = |cluster: &Processes, line: &str| {
        cluster.try_meridian(0, &line.split(' ').collect::<Vec<_>>())
    };
    let run = |cluster: &Processes, line: &str| try_run(cluster, line).expect(line);

    // The member refuses the first as one change. The second is not even tried.
    let tenants = [("large", 34), ("larger", 50)];
    for (tenant, applications) in tenants {
        let directory = cluster.dir.path().join(tenant);
        write_directory(&directory, applications);
        run(&cluster, &format!("tenant create {tenant}"));
        run(&cluster, &format!("--tenant {tenant} apply -f {}", directory.display()));
    }
    cluster.kill(0);
    let archive = FolderArchive::create(&cluster, 0, &[3], None).await;
    cluster.start_member(0);

    let (scratch, from) = (cluster.dir.path().join("scratch"), archive.options().join(" "));
    for (tenant, applications) in tenants {
        let options = format!("--scratch {} {from}", scratch.display());
        run(&cluster, &format!("tenant restore {tenant} {tenant}-copy {options}"));
        let differences = run(&cluster, &format!("tenant diff {tenant} {tenant}-copy"));
        assert!(differences.contains("no differences"), "{differences}");

        let (copy, last) = (format!("--tenant {tenant}-copy"), format!("app{}", applications - 1));
        let history = run(&cluster, &format!("{copy} -o json config history"));
        assert!(history.matches("restore-").count() > 1, "{history}");
        let limits = run(&cluster, &format!("{copy} config get {last}/limits --env eu"));
        assert!(limits.contains(&format!("owner: {last}")), "{limits}");
        let alone = try_run(&cluster, &format!("{copy} config set {last}/limits /max 1 --env eu"));
        assert!(alone.unwrap_err().contains("protected environment"));
    }
}
