//! Server discovery using the HTTP APIs of Consul and etcd.
//!
//! These sources can also register a seed (a server's address) for other nodes to find. While the
//! registering node is running, it recreates the entry if Consul or etcd loses it. Once the node
//! stops, the entry expires within a minute. Nodes fetch the full list every 15 seconds, so servers
//! that have been removed are not tried again.

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use meetpoint_proto::SeedAddr;
use meetpoint_proto::seed::Host;
use parking_lot::Mutex;
use serde_json::{Value, json};
use thiserror::Error;
use tokio::time::sleep;

use super::announcement::seed_name;
use super::{FoundSeed, Search, SeedSource, Seeds, ServerError, SourceError};
use crate::network::http::{self, HttpError, Method, Request};
use crate::server::stream::{self, OpenError, OpenOptions};
use crate::server::tls::Pins;
use crate::server::url::ServerUrl;

/// How often the list is read, and an entry renewed.
const POLL_INTERVAL: Duration = Duration::from_secs(15);
/// An entry expires if it is not renewed for this time: three renewals may fail.
const LIFETIME_S: u32 = 60;
/// Time after which Consul deletes an expired entry.
const FORGET_AFTER: &str = "10m";
/// Weight among servers of one priority.
const ENTRY_WEIGHT: u16 = 0;

/// An error from a request to Consul or etcd.
///
/// The node retries failed requests automatically.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DirectoryError {
    /// The connection could not be established.
    ///
    /// This includes attempts to use plain HTTP with another machine when that has not been
    /// allowed.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The request failed or timed out, or the response was not valid HTTP.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The response had a status other than 200.
    #[error("{path} returned HTTP {status}: {body}")]
    Status {
        /// The request path.
        path: String,
        /// The HTTP status code.
        status: u16,
        /// The first 200 characters of the response body.
        body: String,
    },
    /// A required field is missing from the response. The string describes the field.
    #[error("the response is missing {0}")]
    Missing(&'static str),
}

impl From<DirectoryError> for SourceError {
    fn from(error: DirectoryError) -> Self {
        Self::new(error)
    }
}

/// An HTTP interface that speaks JSON.
#[derive(Debug, Clone)]
struct Api {
    server: ServerUrl,
    insecure_http: bool,
    auth: Option<AuthHeader>,
}

/// The header that authenticates each request. `Debug` does not show it.
#[derive(Clone)]
struct AuthHeader {
    name: &'static str,
    token: String,
}

impl std::fmt::Debug for AuthHeader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("..")
    }
}

impl Api {
    fn new(url: &str) -> Result<Self, ServerError> {
        let server = url.parse().map_err(|source| ServerError::Url { given: url.to_owned(), source })?;
        Ok(Self { server, insecure_http: false, auth: None })
    }

    fn with_token(&self, token: &str) -> Self {
        Self { auth: Some(AuthHeader { name: "Authorization", token: token.to_owned() }), ..self.clone() }
    }

    async fn ask(
        &self,
        seeds: &Seeds,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, DirectoryError> {
        let options = OpenOptions {
            server: self.server.clone(),
            tls_name: None,
            pins: Pins::default(),
            insecure_http: self.insecure_http,
            secrets: Arc::default(),
            egress: Arc::clone(seeds.egress()),
        };
        let (mut stream, _) = stream::stream(&options).await?;
        let body = body.map_or_else(String::new, |body| body.to_string());
        let request = Request::new(method, self.server.authority(), path).http_1_0();
        let mut request = request.header("Content-Type", "application/json").body(body);
        if let Some(AuthHeader { name, token }) = &self.auth {
            request = request.header(name, token);
        }
        let answer = http::exchange(&mut stream, &request.close()).await?;
        if answer.status != 200 {
            let body = answer.text().chars().take(200).collect();
            return Err(DirectoryError::Status {
                path: path.to_owned(),
                status: answer.status.as_u16(),
                body,
            });
        }
        // Some of Consul's answers are empty.
        Ok(serde_json::from_slice(&answer.body).unwrap_or_default())
    }
}

/// A source that discovers servers through a Consul agent.
///
/// Every 15 seconds, it lists the healthy instances of a service, which is named `meetpoint` by
/// default. The ID of each instance is used as the seed's name.
///
/// Requires the `directories` feature.
#[derive(Debug, Clone)]
pub struct Consul {
    api: Api,
    service: String,
    entry: Option<SeedAddr>,
}

impl Consul {
    /// Creates a source that queries the Consul agent at the given URL, such as
    /// `http://127.0.0.1:8500`.
    ///
    /// # Errors
    ///
    /// Returns [`ServerError::Url`] if `agent` is not a valid `http` or `https` URL, or includes a
    /// path.
    pub fn new(agent: &str) -> Result<Self, ServerError> {
        Ok(Self { api: Api::new(agent)?, service: "meetpoint".to_owned(), entry: None })
    }

