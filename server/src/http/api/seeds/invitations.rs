//! REST: invites a public machine to be a seed.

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

/// A seed to invite.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSeedInvitation {
    /// The seed's name. A seed that has it already is replaced when the invitation is used.
    #[schema(example = "cloud")]
    name: String,
    /// The machine's public IP address or DNS name, which this server dials. If absent, the seed dials this server. If this server
    /// is not public either, register the seed's address once it is known.
    #[schema(example = "seed.example.org")]
    host: Option<String>,
    /// The TCP port at that host; 8080 if absent.
    #[serde(default = "default_port", deserialize_with = "number::required")]
    #[schema(minimum = 1, maximum = 65535, example = 8080)]
    port: u16,
    /// The region of the seed's relay. If absent it stays as it is; an empty text removes it.
    #[schema(pattern = "^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$", example = "eu")]
    region: Option<String>,
    /// The number of allocations at which the seed is full. If absent it stays as it is; 0 removes it.
    #[serde(default, deserialize_with = "number::whole")]
    #[schema(example = 5000)]
    capacity: Option<u32>,
}

const fn default_port() -> u16 {
    DEFAULT_HTTP.port()
}

/// A seed's invitation. It is shown here only.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedSeedInvitation {
    /// The invitation's id as a join token. Revoking that token, or deleting the seed, withdraws the invitation.
    id: String,
    /// The argument of `meetpoint seed`. It enrols one machine.
    invitation: String,
    /// When the invitation expires.
    expires_unix_ms: Option<i64>,
    /// The line for a machine that has the Docker image.
    docker: String,
    /// The line that installs the program from this server and starts the seed as a service; `null` if this server is not public.
    install: Option<String>,
    /// Neither side knows an address of the other, so the seed has to be registered with its address too.
    needs_address: bool,
}

/// Invites a public machine to be a seed.
///
/// The seed gives the cluster STUN, a relay and a way in, and holds none of this server's secrets. It counts from its first link on.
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
        return Err(invalid("name", &"that seed is this server; choose another name"));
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

/// The `docker run` command for a seed. A non-default port is passed to the image's health check, and a port
/// below 1024 needs root on the host's network.
fn docker_line(invitation: &str, port: Option<u16>) -> String {
    let other = port.filter(|port| *port != default_port());
    let health =
        other.map(|port| format!(" --env MEETPOINT_SERVER=http://127.0.0.1:{port}")).unwrap_or_default();
    let user = if other.is_some_and(|port| port < 1024) { " --user 0" } else { "" };
    format!(
        "docker run --detach --name meetpoint-seed --restart unless-stopped --network host --volume meetpoint-seed:/data{health}{user} \
         meetpoint seed {invitation}"
    )
}
