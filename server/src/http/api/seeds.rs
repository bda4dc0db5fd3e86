//! REST: a cluster's seeds, and the registration of a server as a seed.

pub(crate) mod drain;
mod effect;
pub(crate) mod invitations;
pub(crate) mod proof;
mod query;

use std::net::SocketAddr;
use std::time::Instant;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use meetpoint_proto::id::TokenId;
use meetpoint_proto::vouch::Registration;
use meetpoint_proto::{NetworkType, PublicKey, SeedAddr, SeedName, SeedOrigin, Signature, number};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::seeds::relays::{DOWN, Relay, state_name};
use crate::service::{NewSeed, SignedRegistration};
use crate::store::seeds::{Placement, SeedRow};
use crate::util::clock::UnixMs;

use effect::{Baseline, SeedEffect};
use query::DryRunQuery;

/// The warning when a seed that a flag names is changed.
const FLAG_SEED_WARNING: &str =
    "this seed is listed in the server's --seed, so the next start will undo this change; change --seed too";

/// A rendezvous server as an entry of a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedView {
    /// The name, which is unique in the cluster.
    #[schema(example = "seed1")]
    name: String,
    /// An IP address or a DNS name.
    #[schema(example = "rendezvous.example.org")]
    host: String,
    /// The seed's control port.
    #[schema(example = 8080)]
    port: u16,
    /// Whether the seed counts as public and reachable.
    public: bool,
    /// How the seed was registered: `flag`, `operator` or `self`.
    #[schema(example = "operator")]
    origin: &'static str,
    /// Whether the operator has approved the seed. Only approved seeds count for the cluster's effective network type.
    approved: bool,
    /// The seed's declared network type: `PUBLIC`, `PRIVATE`, or none.
    #[schema(example = "PUBLIC")]
    network_type: Option<&'static str>,
    /// The seed key that the server at this address has to prove.
    public_key: Option<String>,
    /// `unverified`, `up`, `down` or `refused`.
    #[schema(example = "up")]
    status: &'static str,
    /// Why the seed is not up: a stable code.
    #[schema(example = "seed_unreachable")]
    reason: Option<&'static str>,
    /// Advice on what to do.
    hint: Option<&'static str>,
    /// Why the server's latest attempt to link to the seed failed; `null` if the seed has a link or is not dialled.
    link_error: Option<String>,
    /// When the seed was last verified.
    verified_unix_ms: Option<i64>,
    /// When the seed was registered.
    created_unix_ms: i64,
    /// The region of the seed's relay.
    region: Option<String>,
    /// The number of allocations at which the seed is full, if the operator has set one.
    capacity: Option<u32>,
    /// Whether the operator has the seed drained.
    draining: bool,
    /// The state of the seed's relay: `open`, `full`, `draining`, `failing` or `down`. `null` if the seed is private, is not approved,
    /// or is a server of this service.
    #[schema(example = "open")]
    state: Option<&'static str>,
    /// The allocations at the seed's relay; `null` if it does not report them.
    allocations: Option<u64>,
}

/// All seeds of a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedList {
    /// Ordered by name.
    items: Vec<SeedView>,
}

/// A seed that was changed.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedChanged {
    /// The seed after the change, or before it if it was deleted.
    seed: SeedView,
    /// A warning about this change.
    warning: Option<&'static str>,
    /// Whether this was a dry run, which has changed nothing.
    dry_run: bool,
    /// What the change does to the cluster and its connected nodes.
    effect: SeedEffect,
}

/// A seed as the operator wants it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeedBody {
    /// An IP address, or a DNS name of up to 253 characters.
    #[schema(example = "rendezvous.example.org")]
    host: String,
    /// The seed's control port.
    #[schema(minimum = 1, maximum = 65535, example = 8080)]
    #[serde(deserialize_with = "number::required")]
    port: u16,
    /// `PUBLIC` or `PRIVATE`; refused if its address says otherwise.
    #[schema(example = "PUBLIC")]
    network_type: Option<String>,
    /// The seed's `seed_key`, as its `/v1/status` shows it. If absent, the first key that the seed proves is pinned.
    public_key: Option<String>,
    /// Whether the operator approves the seed; true if absent.
    approved: Option<bool>,
    /// The region of the seed's relay. If absent it stays as it is; an empty text removes it.
    #[schema(pattern = "^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$", example = "eu")]
    region: Option<String>,
    /// The number of allocations at which the seed is full. If absent it stays as it is; 0 removes it.
    #[serde(default, deserialize_with = "number::whole")]
    #[schema(example = 5000)]
    capacity: Option<u32>,
}

/// Changes to a seed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeedChange {
    /// Whether the operator approves the seed.
    approved: bool,
}