    /// Sets the name of the Consul service. The default is `meetpoint`.
    ///
    /// The name should contain only letters, digits and hyphens.
    #[must_use]
    pub fn service(mut self, service: impl Into<String>) -> Self {
        self.service = service.into();
        self
    }

    /// Sets the ACL token that is sent with every request.
    #[must_use]
    pub fn token(mut self, token: &str) -> Self {
        let token: String = token.chars().filter(char::is_ascii_graphic).collect();
        self.api.auth = Some(AuthHeader { name: "X-Consul-Token", token });
        self
    }

    /// Sets whether plain HTTP is allowed if the Consul agent is on another machine.
    ///
    /// The default is `false`. Plain HTTP to the local machine is always allowed.
    #[must_use]
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.api.insecure_http = allow;
        self
    }

    /// Registers `seed` with Consul, in addition to discovering other servers.
    ///
    /// The registration is renewed for as long as the node runs, and expires within a minute after
    /// it stops.
    ///
    /// # Errors
    ///
    /// Returns [`ServerError::Seed`] if `seed` is not of the form `NAME@HOST:PORT`.
    pub fn enter(mut self, seed: &str) -> Result<Self, ServerError> {
        self.entry = Some(parse(seed)?);
        Ok(self)
    }

    async fn renew(&self, seeds: &Seeds, seed: &SeedAddr) -> Result<(), DirectoryError> {
        let pass = format!("/v1/agent/check/pass/service:{}", seed.name);
        // The entry may be that of an earlier run, at another address.
        if self.has_entry(seeds, seed).await && self.api.ask(seeds, Method::PUT, &pass, None).await.is_ok() {
            return Ok(());
        }
        let entry = json!({
            "ID": seed.name.as_str(),
            "Name": self.service,
            "Address": address(&seed.host),
            "Port": seed.port,
            "Check": { "TTL": format!("{LIFETIME_S}s"), "DeregisterCriticalServiceAfter": FORGET_AFTER },
        });
        self.api.ask(seeds, Method::PUT, "/v1/agent/service/register", Some(entry)).await?;
        self.api.ask(seeds, Method::PUT, &pass, None).await?;
        Ok(())
    }

    /// True if the agent has exactly this entry.
    async fn has_entry(&self, seeds: &Seeds, seed: &SeedAddr) -> bool {
        let path = format!("/v1/agent/service/{}", seed.name);
        self.api.ask(seeds, Method::GET, &path, None).await.is_ok_and(|entry| {
            entry["Service"] == self.service.as_str()
                && entry["Address"] == address(&seed.host).as_str()
                && entry["Port"] == seed.port
        })
    }

