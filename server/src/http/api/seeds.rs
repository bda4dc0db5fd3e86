//! REST endpoints for managing a cluster's seeds (the servers that act as its entry points),
//! including seed self-registration.
//!
//! The handlers parse the request and call the service, which validates and commits the change.
//! When an operator changes a seed, the response includes a [`SeedEffect`] that predicts the impact
//! on connected nodes. If the change makes the cluster public, nodes start discovering their public
//! addresses in the background after the commit.

pub(crate) mod drain;
mod effect;
pub(crate) mod invitations;
pub(crate) mod proof;
mod query;

use std::net::{Ipv6Addr, SocketAddr};
use std::time::Instant;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use meetpoint_proto::id::TokenId;
use meetpoint_proto::seed::Host;
use meetpoint_proto::vouch::Registration;
use meetpoint_proto::{NetworkType, PublicKey, SeedAddr, SeedName, Signature, number};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;
use crate::seeds::relays::{DOWN, Relay, state_name};
use crate::service::{NewSeed, SignedRegistration};
use crate::store::seeds::{Placement, SeedRow};
use crate::util::clock::UnixMs;

use effect::{Baseline, SeedEffect};
use query::DryRunQuery;

/// The warning returned when an operator changes a seed configured with `--seed`.
const FLAG_SEED_WARNING: &str = "this seed is configured with --seed, so the change will be reverted at the \
                                 next restart unless you also update that flag";

/// The hint for a body that is not a registration, which is most likely an operator's.
const REGISTRATION_HINT: &str = "to add a seed, send its host and port with PUT to \
                                 /v1/clusters/{cluster}/seeds/{name}; POST is only for servers that register themselves";

/// A seed: a rendezvous server that is registered as an entry point to a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedView {
    /// The seed's name, which is unique within the cluster.
    #[schema(example = "seed1")]
    name: String,
    /// The seed's IP address or DNS name.
    #[schema(example = "rendezvous.example.org")]
    host: String,
    /// The seed's control port.
    #[schema(example = 8080)]
    port: u16,
    /// Whether the seed is considered publicly reachable.
    public: bool,
    /// How the seed was registered: with a command-line flag (`flag`), by an operator (`operator`)
    /// or by the seed itself (`self`). Changing a flag's seed with PUT makes it the operator's.
    #[schema(example = "operator")]
    origin: &'static str,
    /// Whether an operator has approved the seed. Only approved seeds affect the cluster's
    /// effective network type.
    approved: bool,
    /// The seed's declared network type: `PUBLIC`, `PRIVATE`, or `null` if none was declared.
    #[schema(example = "PUBLIC")]
    network_type: Option<&'static str>,
    /// The seed's public key. The server at this address must prove that it holds the matching
    /// private key.
    public_key: Option<String>,
    /// The seed's verification status: `unverified`, `up`, `down` or `refused`.
    #[schema(example = "up")]
    status: &'static str,
    /// A stable code that explains why the seed is not `up`.
    #[schema(example = "seed_unreachable")]
    reason: Option<&'static str>,
    /// A suggested fix for the problem in `reason`.
    hint: Option<&'static str>,
    /// The error from the server's most recent attempt to connect to the seed. `null` if the seed
    /// is connected or if the server does not dial it.
    link_error: Option<String>,
    /// When the seed was last verified, in milliseconds since the Unix epoch.
    verified_unix_ms: Option<i64>,
    /// When the seed was registered, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// The region of the seed's relay.
    region: Option<String>,
    /// The number of allocations at which the seed's relay is considered full, if configured.
    #[schema(format = Int64)]
    capacity: Option<u32>,
    /// Whether an operator has put the seed into the draining state.
    draining: bool,
    /// Whether the server relays between the cluster's nodes while this seed is approved and
    /// public.
    relay: bool,
    /// The state of the seed's relay: `open`, `full`, `draining`, `failing` or `down`. `null` if
    /// the seed is private, is not approved or verified yet, or points to this server or a replica.
    #[schema(example = "open")]
    state: Option<&'static str>,
    /// The number of allocations on the seed's relay. `null` if the seed does not report a count.
    allocations: Option<u64>,
}

/// The seeds of a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedList {
    /// The seeds, sorted by name.
    items: Vec<SeedView>,
}

/// The result of adding, updating or deleting a seed.
#[derive(Serialize, ToSchema)]
pub(crate) struct SeedChanged {
    /// The updated seed, or its previous state if it was deleted.
    seed: SeedView,
    /// A warning about the change, if any.
    warning: Option<&'static str>,
    /// Whether this was a dry run. If `true`, nothing was changed.
    dry_run: bool,
    /// The effect of the change on the cluster and its connected nodes.
    effect: SeedEffect,
}