/// A server's registration as a seed, signed with its seed key and with a join token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RegistrationBody {
    /// The name that the server wants as a seed.
    #[schema(example = "seed2")]
    name: String,
    /// An IP address, or a DNS name of up to 253 characters.
    #[schema(example = "rendezvous2.example.org")]
    host: String,
    /// The seed's control port.
    #[schema(minimum = 1, maximum = 65535, example = 8080)]
    #[serde(deserialize_with = "number::required")]
    port: u16,
    /// `PUBLIC` or `PRIVATE`; refused if its address says otherwise.
    #[schema(example = "PUBLIC")]
    network_type: Option<String>,
    /// The server's seed key.
    public_key: String,
    /// The id of the join token.
    token: String,
    /// When the registration was signed, by the clock that this server's `/v1/status` shows. Must be later than in the previous
    /// registration.
    #[serde(deserialize_with = "number::required")]
    issued_unix_ms: u64,
    /// The signature by the seed key.
    signature: String,
    /// The signature by the join token's key.
    token_signature: String,
}

impl SeedView {
    fn new(app: &App, cluster: &str, row: SeedRow) -> Self {
        let sites = &app.links.linker.sites;
        let cluster = app.service.cluster(cluster).ok();
        let link_error =
            cluster.as_ref().and_then(|cluster| app.links.linker.failure(&cluster.name, &row.addr.name));
        let relay = cluster.and_then(|cluster| sites.relays.of_seed(&cluster.name, &row));
        let state = relay.as_ref().map(|relay| state_name(relay.state));
        let state = state.or_else(|| (row.approved && sites.is_remote(&row)).then_some(DOWN));
        Self {
            name: row.addr.name.to_string(),
            host: row.addr.host.to_string(),
            port: row.addr.port,
            public: row.is_public,
            origin: row.origin.as_str(),
            approved: row.approved,
            network_type: row.declared.map(NetworkType::as_str),
            public_key: row.public_key.map(|key| key.to_string()),
            status: row.status.as_str(),
            reason: row.reason.map(meetpoint_proto::Code::as_str),
            hint: row.reason.map(meetpoint_proto::Code::hint),
            link_error,
            verified_unix_ms: row.verified_ms,
            created_unix_ms: row.created_ms,
            region: row.placement.region,
            capacity: row.placement.capacity,
            draining: row.is_draining,
            state,
            allocations: relay.as_ref().and_then(Relay::allocations),
        }
    }
}

impl SeedChanged {
    fn new(app: &App, cluster: &str, row: SeedRow, effect: SeedEffect, dry_run: bool) -> Self {
        let warning = (row.origin == SeedOrigin::Flag).then_some(FLAG_SEED_WARNING);
        Self { seed: SeedView::new(app, cluster, row), warning, dry_run, effect }
    }
}

/// Lists a cluster's seeds.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/seeds", tag = "seeds", operation_id = "list_seeds", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = SeedList, description = "The seeds")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<SeedList>, Problem> {
    let seeds = app.service.seeds(&cluster)?;
    Ok(Json(SeedList { items: seeds.into_iter().map(|row| SeedView::new(&app, &cluster, row)).collect() }))
}

/// Shows a seed.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "get_seed", security(("viewer" = []), ("admin" = [])),
    params(("name" = String, Path, description = "The seed's name")),
    responses(
        (status = OK, body = SeedView, description = "The seed")
    )
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Json<SeedView>, Problem> {
    Ok(Json(SeedView::new(&app, &cluster, app.service.seed(&cluster, &name)?)))
}

/// Adds a seed or replaces one.
///
/// A DYNAMIC cluster becomes PUBLIC with its first approved public seed.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "put_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name"), DryRunQuery),
    request_body = SeedBody,
    responses(
        (status = OK, body = SeedChanged, description = "Replaced, or a dry run"),
        (status = CREATED, body = SeedChanged, description = "Added")
    )
)]
pub(crate) async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Query(DryRunQuery { dry_run }): Query<DryRunQuery>,
    Body(body): Body<SeedBody>,
) -> Result<(StatusCode, Json<SeedChanged>), Problem> {
    let new = NewSeed {
        addr: seed_addr(&name, &body.host, body.port)?,
        declared: network_type(body.network_type.as_deref())?,
        public_key: body.public_key.as_deref().map(public_key).transpose()?,
        approved: body.approved.unwrap_or(true),
        placement: placement(body.region, body.capacity)?,
    };
    let baseline = Baseline::read(&app, &cluster).await?;
    if dry_run {
        let (row, effective) = app.service.preview_put_seed(UnixMs::now(), &cluster, new).await?;
        let effect = baseline.effect(effective).with_advice_for(&app, &row);
        return Ok((StatusCode::OK, Json(SeedChanged::new(&app, &cluster, row, effect, dry_run))));
    }
    let (row, is_new) = app.service.put_seed(UnixMs::now(), &actor, &cluster, new).await?;
    let effect = baseline.effect(app.service.cluster(&cluster)?.effective).with_advice_for(&app, &row);
    Ok((created(is_new), Json(SeedChanged::new(&app, &cluster, row, effect, dry_run))))
}

