//! Tests that the Grafana dashboard and the alert rules query only metrics and labels that the server exports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::*;

const DASHBOARD: &str = include_str!("../../../../docker/grafana/meetpoint.json");
const ALERTS: &str = include_str!("../../../../docker/prometheus/alerts.yml");
const ALERT_TESTS: &str = include_str!("../../../../docker/prometheus/alerts.test.yml");
/// Labels that the scraper adds, and those of the query language itself.
const SCRAPER_LABELS: [&str; 3] = ["instance", "job", "le"];

/// The instruments of a server that has just started.
#[derive(Default)]
struct Instruments {
    sqlite: SqliteTimes,
    lag: StreamLag,
    meetings: Meetings,
}

impl Instruments {
    fn metrics(&self) -> Metrics {
        Metrics::new(&self.sqlite, &self.lag, &self.meetings, std::env::temp_dir())
    }
}

fn text(format: Format, metrics: &Metrics) -> String {
    let machines =
        vec![ShardState { counters: Default::default(), allocations: 2, refusals: Default::default() }; 2];
    let mut of_addons = registry();
    crate::addons::logs::metrics::register(&mut of_addons, &meetpoint_logs::Metrics::default());
    let snapshot = Snapshot {
        of_addons,
        machines,
        members: Members::default(),
        seed_allocations: 0,
        seed_bytes: 0,
        process: ProcessState {
            is_draining: false,
            joins_shed: 0,
            is_leading: true,
            lag: None,
            certificate_ends_s: Some(2),
        },
        troubles: Default::default(),
        warnings: Vec::new(),
    };
    metrics.text(format, &snapshot).unwrap()
}

/// Metrics after a request of each kind.
fn everything(format: Format) -> String {
    let metrics = Instruments::default().metrics();
    for (route, status) in [("/v1/status", 200), ("/v1/status", 404), ("/readyz", 500), ("/v1/status", 507)] {
        metrics.requests().note(&axum::http::Method::GET, route, status, Duration::from_millis(1));
    }
    text(format, &metrics)
}

/// The values of each label of each series, by the series' name.
type LabelsBySeries = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

fn known(text: &str) -> LabelsBySeries {
    let mut known = LabelsBySeries::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (name, rest) = line.split_at(line.find(['{', ' ']).unwrap());
        let labels = known.entry(name.to_owned()).or_default();
        let inside = rest.strip_prefix('{').and_then(|rest| rest.split_once('}')).map(|(inside, _)| inside);
        for pair in inside.into_iter().flat_map(|inside| inside.split("\",")).filter(|pair| !pair.is_empty())
        {
            let (label, value) = pair.split_once("=\"").unwrap();
            let value = value.trim_end_matches('"').to_owned();
            labels.entry(label.to_owned()).or_default().insert(value);
        }
    }
    known
}

/// The metrics in a query, each with the label matchers in the braces behind it.
fn selectors(query: &str) -> Vec<(&str, &str)> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut found = Vec::new();
    for (at, _) in query.match_indices(|c: char| c.is_ascii_lowercase()) {
        let starts = at == 0 || !query[..at].ends_with(is_word);
        let word = &query[at..];
        let word = &word[..word.find(|c: char| !is_word(c)).unwrap_or(word.len())];
        if starts && (word.starts_with("meetpoint_") || word.starts_with("process_")) {
            let rest = &query[at + word.len()..];
            let inside = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
            found.push((word, inside.map_or("", |(inside, _)| inside)));
        }
    }
    found
}

/// The labels after each `by`.
fn groups(query: &str) -> impl Iterator<Item = &str> {
    let lists = query.split("by (").skip(1).filter_map(|rest| rest.split_once(')'));
    lists.flat_map(|(list, _)| list.split(',')).map(str::trim)
}

fn check(known: &LabelsBySeries, query: &str) {
    let mut labels_of_all = BTreeSet::new();
    let selectors = selectors(query);
    assert!(!selectors.is_empty() || query.contains("up{job="), "{query}");
    for (name, matchers) in selectors {
        let labels = known.get(name).unwrap_or_else(|| panic!("{name} is not exported: {query}"));
        labels_of_all.extend(labels.keys().cloned());
        for matcher in matchers.split(',').filter(|matcher| !matcher.is_empty()) {
            let (label, value) = matcher.split_once(['=', '!']).unwrap();
            if SCRAPER_LABELS.contains(&label) {
                continue;
            }
            let values = labels.get(label).unwrap_or_else(|| panic!("{name} has no label {label}: {query}"));
            let wanted = value.trim_start_matches(['=', '~']).trim_matches('"');
            for wanted in wanted.split('|') {
                assert!(values.contains(wanted), "{name} has no {label}=\"{wanted}\": {query}");
            }
        }
    }
    for label in groups(query) {
        assert!(
            SCRAPER_LABELS.contains(&label) || labels_of_all.contains(label),
            "no label {label}: {query}"
        );
    }
}