/// The desired configuration of a seed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeedBody {
    /// The seed's IP address, or a DNS name of up to 253 characters.
    #[schema(example = "rendezvous.example.org")]
    host: String,
    /// The seed's control port.
    #[schema(minimum = 1, maximum = 65535, example = 8080)]
    #[serde(deserialize_with = "number::required")]
    port: u16,
    /// The seed's network type: `PUBLIC` or `PRIVATE`. The request is rejected if the type
    /// contradicts the seed's address.
    #[schema(example = "PUBLIC")]
    network_type: Option<String>,
    /// The seed key, as reported in the `seed_key` field of the seed's `/v1/status` endpoint. If
    /// omitted, the key is pinned the first time the seed is verified.
    public_key: Option<String>,
    /// Whether the seed is approved. Defaults to `true`.
    approved: Option<bool>,
    /// The region of the seed's relay. Omit the field to keep the current region, or send an empty
    /// string to clear it.
    #[schema(pattern = "^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$", example = "eu")]
    region: Option<String>,
    /// The number of allocations at which the seed's relay is considered full. Omit the field to
    /// keep the current value, or send 0 to clear it.
    #[serde(default, deserialize_with = "number::whole")]
    #[schema(format = Int64, maximum = 4_294_967_295_u32, example = 5000)]
    capacity: Option<u32>,
    /// Whether the server relays between this cluster's nodes when they have no direct path. Set
    /// this on the seed that is the server's own public address. The relay uses the control port,
    /// and the cluster also starts to admit nodes without UDP (`admit_relayed`). If the server or
    /// a seed runs a TURN relay, nodes use that instead. Omit the field to keep the current value,
    /// which is `false` for a new seed.
    #[schema(example = true)]
    relay: Option<bool>,
}

/// A request to change whether a seed is approved.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeedChange {
    /// Whether the seed is approved.
    approved: bool,
}

/// A server's request to register as a seed. It is signed with both the server's seed key and a
/// join token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RegistrationBody {
    /// The requested seed name.
    #[schema(example = "seed2")]
    name: String,
    /// The seed's IP address, or a DNS name of up to 253 characters.
    #[schema(example = "rendezvous2.example.org")]
    host: String,
    /// The seed's control port.
    #[schema(minimum = 1, maximum = 65535, example = 8080)]
    #[serde(deserialize_with = "number::required")]
    port: u16,
    /// The seed's network type: `PUBLIC` or `PRIVATE`. The request is rejected if the type
    /// contradicts the seed's address.
    #[schema(example = "PUBLIC")]
    network_type: Option<String>,
    /// The seed key of the registering server.
    public_key: String,
    /// The ID of the join token.
    token: String,
    /// When the request was signed, in milliseconds since the Unix epoch. Use the receiving
    /// server's clock, as reported by `/v1/status`. The timestamp must be later than that of the
    /// previous registration.
    #[serde(deserialize_with = "number::required")]
    issued_unix_ms: u64,
    /// The signature created with the seed key.
    signature: String,
    /// The signature created with the join token's key.
    token_signature: String,
}

impl SeedView {
    /// Combines a stored seed with the live state of its link and relay.
    fn new(app: &App, cluster: &str, row: SeedRow) -> Self {
        let linker = &app.links.linker;
        let cluster = app.service.cluster(cluster).ok();
        let link_error = cluster.as_ref().and_then(|cluster| linker.failure(&cluster.name, &row.addr.name));

        let relay = cluster.and_then(|cluster| linker.sites.relays.of_seed(&cluster.name, &row));
        let state = match &relay {
            Some(relay) => Some(state_name(relay.state)),
            None if row.approved && !row.is_unidentified() && linker.sites.is_remote(&row) => Some(DOWN),
            None => None,
        };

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
            relay: row.relay,
            state,
            allocations: relay.as_ref().and_then(Relay::allocations),
        }
    }
}

impl SeedChanged {
    fn new(app: &App, cluster: &str, row: SeedRow, effect: SeedEffect, dry_run: bool) -> Self {
        let warning = app.service.is_configured_seed(&row).then_some(FLAG_SEED_WARNING);
        Self { seed: SeedView::new(app, cluster, row), warning, dry_run, effect }
    }
}

