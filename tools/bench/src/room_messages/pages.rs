//! Members that are pages, each in its own browser. They run `page.mjs`.

use std::process::Command;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use meetpoint_test_support::browser::{Browser, Page, package, source_file};
use meetpoint_test_support::harness::meter::Meter;
use serde_json::json;

use super::rig::Rig;
use super::tally::Tally;
use super::{IDLE_TIMEOUT, Load, Outcome};
use crate::pages::rig::SETTLE_TIME;
use crate::run_command;

const SCRIPT: &str = "tools/bench/src/room_messages/page.mjs";

pub(super) fn measure(rig: &Rig, load: Load) -> Outcome<Tally> {
    let pages = enter(rig)?;
    let start = UNIX_EPOCH.elapsed()? + SETTLE_TIME;
    let spacing = load.interval() / pages.len() as u32;
    let millis = |duration: Duration| 1e3 * duration.as_secs_f64();

    for (page, position) in pages.iter().zip(1_u32..) {
        let schedule = json!({
            "startMs": millis(start + spacing * position),
            "intervalMs": millis(load.interval()),
            "idleMs": millis(IDLE_TIMEOUT),
            "count": load.count(),
            "size": load.size,
        });
        page.eval(&format!("schedule({schedule})"));
    }

    let meters = meters(rig)?;
    thread::sleep(start.saturating_sub(UNIX_EPOCH.elapsed()?));
    let before: Vec<_> = meters.iter().map(|meter| meter.cpu().unwrap_or_default()).collect();
    for page in &pages {
        page.eval("finish()");
    }

    // A browser's idle helper processes can exit at any time.
    let cpu =
        meters.iter().zip(before).filter_map(|(meter, before)| meter.cpu().ok()?.checked_sub(before)).sum();
    let arrivals = pages.iter().map(|page| serde_json::from_value(page.eval("arrivals")));
    Ok(Tally::new(&arrivals.collect::<Result<Vec<_>, _>>()?, load.count(), cpu))
}

/// Opens a page at each site, and waits until all pairs are connected directly.
fn enter(rig: &Rig) -> Outcome<Vec<Page>> {
    if let Some(missing) = Browser::Chromium.missing() {
        return Err(missing.into());
    }
    if !package().exists() {
        return Err(format!("{} does not exist: run sdk/js/build", package().display()).into());
    }

    let mut pages = Vec::new();
    for (index, site) in rig.sites.iter().enumerate() {
        let page =
            Page::open(Browser::Chromium, Some(&site.host), &source_file(SCRIPT), &["--ca", &rig.authority]);
        let name = format!("page-{index}");
        let options =
            json!({ "server": rig.server.url(), "joinToken": rig.server.join_token(), "name": name });
        page.eval(&format!("enter({options})"));
        pages.push(page);
    }

    for page in &pages {
        page.eval(&format!("connect({})", pages.len() - 1));
    }
    Ok(pages)
}

/// Returns a meter for each process on the members' hosts.
fn meters(rig: &Rig) -> Outcome<Vec<Meter>> {
    let mut meters = Vec::new();
    for site in &rig.sites {
        let pids = run_command(Command::new("ip").args(["netns", "pids", site.host.namespace()]))?;
        meters.extend(pids.lines().filter_map(|pid| Meter::new(pid.parse().ok()?).ok()));
    }
    Ok(meters)
}
