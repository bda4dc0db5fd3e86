//! Further servers on loopback that share the registry of a first one.

use std::path::Path;
use std::time::{Duration, Instant};

use meetpoint_test_support::binary::Server;

use crate::HarnessError;

/// Timeout for all servers to find together.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Writes the file with the secret of all servers into a folder, and returns its path.
pub(crate) fn secret(folder: &Path) -> Result<String, HarnessError> {
    let file = folder.join("servers-secret");
    std::fs::write(&file, "a phrase that all servers share").map_err(HarnessError::io("the secret"))?;
    Ok(file.display().to_string())
}

/// The flags that make a server one of several.
pub(crate) const fn flags(secret: &str) -> [&str; 4] {
    ["--raft-addr", "127.0.0.1:0", "--secret-file", secret]
}

/// Starts the other servers by `serve`, which gets a data directory and flags, and waits until they have all that the first one has.
pub(crate) fn start(
    first: &mut Server,
    count: usize,
    serve: impl Fn(&Path, &[&str]) -> Result<Server, HarnessError>,
) -> Result<Vec<Server>, HarnessError> {
    if count == 0 {
        return Ok(Vec::new());
    }
    let addr = |line: &str| Some(line.strip_prefix("listening raft ")?.to_owned());
    let addr = first.process.expect_line("its address for servers", START_TIMEOUT, addr)?;
    let secret = secret(&first.data)?;
    let more = [&flags(&secret)[..], &["--join", &addr]].concat();
    let join = |number: usize| serve(&first.data.join(format!("follower{number}")), &more);
    let followers = (0..count).map(join).collect::<Result<Vec<_>, _>>()?;
    let until = Instant::now() + START_TIMEOUT;
    loop {
        // The server has created its tokens once it leads.
        let leads = first.data.join("admin-token").exists();
        let (_, list) = if leads { first.operate_here("GET", "/v1/servers", "") } else { Default::default() };
        let is_follower = |server: &&serde_json::Value| server["role"] == "follower" && server["behind"] == 0;
        let ready = list["items"].as_array().map_or(0, |servers| servers.iter().filter(is_follower).count());
        if ready == count {
            return Ok(followers);
        }
        if Instant::now() > until {
            return Err(HarnessError::Unexpected(format!("the servers are {list}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