/// List the seeds of a cluster
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/seeds", tag = "seeds", operation_id = "list_seeds", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = SeedList, description = "The cluster's seeds")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<SeedList>, Problem> {
    let seeds = app.service.seeds(&cluster)?;
    let items = seeds.into_iter().map(|row| SeedView::new(&app, &cluster, row)).collect();
    Ok(Json(SeedList { items }))
}

/// Get a seed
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
    let row = app.service.seed(&cluster, &name)?;
    Ok(Json(SeedView::new(&app, &cluster, row)))
}

/// Add or replace a seed
///
/// When a `DYNAMIC` cluster gets its first approved public seed, its effective network type changes
/// to `PUBLIC`. Add `"relay": true` to also connect the nodes that have no direct path.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "put_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name"), DryRunQuery),
    request_body = SeedBody,
    responses(
        (status = OK, body = SeedChanged, description = "The seed was replaced, or the request was a dry run"),
        (status = CREATED, body = SeedChanged, description = "The seed was added")
    )
)]
pub(crate) async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Query(DryRunQuery { dry_run }): Query<DryRunQuery>,
    Replacement { body, .. }: Replacement<SeedBody, SeedView>,
) -> Result<(StatusCode, Json<SeedChanged>), Problem> {
    let new = NewSeed {
        addr: seed_addr(&name, &body.host, body.port)?,
        declared: parse_network_type(body.network_type.as_deref())?,
        public_key: body.public_key.as_deref().map(parse_public_key).transpose()?,
        approved: body.approved.unwrap_or(true),
        placement: placement(body.region, body.capacity)?,
        relay: body.relay,
    };

    let baseline = Baseline::read(&app, &cluster, &name).await?;
    if dry_run {
        let (row, effective) = app.service.preview_put_seed(UnixMs::now(), &cluster, new).await?;
        let effect = baseline.effect(effective, Some(&row)).with_hairpin_hint(&app, &row);
        return Ok((StatusCode::OK, Json(SeedChanged::new(&app, &cluster, row, effect, dry_run))));
    }

    let (row, is_new) = app.service.put_seed(UnixMs::now(), &actor, &cluster, new).await?;
    baseline.stop_admitting_relayed(&app, &actor, &cluster).await?;
    let effective = app.service.cluster(&cluster)?.effective;
    let effect = baseline.effect(effective, Some(&row)).with_hairpin_hint(&app, &row);
    Ok((upsert_status(is_new), Json(SeedChanged::new(&app, &cluster, row, effect, dry_run))))
}

/// Approve a seed or withdraw its approval
#[utoipa::path(
    patch, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "change_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name"), DryRunQuery),
    request_body = SeedChange,
    responses(
        (status = OK, body = SeedChanged, description = "The seed was updated, or the request was a dry run")
    )
)]
pub(crate) async fn change(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Query(DryRunQuery { dry_run }): Query<DryRunQuery>,
    Body(change): Body<SeedChange>,
) -> Result<Json<SeedChanged>, Problem> {
    let baseline = Baseline::read(&app, &cluster, &name).await?;
    let (row, effective) = if dry_run {
        app.service.preview_approve_seed(&cluster, &name, change.approved)?
    } else {
        let row = app.service.approve_seed(UnixMs::now(), &actor, &cluster, &name, change.approved).await?;
        baseline.stop_admitting_relayed(&app, &actor, &cluster).await?;
        (row, app.service.cluster(&cluster)?.effective)
    };

    let effect = baseline.effect(effective, Some(&row));
    Ok(Json(SeedChanged::new(&app, &cluster, row, effect, dry_run)))
}

/// Delete a seed
///
/// If you delete the last public seed of a `DYNAMIC` cluster, its effective network type changes to
/// `PRIVATE`.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/seeds/{name}", tag = "seeds", operation_id = "delete_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name"), DryRunQuery),
    responses(
        (status = OK, body = SeedChanged, description = "The seed was deleted, or the request was a dry run")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Query(DryRunQuery { dry_run }): Query<DryRunQuery>,
) -> Result<Json<SeedChanged>, Problem> {
    let baseline = Baseline::read(&app, &cluster, &name).await?;
    let (row, effective) = if dry_run {
        app.service.preview_delete_seed(&cluster, &name)?
    } else {
        let row = app.service.delete_seed(UnixMs::now(), &actor, &cluster, &name).await?;
        baseline.stop_admitting_relayed(&app, &actor, &cluster).await?;
        (row, app.service.cluster(&cluster)?.effective)
    };

    Ok(Json(SeedChanged::new(&app, &cluster, row, baseline.effect(effective, None), dry_run)))
}

