//! Checks the rule for changed settings over random sequences of restarts and REST requests.
//!
//! A setting that is present overwrites the stored value, and one that is absent keeps it. A change
//! that takes something away from clients is a warning until it is undone or confirmed.

use std::collections::{BTreeMap, BTreeSet};

use hyper::Method;
use meetpoint_server::Server;
use meetpoint_test_support::rng::SeededRng;
use serde_json::{Value, json};

use crate::client::{Call, Reply, call, get};
use crate::replaced_credentials::warns;
use crate::running::{Running, config};

const SEEDS: u64 = 6;
const STEPS_PER_SEED: usize = 40;
const ADMIN: &str = "the-admin-token-of-the-model";
const CLUSTER: &str = "/v1/clusters/default";
const NAMES: [&str; 3] = ["main", "spare", "default"];
const ORIGINS: [&str; 2] = ["https://a.example.org", "https://b.example.org"];
/// The public key of a foreign cluster.
const FOREIGN: &str = "other=lbtgmztgmztgmztgmztgmztgmztgmztgmztgmztgmztgmztgmzta";
const LOOPBACK: &str = "127.0.0.1";

/// Returns one of two addresses that no other seed name uses.
fn host_of(name: &str, rng: &mut SeededRng) -> String {
    format!("20.0.{}.{}", name.len(), 1 + rng.below(2))
}

#[derive(Debug, Default)]
struct Settings {
    /// With `--public`, this only contains `main`.
    seeds: BTreeMap<&'static str, String>,
    uses_public: bool,
    admit_relayed: Option<bool>,
    open_join: bool,
    origin: Option<&'static str>,
    has_foreign: bool,
}

impl Settings {
    fn random(rng: &mut SeededRng) -> Self {
        let uses_public = rng.chance(300);
        let names =
            if uses_public { &NAMES[..1] } else { rng.pick(&[&[][..], &[], &NAMES[..2], &NAMES[1..]]) };

        Self {
            seeds: names.iter().map(|name| (*name, host_of(name, rng))).collect(),
            uses_public,
            admit_relayed: rng.pick(&[None, None, Some(true), Some(false)]),
            open_join: rng.chance(200),
            origin: rng.pick(&[None, Some(ORIGINS[0]), Some(ORIGINS[1])]),
            has_foreign: rng.chance(100),
        }
    }

    fn flags(&self) -> Vec<String> {
        let mut flags = vec![format!("--admin-token={ADMIN}")];
        if self.uses_public {
            flags.extend([format!("--public={}:8080", self.seeds["main"]), format!("--relay-ip={LOOPBACK}")]);
        } else {
            flags.extend(self.seeds.iter().map(|(name, host)| format!("--seed={name}@{host}:8080")));
            // This machine may or may not have a public address, so keep that out of the model.
            flags.push("--external-ip=20.0.9.9".to_owned());
        }

        flags.extend(self.admit_relayed.map(|admit| format!("--admit-relayed={admit}")));
        flags.extend(self.open_join.then(|| "--open-join".to_owned()));
        flags.extend(self.origin.map(|origin| format!("--allow-origin={origin}")));
        flags.extend(self.has_foreign.then(|| format!("--foreign-cluster={FOREIGN}")));
        flags
    }

    fn admit_relayed(&self) -> Option<bool> {
        self.admit_relayed.or(self.uses_public.then_some(true))
    }
}

#[derive(Debug)]
struct Seed {
    host: String,
    is_from_rest: bool,
}