#[test]
fn dashboard_and_alerts_query_exported_metrics() {
    let known = known(&everything(Format::OpenMetrics));
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let queries: Vec<&str> = targets.map(|target| target["expr"].as_str().unwrap()).collect();
    assert!(queries.len() > 20);
    queries.iter().for_each(|query| check(&known, query));
    let alerts: Value = yaml_serde::from_str(ALERTS).unwrap();
    let rules = alerts["groups"][0]["rules"].as_array().unwrap();
    assert!(rules.len() > 5);
    for rule in rules {
        check(&known, rule["expr"].as_str().unwrap());
        assert!(rule["annotations"]["action"].as_str().is_some_and(|text| !text.is_empty()), "{rule}");
    }
    // The dashboard shows every metric of the server.
    let shown: BTreeSet<&str> =
        queries.iter().flat_map(|query| selectors(query)).map(|(name, _)| name).collect();
    let missing: Vec<&String> = known
        .keys()
        .filter(|name| {
            name.starts_with("meetpoint_")
                && ![
                    "meetpoint_draining",
                    "meetpoint_leading",
                    "meetpoint_disk_hung",
                    "meetpoint_diverged_copies",
                    "meetpoint_logs_aside",
                ]
                .contains(&name.as_str())
        })
        .filter(|name| !name.ends_with("_sum") && !name.ends_with("_count"))
        .filter(|name| !shown.contains(name.as_str()))
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// A series that begins with its first event shows no increase, and an alert on it misses that event.
#[test]
fn alerts_query_series_that_exist_from_the_start() {
    let known = known(&text(Format::OpenMetrics, &Instruments::default().metrics()));
    let alerts: Value = yaml_serde::from_str(ALERTS).unwrap();
    for rule in alerts["groups"][0]["rules"].as_array().unwrap() {
        let query = rule["expr"].as_str().unwrap();
        // Requests are the exception, see `instruments`.
        let counted =
            selectors(query).into_iter().filter(|(name, _)| *name != "meetpoint_http_requests_total");
        for (name, matchers) in counted {
            check(&known, &format!("{name}{{{matchers}}}"));
        }
    }
}

/// `promtool test rules` runs these tests: they have each alert, and series as the server exports them.
#[test]
fn each_alert_is_tested_with_exported_series() {
    let known = known(&everything(Format::OpenMetrics));
    let alerts: Value = yaml_serde::from_str(ALERTS).unwrap();
    for rule in alerts["groups"][0]["rules"].as_array().unwrap() {
        let name = rule["alert"].as_str().unwrap();
        assert!(ALERT_TESTS.contains(&format!("alertname=\"{name}\"")), "alerts.test.yml lacks {name}");
    }
    let tests: Value = yaml_serde::from_str(ALERT_TESTS).unwrap();
    for series in
        tests["tests"].as_array().unwrap().iter().flat_map(|test| test["input_series"].as_array().unwrap())
    {
        let series = series["series"].as_str().unwrap();
        // Routes are examples there.
        let series = series.replace("route=\"/v1/audit\"", "route=\"/v1/status\"").replace("POST", "GET");
        check(&known, &series);
    }
}

/// Prometheus' text format 0.0.4, as strict parsers read it: a family's HELP and TYPE come once and before its samples,
/// there are five types, and each line is a whole one.
#[test]
fn the_text_format_is_valid() {
    let text = everything(Format::Text);
    let mut families = BTreeMap::new();
    let mut series = BTreeSet::new();
    let mut helped = "";
    for line in text.lines() {
        if let Some(described) = line.strip_prefix("# HELP ") {
            let (name, help) = described.split_once(' ').unwrap();
            assert!(!help.is_empty(), "{line}");
            helped = name;
        } else if let Some(described) = line.strip_prefix("# TYPE ") {
            let (name, kind) = described.split_once(' ').unwrap();
            assert_eq!(name, helped);
            assert!(["counter", "gauge", "histogram", "summary", "untyped"].contains(&kind), "{line}");
            assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
            assert_eq!(families.insert(name, kind), None, "{line}");
        } else {
            let (labelled, value) = line.rsplit_once(' ').unwrap();
            value.parse::<f64>().unwrap();
            assert!(series.insert(labelled), "{line}");
            let name = labelled.split('{').next().unwrap();
            let is_part = |suffix: &str| {
                name.strip_suffix(suffix).is_some_and(|name| families.get(name) == Some(&"histogram"))
            };
            assert!(
                families.contains_key(name) || ["_bucket", "_sum", "_count"].into_iter().any(is_part),
                "{line}"
            );
        }
    }
    assert!(text.ends_with('\n') && series.len() > 300);
}

#[test]
#[should_panic(expected = "is not exported")]
fn a_query_for_an_unknown_metric_fails() {
    check(&known(&everything(Format::OpenMetrics)), "rate(meetpoint_nonsense_total[5m])");
}