/// Register the calling server as a seed
///
/// Only servers call this operation. To add a seed yourself, use
/// `PUT /v1/clusters/{cluster}/seeds/{name}`.
///
/// No admin token is required, because the request is signed with the server's seed key and a join
/// token. The cluster does not rely on the new seed until an operator approves it.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/seeds", tag = "seeds", operation_id = "register_seed",
    request_body = RegistrationBody,
    responses(
        (status = OK, body = SeedView, description = "The seed was already registered. The response contains its current state"),
        (status = CREATED, body = SeedView, description = "The seed was registered")
    )
)]
pub(crate) async fn register(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(cluster): Path<String>,
    body: Result<Body<RegistrationBody>, Problem>,
) -> Result<(StatusCode, Json<SeedView>), Response> {
    let Body(body) = body.map_err(|problem| problem.with_hint(REGISTRATION_HINT).into_response())?;
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;

    let audience = app.keys.seed_identity.public_key();
    let signed = body.parse(&cluster, audience).map_err(IntoResponse::into_response)?;
    let result = app.service.register_seed(UnixMs::now(), &cluster, source.ip(), signed).await;
    let (row, is_new) = result.map_err(|error| Problem::from(error).into_response())?;

    // A link error can reveal the address of this server's outbound proxy, which only operators
    // should see.
    let seed = SeedView { link_error: None, ..SeedView::new(&app, &cluster, row) };
    Ok((upsert_status(is_new), Json(seed)))
}

impl RegistrationBody {
    /// Parses the request into a registration. `audience` is the public key of the server it is
    /// addressed to. The service verifies the signatures later.
    fn parse(self, cluster: &str, audience: PublicKey) -> Result<SignedRegistration, Problem> {
        let token: TokenId = self.token.parse().map_err(|error| invalid("token", &error))?;
        let registration = Registration {
            cluster: cluster.to_owned(),
            audience,
            seed: seed_addr(&self.name, &self.host, self.port)?,
            declared: parse_network_type(self.network_type.as_deref())?,
            public_key: parse_public_key(&self.public_key)?,
            token,
            issued_unix_ms: self.issued_unix_ms,
        };

        let by_seed: Signature = self.signature.parse().map_err(|error| invalid("signature", &error))?;
        let by_token: Signature =
            self.token_signature.parse().map_err(|error| invalid("token_signature", &error))?;

        Ok(SignedRegistration { registration, by_seed, by_token })
    }
}

const fn upsert_status(is_new: bool) -> StatusCode {
    if is_new { StatusCode::CREATED } else { StatusCode::OK }
}

/// Parses and validates the name, host and port of a seed.
pub(crate) fn seed_addr(name: &str, host: &str, port: u16) -> Result<SeedAddr, Problem> {
    if port == 0 {
        return Err(invalid("port", &"must be between 1 and 65535, got 0"));
    }

    let name = name.parse().map_err(|error| invalid("name", &error))?;
    // The port is a separate field, so an IPv6 address is accepted without brackets.
    let host = match host.parse::<Ipv6Addr>() {
        Ok(ip) => Host::Ip(ip.into()),
        Err(_) if host.contains([':', '/']) && !host.ends_with(']') => {
            let reason = "must be an IP address or DNS name without a scheme or port; set the port in `port`";
            return Err(invalid("host", &reason));
        }
        Err(_) => host.parse().map_err(|error| invalid("host", &error))?,
    };

    Ok(SeedAddr { name, host, port })
}

/// Validates the region and combines it with the capacity.
pub(crate) fn placement(region: Option<String>, capacity: Option<u32>) -> Result<Placement, Problem> {
    // Regions use the same syntax as seed names. An empty string clears the region.
    if let Some(region) = &region
        && !region.is_empty()
    {
        region.parse::<SeedName>().map_err(|error| invalid("region", &error))?;
    }

    Ok(Placement { region, capacity })
}

fn parse_network_type(text: Option<&str>) -> Result<Option<NetworkType>, Problem> {
    text.map(|text| text.parse().map_err(|error| invalid("network_type", &error))).transpose()
}

/// Parses a seed key and checks that it is a valid Ed25519 public key.
fn parse_public_key(text: &str) -> Result<PublicKey, Problem> {
    let key: PublicKey = text.parse().map_err(|error| invalid("public_key", &error))?;
    key.key().map_err(|error| invalid("public_key", &error))?;
    Ok(key)
}

/// Builds the error response for a request field with an invalid value.
pub(crate) fn invalid(field: &str, error: &dyn std::fmt::Display) -> Problem {
    Problem::new(ProblemCode::Invalid, format!("{field}: {error}"))
}