/// What an operator expects after each step.
#[derive(Debug, Default)]
struct Model {
    seeds: BTreeMap<&'static str, Seed>,
    admit_relayed: bool,
    stored_origin: Option<&'static str>,
    has_foreign: bool,
    /// What the settings provide, as a part of the warning's message and a value.
    provided: BTreeSet<(&'static str, String)>,
    /// What was provided before the changes that have not been undone.
    expected: BTreeSet<(&'static str, String)>,
}

impl Model {
    fn start(&mut self, settings: &Settings) {
        if !settings.seeds.is_empty() {
            self.seeds.retain(|name, seed| seed.is_from_rest || settings.seeds.contains_key(name));
        }
        for (name, host) in &settings.seeds {
            let is_from_rest = self.seeds.get(name).is_some_and(|seed| seed.is_from_rest);
            self.seeds.insert(name, Seed { host: host.clone(), is_from_rest });
        }
        if self.seeds.is_empty() {
            self.seeds.insert("default", Seed { host: LOOPBACK.to_owned(), is_from_rest: false });
        }
        self.admit_relayed = settings.admit_relayed().unwrap_or(self.admit_relayed);
        self.has_foreign |= settings.has_foreign;

        let lost = self.lost();
        self.expected.retain(|(subject, _)| lost.contains(subject));
        self.expected.extend(self.provided.iter().filter(|(subject, _)| !lost.contains(subject)).cloned());

        self.provide("the TURN relay", settings.uses_public.then_some(""));
        self.provide("--open-join", settings.open_join.then_some(""));
        self.provide("--allow-origin", settings.origin);
        if !settings.seeds.is_empty() {
            self.provide("--seed no longer", settings.seeds.values().map(String::as_str));
        }
        if let Some(admit_relayed) = settings.admit_relayed() {
            self.provide("--admit-relayed", admit_relayed.then_some(""));
        }
    }

    fn lost(&self) -> BTreeSet<&'static str> {
        self.expected.difference(&self.provided).map(|(subject, _)| *subject).collect()
    }

    fn provide<'a>(&mut self, subject: &'static str, values: impl IntoIterator<Item = &'a str>) {
        self.provided.retain(|(known, _)| *known != subject);
        self.provided.extend(values.into_iter().map(|value| (subject, value.to_owned())));
    }
}

struct History {
    rng: SeededRng,
    dir: tempfile::TempDir,
    server: Option<Running>,
    model: Model,
    steps: Vec<String>,
}

impl History {
    async fn send(&self, request: Call) -> Reply {
        let reply = request.bearer(ADMIN).send(self.server.as_ref().unwrap().info.http).await;
        assert!(reply.status.is_success(), "{reply:?} after {:#?}", self.steps);
        reply
    }

    async fn change(&mut self, method: Method, path: &str, body: Value) {
        self.steps.push(format!("{method} {path} {body}"));
        self.send(call(method, path).json(&body)).await;
    }

    async fn restart(&mut self) {
        if let Some(server) = self.server.take() {
            server.stop().await.unwrap();
        }

        let settings = Settings::random(&mut self.rng);
        let flags = settings.flags();
        self.steps.push(flags.join(" "));
        let flags: Vec<_> = flags.iter().map(String::as_str).collect();
        self.server = Some(Running::with_source(self.dir.path(), &flags).await);
        self.model.start(&settings);

        // Nodes that needed the relay of `--public` still have one if that setting is lost.
        let is_kept = |seed: &Seed| !seed.is_from_rest && seed.host != LOOPBACK;
        if settings.seeds.is_empty() && self.model.admit_relayed && self.model.seeds.values().any(is_kept) {
            assert_eq!(self.warnings("no_relay").await, [""; 0], "{:#?}", self.steps);
        }
    }

    async fn step(&mut self) {
        let name = self.rng.pick(&NAMES);
        let seed_path = format!("{CLUSTER}/seeds/{name}");

        match self.rng.below(10) {
            0 | 1 => {
                // A request that repeats what a setting has created does not take the seed over.
                let host = host_of(name, &mut self.rng);
                let is_from_rest =
                    self.model.seeds.get(name).is_none_or(|old| old.is_from_rest || old.host != host);
                self.change(Method::PUT, &seed_path, json!({ "host": host, "port": 8080 })).await;
                self.model.seeds.insert(name, Seed { host, is_from_rest });
            }
            2 if self.model.seeds.remove(name).is_some() => {
                self.change(Method::DELETE, &seed_path, json!({})).await;
                // Deleting the seed with the only relay turns this off, which other tests cover.
                self.change(Method::PATCH, CLUSTER, json!({ "admit_relayed": self.model.admit_relayed }))
                    .await;
            }
            3 => {
                self.model.admit_relayed = self.rng.chance(500);
                self.change(Method::PATCH, CLUSTER, json!({ "admit_relayed": self.model.admit_relayed }))
                    .await;
            }
            4 => {
                let origin = self.rng.pick(&ORIGINS);
                self.change(Method::PATCH, CLUSTER, json!({ "allowed_origins": [origin] })).await;
                self.model.stored_origin = Some(origin);
            }
            5 => self.change(Method::POST, "/v1/reload", json!({})).await,
            _ => self.restart().await,
        }
    }