    async fn list(&self, seeds: &Seeds) -> Result<Vec<SeedAddr>, DirectoryError> {
        let path = format!("/v1/health/service/{}?passing=true", self.service);
        let listed = self.api.ask(seeds, Method::GET, &path, None).await?;
        let listed = listed.as_array().ok_or(DirectoryError::Missing("the list of instances"))?;
        let seed = |entry: &Value| {
            let service = &entry["Service"];
            // An instance without an address is at that of its machine.
            let host = service["Address"].as_str().filter(|host| !host.is_empty());
            let host = host.or_else(|| entry["Node"]["Address"].as_str())?;
            let port = service["Port"].as_u64().and_then(|port| u16::try_from(port).ok())?;
            Some(SeedAddr { name: seed_name(service["ID"].as_str()?)?, host: read_address(host)?, port })
        };
        Ok(listed.iter().filter_map(seed).collect())
    }
}

impl SeedSource for Consul {
    fn label(&self) -> String {
        format!("Consul at {}", self.api.server)
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            loop {
                let entered = match &self.entry {
                    Some(seed) => self.renew(seeds, seed).await,
                    None => Ok(()),
                };
                // A seed that may only read still finds the others.
                tell(seeds, self.list(seeds).await?).await;
                entered?;
                sleep(POLL_INTERVAL).await;
            }
        })
    }
}

/// A source that discovers servers stored in etcd.
///
/// Every 15 seconds, it reads all keys under a prefix, which is `meetpoint/seeds/` by default. Each
/// key consists of the prefix and a seed's name, and its value is the seed's address in the form
/// `NAME@HOST:PORT`.
///
/// Requires the `directories` feature, and etcd 3.4 or later with its gRPC gateway.
#[derive(Debug, Clone)]
pub struct Etcd {
    api: Api,
    prefix: String,
    entry: Option<SeedAddr>,
    login: Option<Login>,
}

/// A user of etcd, and the token of the last authentication. The token expires when it is not used for a while.
#[derive(Clone)]
struct Login {
    user: String,
    password: String,
    /// Wrapped so that `Etcd` is `RefUnwindSafe`, which is part of its released interface.
    token: Arc<AssertUnwindSafe<Mutex<Option<String>>>>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Etcd {
    /// Creates a source that queries etcd at the given client URL, such as `http://127.0.0.1:2379`.
    ///
    /// # Errors
    ///
    /// Returns [`ServerError::Url`] if `url` is not a valid `http` or `https` URL, or includes a
    /// path.
    pub fn new(url: &str) -> Result<Self, ServerError> {
        Ok(Self { api: Api::new(url)?, prefix: "meetpoint/seeds/".to_owned(), entry: None, login: None })
    }

    /// Sets the username and password. These are required if etcd has authentication enabled.
    #[must_use]
    pub fn user(mut self, user: impl Into<String>, password: impl Into<String>) -> Self {
        self.login = Some(Login { user: user.into(), password: password.into(), token: Arc::default() });
        self
    }

    /// Sets the key prefix. The default is `meetpoint/seeds/`.
    ///
    /// A trailing slash is added if it is missing.
    #[must_use]
    pub fn prefix(mut self, prefix: &str) -> Self {
        self.prefix = format!("{}/", prefix.trim_end_matches('/'));
        self
    }

    /// Sets whether plain HTTP is allowed if etcd is on another machine.
    ///
    /// The default is `false`. Plain HTTP to the local machine is always allowed.
    #[must_use]
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.api.insecure_http = allow;
        self
    }

    /// Registers `seed` in etcd, in addition to discovering other servers.
    ///
    /// The registration is renewed for as long as the node runs, and expires within a minute after
    /// it stops.
    ///
    /// # Errors
    ///
    /// Returns [`ServerError::Seed`] if `seed` is not of the form `NAME@HOST:PORT`.
    pub fn enter(mut self, seed: &str) -> Result<Self, ServerError> {
        self.entry = Some(parse(seed)?);
        Ok(self)
    }

