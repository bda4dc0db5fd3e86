//! Checks that replacing a credential revokes the old one, over random sequences of restarts.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use hyper::Method;
use meetpoint_io::http::{Request, exchange};
use meetpoint_proto::{Code, JoinToken};
use meetpoint_test_support::rng::SeededRng;
use serde_json::json;
use tokio::net::TcpStream;

use crate::client::{call, get};
use crate::node::{Control, Node};
use crate::running::{Running, config};

const SEEDS: u64 = 4;
const STARTS_PER_SEED: usize = 10;
const ROLES: [&str; 2] = ["admin", "viewer"];

/// Returns whether a node with a new key can join using this token.
pub(crate) async fn admits(server: SocketAddr, token: &str, nodes: &mut u8) -> bool {
    *nodes += 1;
    let node = Node::new(*nodes, &format!("node-{nodes}"), &token.parse().unwrap());

    match Control::open(server).await.join(&node).await {
        Ok(_) => true,
        Err(refusal) => {
            assert_eq!(refusal.code, Code::BadToken);
            false
        }
    }
}

pub(crate) async fn accepts(server: SocketAddr, token: &str) -> bool {
    let reply = get("/v1/api-tokens").bearer(token).send(server).await;
    assert!([200, 401].contains(&reply.status.as_u16()), "{reply:?}");
    reply.status == 200
}

pub(crate) async fn warns(server: SocketAddr, code: &str) -> bool {
    let status = get("/v1/status").send(server).await.json();
    status["warnings"].as_array().unwrap().iter().any(|warning| warning["code"] == code)
}

fn read(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok().map(|text| text.trim().to_owned())
}

async fn revoke(server: &Running, admin: &str, token: &str) {
    let path = format!("/v1/clusters/default/join-tokens/{}", token.parse::<JoinToken>().unwrap().id());
    assert_eq!(call(Method::DELETE, &path).bearer(admin).send(server.info.http).await.status, 204);
}

/// The join tokens as an operator expects them to behave.
#[derive(Debug, Default)]
struct JoinModel {
    known: BTreeSet<String>,
    configured: Option<String>,
    generated: Option<String>,
    revoked: BTreeSet<String>,
}

impl JoinModel {
    fn start(&mut self, configured: Option<&str>, stored: Option<String>) {
        match configured {
            Some(token) if self.revoked.contains(token) => {}
            Some(token) => {
                self.known.insert(token.to_owned());
                self.configured = Some(token.to_owned());
                self.generated = None;
            }
            None => {
                let stored = stored.unwrap();
                if self.known.insert(stored.clone()) {
                    self.generated = Some(stored);
                }
            }
        }
    }

    fn valid(&self) -> BTreeSet<&String> {
        self.configured.iter().chain(&self.generated).filter(|token| !self.revoked.contains(*token)).collect()
    }
}

/// The admin or viewer token as an operator expects it to behave.
#[derive(Debug)]
struct ApiModel {
    stored: PathBuf,
    known: BTreeSet<String>,
    current: String,
}

impl ApiModel {
    /// Records the token in use. A stored one may only be in use if it has never been replaced.
    fn set(&mut self, configured: Option<String>) {
        let is_configured = configured.is_some();
        let token = configured.or_else(|| read(&self.stored)).unwrap();

        let is_new = self.known.insert(token.clone());
        assert!(is_configured || is_new || token == self.current, "a replaced token is back: {self:?}");
        self.current = token;
    }
}

struct History {
    rng: SeededRng,
    dir: tempfile::TempDir,
    join: JoinModel,
    api: [ApiModel; 2],
    nodes: u8,
}

impl History {
    fn new(seed: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let api = ROLES.map(|role| ApiModel {
            stored: dir.path().join(format!("data/{role}-token")),
            known: BTreeSet::new(),
            current: String::new(),
        });
        Self { rng: SeededRng::new(seed), dir, join: JoinModel::default(), api, nodes: 0 }
    }

    /// Chooses one of three values, or none.
    fn choose(&mut self, kind: &str) -> Option<String> {
        let choice = self.rng.below(5);
        (choice < 3).then(|| format!("the-{kind}-token-number-{choice}"))
    }