    async fn warnings(&self, code: &str) -> Vec<String> {
        let status = self.send(get("/v1/status")).await.json();
        let warnings =
            status["warnings"].as_array().unwrap().iter().filter(|warning| warning["code"] == code);
        warnings.map(|warning| warning["message"].as_str().unwrap().to_owned()).collect()
    }

    async fn check(&self) {
        let Self { model, steps, .. } = self;

        let seeds = self.send(get(&format!("{CLUSTER}/seeds"))).await.json();
        let found: Vec<_> = seeds["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|seed| json!([seed["name"], seed["host"]]))
            .collect();
        let expected: Vec<_> = model.seeds.iter().map(|(name, seed)| json!([name, seed.host])).collect();
        assert_eq!(found, expected, "{steps:#?}");

        let cluster = self.send(get(CLUSTER)).await.json();
        let is_public = model.seeds.values().any(|seed| seed.host != LOOPBACK);
        assert_eq!(cluster["effective"] == "PUBLIC", is_public, "{steps:#?}");
        assert_eq!(cluster["admit_relayed"], model.admit_relayed, "{steps:#?}");
        assert_eq!(cluster["allowed_origins"], json!(model.stored_origin.as_slice()), "{steps:#?}");

        let clusters = self.send(get("/v1/clusters")).await.json();
        assert_eq!(clusters["items"].as_array().unwrap().len() > 1, model.has_foreign, "{steps:#?}");

        let warnings = self.warnings("setting_changed").await;
        let subjects = model.lost();
        let is_named = |subject: &&str| warnings.iter().any(|warning| warning.contains(*subject));
        assert!(
            subjects.len() == warnings.len() && subjects.iter().all(is_named),
            "{warnings:#?} for {subjects:?} after {steps:#?}"
        );

        let metrics = self.send(get("/metrics")).await.text;
        let sample = format!("meetpoint_warnings{{code=\"setting_changed\"}} {}\n", warnings.len());
        assert!(metrics.contains(&sample), "{steps:#?}");
    }
}

#[tokio::test]
async fn settings_overwrite_and_their_absence_keeps() {
    for seed in 0..SEEDS {
        let mut history = History {
            rng: SeededRng::new(seed),
            dir: tempfile::tempdir().unwrap(),
            server: None,
            model: Model::default(),
            steps: vec![format!("seed {seed}")],
        };

        history.restart().await;
        for _ in 0..STEPS_PER_SEED {
            history.check().await;
            history.step().await;
        }
        history.server.unwrap().stop().await.unwrap();
    }
}

#[tokio::test]
async fn the_volume_and_its_data_directory_refer_to_the_same_registry() {
    for first_is_inner in [true, false] {
        let volume = tempfile::tempdir().unwrap();
        let mut paths = [volume.path().to_owned(), volume.path().join("meetpoint-data")];
        paths.rotate_left(usize::from(first_is_inner));

        let mut fingerprints = Vec::new();
        for path in &paths {
            let server = Running::with_source(path, &[]).await;
            fingerprints.push(server.info.fingerprint);
            server.stop().await.unwrap();
        }
        assert_eq!(fingerprints[0], fingerprints[1], "{paths:?}");
    }
}

/// A server without a source leaves no record of its start, like an earlier release.
#[tokio::test]
async fn a_lost_relay_is_noticed_without_a_record() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--public", "20.0.0.1:8080", "--relay-ip", LOOPBACK];
    Running::start(config(dir.path(), &flags)).await.unwrap().stop().await.unwrap();

    let server = Running::with_source(dir.path(), &[]).await;
    assert!(warns(server.info.http, "setting_changed").await);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_lost_registry_is_not_replaced_silently() {
    let dir = tempfile::tempdir().unwrap();
    let registry = dir.path().join("meetpoint.db");
    Running::with_source(dir.path(), &[]).await.stop().await.unwrap();
    let check = async || {
        let config = config(dir.path(), &[]);
        for error in [Server::check(&config).await.err(), Running::start(config).await.err()] {
            assert!(error.unwrap().to_string().contains("missing or empty"));
        }
    };

    std::fs::write(&registry, "").unwrap();
    check().await;
    std::fs::remove_file(&registry).unwrap();
    check().await;

    std::fs::remove_file(dir.path().join("last-start")).unwrap();
    Running::with_source(dir.path(), &[]).await.stop().await.unwrap();
}