/// Approves a seed, or takes the approval back.
#[utoipa::path(
    patch, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "change_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name"), DryRunQuery),
    request_body = SeedChange,
    responses(
        (status = OK, body = SeedChanged, description = "Changed, or a dry run")
    )
)]
pub(crate) async fn change(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Query(DryRunQuery { dry_run }): Query<DryRunQuery>,
    Body(change): Body<SeedChange>,
) -> Result<Json<SeedChanged>, Problem> {
    let baseline = Baseline::read(&app, &cluster).await?;
    let (row, effective) = if dry_run {
        app.service.preview_approve_seed(&cluster, &name, change.approved)?
    } else {
        let row = app.service.approve_seed(UnixMs::now(), &actor, &cluster, &name, change.approved).await?;
        (row, app.service.cluster(&cluster)?.effective)
    };
    Ok(Json(SeedChanged::new(&app, &cluster, row, baseline.effect(effective), dry_run)))
}

/// Deletes a seed.
///
/// A DYNAMIC cluster becomes PRIVATE with its last public one.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "delete_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name"), DryRunQuery),
    responses(
        (status = OK, body = SeedChanged, description = "Deleted, or a dry run")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Query(DryRunQuery { dry_run }): Query<DryRunQuery>,
) -> Result<Json<SeedChanged>, Problem> {
    let baseline = Baseline::read(&app, &cluster).await?;
    let (row, effective) = if dry_run {
        app.service.preview_delete_seed(&cluster, &name)?
    } else {
        let row = app.service.delete_seed(UnixMs::now(), &actor, &cluster, &name).await?;
        (row, app.service.cluster(&cluster)?.effective)
    };
    Ok(Json(SeedChanged::new(&app, &cluster, row, baseline.effect(effective), dry_run)))
}

/// A server registers itself as a seed.
///
/// It needs no admin token: it signs with its seed key and with a join token. The cluster does not depend on it until the operator
/// approves it.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/seeds", tag = "seeds", operation_id = "register_seed",
    request_body = RegistrationBody,
    responses(
        (status = OK, body = SeedView, description = "The seed was registered already; this is its current state"),
        (status = CREATED, body = SeedView, description = "Registered")
    )
)]
pub(crate) async fn register(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(cluster): Path<String>,
    Body(body): Body<RegistrationBody>,
) -> Result<(StatusCode, Json<SeedView>), Response> {
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;
    let signed =
        body.read(&cluster, app.keys.seed_identity.public_key()).map_err(IntoResponse::into_response)?;
    let done = app.service.register_seed(UnixMs::now(), &cluster, source.ip(), signed).await;
    let (row, is_new) = done.map_err(|error| Problem::from(error).into_response())?;
    // The error can name this network's proxy, which is only for operators to see.
    let seed = SeedView { link_error: None, ..SeedView::new(&app, &cluster, row) };
    Ok((created(is_new), Json(seed)))
}

impl RegistrationBody {
    fn read(self, cluster: &str, audience: PublicKey) -> Result<SignedRegistration, Problem> {
        let token: TokenId = self.token.parse().map_err(|error| invalid("token", &error))?;
        let registration = Registration {
            cluster: cluster.to_owned(),
            audience,
            seed: seed_addr(&self.name, &self.host, self.port)?,
            declared: network_type(self.network_type.as_deref())?,
            public_key: public_key(&self.public_key)?,
            token,
            issued_unix_ms: self.issued_unix_ms,
        };
        let by_seed: Signature = self.signature.parse().map_err(|error| invalid("signature", &error))?;
        let by_token: Signature =
            self.token_signature.parse().map_err(|error| invalid("token_signature", &error))?;
        Ok(SignedRegistration { registration, by_seed, by_token })
    }
}

const fn created(is_new: bool) -> StatusCode {
    if is_new { StatusCode::CREATED } else { StatusCode::OK }
}

pub(crate) fn seed_addr(name: &str, host: &str, port: u16) -> Result<SeedAddr, Problem> {
    if port == 0 {
        return Err(invalid("port", &"from 1 to 65535"));
    }
    Ok(SeedAddr {
        name: name.parse().map_err(|error| invalid("name", &error))?,
        // An IPv6 address needs no brackets here, because no port follows.
        host: match host.parse::<std::net::Ipv6Addr>() {
            Ok(v6) => meetpoint_proto::seed::Host::Ip(v6.into()),
            Err(_) => host.parse().map_err(|error| invalid("host", &error))?,
        },
        port,
    })
}

pub(crate) fn placement(region: Option<String>, capacity: Option<u32>) -> Result<Placement, Problem> {
    // Regions have the syntax of names.
    if let Some(region) = region.as_deref().filter(|region| !region.is_empty()) {
        region.parse::<SeedName>().map_err(|error| invalid("region", &error))?;
    }
    Ok(Placement { region, capacity })
}

fn network_type(text: Option<&str>) -> Result<Option<NetworkType>, Problem> {
    text.map(|text| text.parse().map_err(|error| invalid("network_type", &error))).transpose()
}

fn public_key(text: &str) -> Result<PublicKey, Problem> {
    let key: PublicKey = text.parse().map_err(|error| invalid("public_key", &error))?;
    key.key().map_err(|error| invalid("public_key", &error))?;
    Ok(key)
}

pub(crate) fn invalid(field: &str, error: &dyn std::fmt::Display) -> Problem {
    Problem::new(ProblemCode::Invalid, format!("{field}: {error}"))
}
