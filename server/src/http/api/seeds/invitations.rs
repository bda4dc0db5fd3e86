//! Endpoint for inviting a publicly reachable machine to become a seed.

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use meetpoint_proto::number;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{invalid, placement, seed_addr};
use crate::config::DEFAULT_HTTP;
use crate::http::App;
use crate::http::api::join_tokens::invitations::address;
use crate::http::middleware::extract::{Admin, Body, Path};
use crate::http::middleware::problem::Problem;
use crate::relay::seed_link::invitation::SeedInvitation;
use crate::service::ServiceError;
use crate::store::seeds::SeedRow;
use crate::types::invitation::Lines;
use crate::util::clock::UnixMs;
use crate::util::random;

/// A request to invite a machine to become a seed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSeedInvitation {
    /// The seed's name. If a seed with this name already exists, it is replaced when the invitation
    /// is used.
    #[schema(pattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$", example = "cloud")]
    name: String,
    /// The machine's public IP address or DNS name. If set, this server connects to the seed. If
    /// omitted, the seed connects to this server.
    ///
    /// If you omit it and this server is not publicly reachable, you must register the seed's
    /// address later, once you know it.
    #[schema(example = "seed.example.org")]
    host: Option<String>,
    /// The TCP port on `host`. Defaults to 8080.
    #[serde(default = "default_port", deserialize_with = "number::required")]
    #[schema(minimum = 1, maximum = 65535, example = 8080)]
    port: u16,
    /// The region of the seed's relay. Omit the field to keep the current region, or send an empty
    /// string to clear it.
    #[schema(pattern = "^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$", example = "eu")]
    region: Option<String>,
    /// The number of allocations at which the seed's relay is considered full. Omit the field to
    /// keep the current value, or send 0 to clear it.
    #[serde(default, deserialize_with = "number::whole")]
    #[schema(format = Int64, maximum = 4_294_967_295_u32, example = 5000)]
    capacity: Option<u32>,
}

const fn default_port() -> u16 {
    DEFAULT_HTTP.port()
}

/// A newly created seed invitation. It cannot be retrieved later.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedSeedInvitation {
    /// The invitation's join token ID. To withdraw the invitation, revoke this token or delete the
    /// seed.
    id: String,
    /// The invitation, to be used as the argument of `meetpoint seed`. It can enroll only one
    /// machine.
    invitation: String,
    /// When the invitation expires, in milliseconds since the Unix epoch.
    expires_unix_ms: Option<i64>,
    /// The command that starts the seed on a machine that has the Meetpoint Docker image.
    docker: String,
    /// The command that installs Meetpoint from this server and starts the seed as a service.
    /// `null` if this server is not publicly reachable.
    install: Option<String>,
    /// Whether you still need to register the seed's address. This is `true` if neither the server
    /// nor the seed knows how to reach the other.
    needs_address: bool,
}

/// Invite a public machine to become a seed
///
/// The seed provides the cluster with STUN, a relay and a public entry point. It does not receive
/// any of this server's secrets. The seed becomes active when it first establishes a connection
/// with this server.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/seeds/invitations", tag = "seeds", operation_id = "invite_seed", security(("admin" = [])),
    request_body = NewSeedInvitation,
    responses(
        (status = CREATED, body = CreatedSeedInvitation, description = "The new invitation")
    )
)]
pub(crate) async fn create(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
    headers: HeaderMap,
    Body(body): Body<NewSeedInvitation>,
) -> Result<(StatusCode, Json<CreatedSeedInvitation>), Problem> {
    let cluster = app.service.cluster(&cluster)?;
    let sites = &app.links.linker.sites;
    let is_home = |seed: &&SeedRow| seed.approved && seed.is_public && !sites.is_remote(seed);
    let known = cluster.seed(&body.name).filter(|seed| seed.is_public);
    if known.as_ref().is_some_and(is_home) {
        return Err(invalid(
            "name",
            &"already used by a seed that points to this server; choose another name",
        ));
    }
    let placement = placement(body.region, body.capacity)?;
    let given = body.host.map(|host| seed_addr(&body.name, &host, body.port)).transpose()?;
    let addr = given.or(known.map(|seed| seed.addr.clone()));
    let invitation = SeedInvitation {
        secret: random::bytes().map_err(ServiceError::from)?,
        cluster: cluster.name.clone(),
        cluster_key: cluster.public_key(),
        name: body.name.parse().map_err(|error| invalid("name", &error))?,
        port: addr.as_ref().map(|addr| addr.port),
        home: cluster.seeds.iter().find(is_home).map(|seed| seed.addr.clone()),
    };
    let text = invitation.reveal();
    let mut install = None;
    if let Some(home) = &invitation.home {
        let url = format!("https://{}:{}", home.host, home.port);
        let server =
            address::find(&app, &cluster, Some(&url), &headers, app.keys.identity.fingerprint()).await?;
        install = Some(Lines::install_seed(server, &text).text());
    }
    let token = app.service.invite_seed(UnixMs::now(), &actor, &invitation, addr, placement).await?;
    let created = CreatedSeedInvitation {
        id: token.id.to_string(),
        expires_unix_ms: token.expires_ms,
        docker: docker_line(&text, invitation.port),
        install,
        needs_address: invitation.port.is_none() && invitation.home.is_none(),
        invitation: text,
    };
    Ok((StatusCode::CREATED, Json(created)))
}

/// The `docker run` command for a seed. A non-default port is passed to the image's health check.
/// A port below 1024 requires a capability, and Docker only grants capabilities to root. Root
/// then needs two more capabilities, because the files in the volume belong to the image's user.
fn docker_line(invitation: &str, port: Option<u16>) -> String {
    let other = port.filter(|port| *port != default_port());
    let health =
        other.map(|port| format!(" --env MEETPOINT_SERVER=http://127.0.0.1:{port}")).unwrap_or_default();
    let is_privileged = other.is_some_and(|port| port < 1024);
    let user = if is_privileged {
        " --user 0 --cap-add NET_BIND_SERVICE --cap-add CHOWN --cap-add DAC_OVERRIDE"
    } else {
        ""
    };

    format!(
        "docker run --detach --name meetpoint-seed --restart unless-stopped --network host \
         --log-driver json-file --log-opt max-size=10m --log-opt max-file=5 \
         --read-only --cap-drop ALL --security-opt no-new-privileges \
         --volume meetpoint-seed:/data{health}{user} meetpoint seed {invitation}"
    )
}