    /// Writes the entry with a new lease; the previous lease expires by itself.
    async fn renew(&self, seeds: &Seeds, seed: &SeedAddr) -> Result<(), DirectoryError> {
        let lease = self.post(seeds, "/v3/lease/grant", json!({ "TTL": LIFETIME_S })).await?;
        let lease = lease["ID"].as_str().ok_or(DirectoryError::Missing("the lease ID"))?;
        let key = format!("{}{}", self.prefix, seed.name);
        let put = json!({ "key": encode(&key), "value": encode(&seed.to_string()), "lease": lease });
        self.post(seeds, "/v3/kv/put", put).await?;
        Ok(())
    }

    async fn list(&self, seeds: &Seeds) -> Result<Vec<SeedAddr>, DirectoryError> {
        // The range of keys with a prefix ends at the prefix with its last byte increased.
        let end = format!("{}0", self.prefix.trim_end_matches('/'));
        let range = json!({ "key": encode(&self.prefix), "range_end": encode(&end) });
        let listed = self.post(seeds, "/v3/kv/range", range).await?;
        let value = |entry: &Value| {
            let value = BASE64.decode(entry["value"].as_str()?.as_bytes()).ok()?;
            // Anybody with write access may store anything, so values that are no seeds are skipped.
            std::str::from_utf8(&value).ok()?.parse().ok()
        };
        // Without an entry there is no `kvs`.
        Ok(listed["kvs"].as_array().into_iter().flatten().filter_map(value).collect())
    }

    async fn post(&self, seeds: &Seeds, path: &str, body: Value) -> Result<Value, DirectoryError> {
        let Some(login) = &self.login else {
            return self.api.ask(seeds, Method::POST, path, Some(body)).await;
        };
        let known = login.token.lock().clone();
        if let Some(token) = known {
            let answer = self.api.with_token(&token).ask(seeds, Method::POST, path, Some(body.clone())).await;
            // A token becomes invalid by time, by a restart, or when any user is changed, each with a different status.
            if !matches!(answer, Err(DirectoryError::Status { .. })) {
                return answer;
            }
        }
        let user = json!({ "name": login.user, "password": login.password });
        let answer = self.api.ask(seeds, Method::POST, "/v3/auth/authenticate", Some(user)).await?;
        let token = answer["token"].as_str().ok_or(DirectoryError::Missing("the token"))?;
        *login.token.lock() = Some(token.to_owned());
        self.api.with_token(token).ask(seeds, Method::POST, path, Some(body)).await
    }
}

impl SeedSource for Etcd {
    fn label(&self) -> String {
        format!("etcd at {}", self.api.server)
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            loop {
                let entered = match &self.entry {
                    Some(seed) => self.renew(seeds, seed).await,
                    None => Ok(()),
                };
                // A seed that may only read still finds the others.
                tell(seeds, self.list(seeds).await?).await;
                entered?;
                sleep(POLL_INTERVAL).await;
            }
        })
    }
}

fn parse(seed: &str) -> Result<SeedAddr, ServerError> {
    seed.parse().map_err(|source| ServerError::Seed { given: seed.to_owned(), source })
}

fn encode(text: &str) -> String {
    BASE64.encode(text.as_bytes())
}

/// A host as Consul has it: an IPv6 address without brackets.
fn address(host: &Host) -> String {
    match host {
        Host::Ip(ip) => ip.to_string(),
        Host::Dns(name) => name.clone(),
    }
}

/// Reads a host from Consul. Nodes of the first release have entered IPv6 addresses in brackets.
fn read_address(text: &str) -> Option<Host> {
    text.parse().map_or_else(|_| text.parse().ok(), |ip: IpAddr| Some(Host::Ip(ip)))
}

/// Reports the seeds to the node. An empty list withdraws nothing: Consul returns one for a token that may not read, and while it has lost
/// its data. A node would be left without any server.
async fn tell(seeds: &Seeds, found: Vec<SeedAddr>) {
    if found.is_empty() {
        return;
    }
    let found = found.into_iter().filter(|seed| seed.port != 0);
    seeds.replace(found.map(|seed| (FoundSeed::new(seed.to_string()), ENTRY_WEIGHT)).collect()).await;
}

#[cfg(test)]
mod tests;