    /// Starts the server with random settings, and then reloads random token files.
    async fn start(&mut self) -> Running {
        let data = self.dir.path().join("data");
        if self.rng.chance(200) {
            let _ = std::fs::remove_file(data.join("join-token"));
        }

        let join = self.choose("join");
        let mut flags: Vec<String> = join.iter().map(|token| format!("--join-token={token}")).collect();
        let mut configured = [None, None];
        let mut files = [None, None];
        for (at, role) in ROLES.into_iter().enumerate() {
            let copy = read(&self.api[at].stored).filter(|_| self.rng.chance(200));
            let Some(token) = copy.or_else(|| self.choose(role)) else { continue };

            if role == "admin" && self.rng.chance(500) {
                flags.push(format!("--admin-token={token}"));
            } else {
                let file = self.dir.path().join(role);
                std::fs::write(&file, &token).unwrap();
                flags.push(format!("--{role}-token-file={}", file.display()));
                files[at] = Some(file);
            }
            configured[at] = Some(token);
        }

        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let server = Running::start(config(&data, &flags)).await.unwrap();
        self.join.start(join.as_deref(), read(&data.join("join-token")));
        for (model, token) in self.api.iter_mut().zip(configured) {
            model.set(token);
        }

        for (at, file) in files.into_iter().enumerate() {
            let Some((file, token)) = file.zip(self.choose(ROLES[at])) else { continue };
            std::fs::write(file, &token).unwrap();
            let reload = call(Method::POST, "/v1/reload").bearer(&self.api[0].current);
            assert_eq!(reload.send(server.info.http).await.status, 200);
            self.api[at].set(Some(token));
        }
        server
    }

    async fn check(&mut self, server: &Running, context: &str) {
        let http = server.info.http;
        let valid = self.join.valid();
        for token in &self.join.known {
            let is_admitted = admits(http, token, &mut self.nodes).await;
            assert_eq!(is_admitted, valid.contains(token), "{context}: {token} in {:?}", self.join);
        }

        let own = server.info.join_token.as_ref().map(JoinToken::reveal);
        let has_leftover = valid.iter().any(|token| Some(token.as_str()) != own);
        assert_eq!(warns(http, "old_join_tokens").await, has_leftover, "{context}: {:?}", self.join);

        for model in &self.api {
            for token in &model.known {
                assert_eq!(accepts(http, token).await, *token == model.current, "{context}: {model:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_replaced_credential_never_works_after_any_sequence_of_restarts() {
    for seed in 0..SEEDS {
        let mut history = History::new(seed);
        for start in 0..STARTS_PER_SEED {
            let server = history.start().await;

            if let Some(token) = history.choose("join").filter(|token| history.join.known.contains(token))
                && history.rng.chance(200)
            {
                revoke(&server, &history.api[0].current, &token).await;
                history.join.revoked.insert(token);
            }

            history.check(&server, &format!("seed {seed}, start {start}")).await;
            server.stop().await.unwrap();
        }
    }
}

#[tokio::test]
async fn an_upgrade_keeps_earlier_join_tokens_and_warns_until_they_are_revoked() {
    const CURRENT: &str = "the-current-join-token";
    let (server, dir) = Running::fresh(&["--join-token", CURRENT]).await;
    let admin = server.admin_token();
    let nodes = &mut 0;

    // Earlier releases left replaced tokens valid, and only marked them with this label.
    let create = async |label: &str| {
        let request = call(Method::POST, "/v1/clusters/default/join-tokens").json(&json!({ "label": label }));
        request.admin(&server).await.json()["secret"].as_str().unwrap().to_owned()
    };
    let earlier = [create("of the server's start").await, create("of the server's start").await];
    let created = create("laptops").await;
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &["--join-token", CURRENT])).await.unwrap();
    for token in &earlier {
        assert!(warns(server.info.http, "old_join_tokens").await);
        assert!(admits(server.info.http, token, nodes).await);
        revoke(&server, &admin, token).await;
    }
    assert!(!warns(server.info.http, "old_join_tokens").await);
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &["--join-token", "another-join-token"])).await.unwrap();
    assert!(admits(server.info.http, &created, nodes).await, "a setting revoked a token from the API");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn restoring_a_backup_does_not_undo_a_changed_setting() {
    const LEAKED: &str = "the-leaked-join-token";
    let (server, dir) = Running::fresh(&["--join-token", LEAKED]).await;
    let generated = server.admin_token();
    let backup = dir.path().join("backup");
    let request = Request::new(Method::POST, "localhost", "/v1/backup")
        .header("Authorization", format!("Bearer {generated}"));
    let stream = TcpStream::connect(server.info.http).await.unwrap();
    std::fs::write(&backup, exchange(stream, &request, usize::MAX).await.unwrap().body).unwrap();
    server.stop().await.unwrap();

    let data = dir.path().join("restored");
    meetpoint_server::restore(&backup, &data, false, |_, _, _| {}).await.unwrap();
    let flags = ["--join-token", "the-new-join-token", "--admin-token", "the-new-admin-token"];
    for flags in [&flags[..], &[]] {
        let server = Running::start(config(&data, flags)).await.unwrap();
        assert!(!admits(server.info.http, LEAKED, &mut 0).await);
        assert!(!accepts(server.info.http, &generated).await);
        server.stop().await.unwrap();
    }
}
