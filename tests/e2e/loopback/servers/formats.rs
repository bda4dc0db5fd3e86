//! A registry in each released data format opens whole on three servers. `tests/compat/trial` upgrades real programs, with their logs
//! and blocks.

use std::fs;
use std::path::Path;
use std::process::Command;

use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::harness::registry::rows;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};
use tokio::runtime::Runtime;

use super::Servers;
use crate::common::election::ElectionTimeout;

const BACKUP: &str = include_str!("../../../compat/backup.sql");
const TABLES: [&str; 8] = [
    "audit",
    "cluster_secrets",
    "clusters",
    "join_tokens",
    "nodes",
    "relay_secrets",
    "relay_users",
    "revocations",
];

/// Makes a data directory of this format from the first release's backup.
async fn write_data(data: &Path, format: i64) -> Result<(), Box<dyn std::error::Error>> {
    fs::create_dir_all(data.join("tls"))?;
    let options = SqliteConnectOptions::new().filename(data.join("meetpoint.db")).create_if_missing(true);
    let mut database = options.connect().await?;
    sqlx::raw_sql(BACKUP).execute(&mut database).await?;
    let files: Vec<(String, Vec<u8>)> =
        sqlx::query_as("SELECT name, content FROM backup_files").fetch_all(&mut database).await?;
    for (name, content) in files {
        fs::write(data.join(name), content)?;
    }
    sqlx::raw_sql("DROP TABLE backup; DROP TABLE backup_files").execute(&mut database).await?;
    // The servers would probe these addresses, which are not the test's.
    sqlx::raw_sql("DELETE FROM seeds").execute(&mut database).await?;
    sqlx::migrate!("../migrations").run_to(format, &mut database).await?;
    database.close().await?;
    succeeds(Command::new("chmod").args(["-R", "go="]).arg(data));
    Ok(())
}

#[test]
fn released_formats_open_whole_on_three_servers() {
    let runtime = Runtime::new().expect("a runtime");
    for format in [6, 10, 16] {
        let mut servers = Servers::new(ElectionTimeout::Long, &[]);
        runtime.block_on(write_data(&servers.data(0), format)).expect("a data directory");
        let before = runtime.block_on(rows(&servers.data(0))).expect("a registry");
        servers.start(0, &[]);
        servers.join(1);
        servers.join(2);
        let after = poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let [a, b, c] = [0, 1, 2].map(|number| runtime.block_on(rows(&servers.data(number))).ok());
            let are_same = a == b && b == c;
            a.filter(|_| are_same).ok_or_else(|| format!("format {format}: the registries differ"))
        });
        for table in TABLES {
            for row in &before[table] {
                // The first two columns identify a row. Migrations and the server change later ones.
                let is_kept =
                    after[table].iter().any(|kept| kept.split(',').take(2).eq(row.split(',').take(2)));
                assert!(is_kept, "format {format}: {table} lacks {row}");
            }
        }
        servers.store("first");
        servers.until_all_have(&["first"]);
    }
}
