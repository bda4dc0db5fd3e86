//! REST API error codes, each with an HTTP status, a hint and an explanation.
//!
//! Error responses, the pages under `/problems` and the examples in the OpenAPI specification are
//! all generated from this table.

use axum::http::StatusCode;
use meetpoint_proto::Code;

/// Defines [`ProblemCode`]. `rule` names the wire code of the seed rule that a problem stands for.
macro_rules! problems {
    ($(
        $variant:ident = $status:ident, $code:literal {
            meaning: $meaning:literal,
            causes: [$($cause:literal),+ $(,)?],
            hint: $hint:literal,
            $(rule: $rule:ident,)?
        }
    )+) => {
        /// The reason why a REST request was refused. Its text form is part of the contract.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum ProblemCode { $($variant),+ }

        impl ProblemCode {
            pub(crate) const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The problem for a violated rule about seeds.
            pub(crate) const fn of_rule(rule: Code) -> Self {
                match rule {
                    $($(Code::$rule => Self::$variant,)?)+
                    _ => Self::Invalid,
                }
            }

            pub(crate) const fn status(self) -> StatusCode {
                match self { $(Self::$variant => StatusCode::$status),+ }
            }

            pub(crate) const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $code),+ }
            }

            /// The URI of the problem's page, relative to this server (RFC 9457, section 3.1.1).
            pub(crate) const fn type_uri(self) -> &'static str {
                match self { $(Self::$variant => concat!("/problems/", $code)),+ }
            }

            /// The advice that each answer carries.
            pub(crate) const fn hint(self) -> &'static str {
                match self { $(Self::$variant => $hint),+ }
            }

            /// The explanation on the problem's page.
            pub(crate) const fn meaning(self) -> &'static str {
                match self { $(Self::$variant => $meaning),+ }
            }

            /// The likely causes on the problem's page.
            pub(crate) const fn causes(self) -> &'static [&'static str] {
                match self { $(Self::$variant => &[$($cause),+]),+ }
            }
        }
    };
}

problems! {
    BadRequest = BAD_REQUEST, "bad_request" {
        meaning: "The request is malformed.",
        causes: [
            "The path is not valid UTF-8 after percent-decoding.",
            "A proxy or script generated an invalid request.",
        ],
        hint: "check the request against the API specification at /openapi.yaml",
    }
    BadJson = BAD_REQUEST, "bad_json" {
        meaning: "The request body is not valid JSON.",
        causes: [
            "A quote, comma or brace is missing.",
            "The shell stripped the quotes. Wrap the body in single quotes.",
            "The body is empty.",
        ],
        hint: "send a single JSON object, nested at most 127 levels deep",
    }
    BadQuery = BAD_REQUEST, "bad_query" {
        meaning: "A query parameter is unknown or has an invalid value.",
        causes: [
            "The parameter name is misspelled.",
            "A number or event type contains a typo.",
            "A token was passed in the URL. Never put tokens in URLs.",
        ],
        hint: "check the query parameters against the API specification at /openapi.yaml",
    }
    BadLimit = BAD_REQUEST, "bad_limit" {
        meaning: "The page size is out of range.",
        causes: ["`limit` is 0 or greater than 500. Use pagination to fetch longer lists."],
        hint: "set `limit` to a value from 1 to 500",
    }
    BadCursor = BAD_REQUEST, "bad_cursor" {
        meaning: "The pagination cursor is not valid for this list.",
        causes: [
            "The `after` value was taken from a different list.",
            "The cursor was truncated or encoded twice.",
        ],
        hint: "set `after` to the exact `next` value from the previous page, or omit it",
    }
    BadEventId = BAD_REQUEST, "bad_event_id" {
        meaning: "The event ID is invalid.",
        causes: [
            "The value of `after` or Last-Event-ID is not an event's `id` or `seq`.",
            "The value was truncated.",
        ],
        hint: "set `after` or Last-Event-ID to the `id` or `seq` of an event, or omit it",
    }
    BadNodeId = BAD_REQUEST, "bad_node_id" {
        meaning: "The node ID in the path is invalid.",
        causes: [
            "The node's name was used instead of its ID.",
            "The ID was truncated or written in uppercase.",
        ],
        hint: "use the full node ID, which is 52 lowercase base32 characters",
    }
    BadTokenId = BAD_REQUEST, "bad_token_id" {
        meaning: "The join token ID in the path is invalid.",
        causes: [
            "The token itself was used instead of its ID. Never put a token in a URL. If the URL \
             was logged, revoke the token.",
            "The ID was truncated.",
        ],
        hint: "use the token's ID (16 lowercase base32 characters), not the token itself",
    }
    Unauthorized = UNAUTHORIZED, "unauthorized" {
        meaning: "The API token is missing or not recognized.",
        causes: [
            "The Authorization header is missing.",
            "The token was issued by another server, has expired, or was replaced or revoked.",
            "The token was copied with an extra space or line break.",
            "The authorization scheme is not `Bearer`.",
        ],
        hint: "send `Authorization: Bearer TOKEN` with the admin token, or the viewer token for \
             read-only access; both are stored in the server's data directory",
    }
    AdminNetwork = FORBIDDEN, "admin_network" {
        meaning: "The server does not accept API tokens from your address.",
        causes: [
            "Your address is not in `--admin-network`. It may have changed, or be an IPv6 address.",
            "The request passed through a reverse proxy that is not in `--trusted-proxy`.",
        ],
        hint: "connect from an allowed network or from the server's own machine, or add your network to \
             --admin-network",
    }
    Forbidden = FORBIDDEN, "forbidden" {
        meaning: "The token is valid, but does not have permission for this operation.",
        causes: [
            "The viewer token was used for a write operation.",
            "The token is missing a required scope, or is restricted to one cluster.",
        ],
        hint: "use the admin token, or a token with the required scope and cluster; the viewer token is \
             read-only",
    }
    BadForwarded = BAD_REQUEST, "bad_forwarded" {
        meaning: "A trusted proxy reported two conflicting client addresses, so neither can be used.",
        causes: [
            "The proxy sets X-Forwarded-For but also forwards the client's Forwarded header, or vice versa.",
        ],
        hint: "configure the trusted proxy to set either X-Forwarded-For or Forwarded, and to strip the \
             other header",
    }
    NotFound = NOT_FOUND, "not_found" {
        meaning: "The requested path does not exist.",
        causes: [
            "The path contains a typo or an extra slash.",
            "The client was written for a different server version.",
        ],
        hint: "check the path against the API specification at /openapi.yaml",
    }
    NotSet = NOT_FOUND, "not_set" {
        meaning: "Nothing has been stored at this URL.",
        causes: ["The quota, revocation or drain was never set, or has been removed."],
        hint: "create it with a PUT request to the same URL",
    }
    UnknownCluster = NOT_FOUND, "unknown_cluster" {
        meaning: "The cluster does not exist on this server.",
        causes: [
            "The name is misspelled.",
            "The cluster is hosted on another server.",
            "The cluster has a different home server and was removed from this one.",
        ],
        hint: "list this server's clusters with GET /v1/status",
    }
    ForeignCluster = CONFLICT, "foreign_cluster" {
        meaning: "This operation is only available on the cluster's home server.",
        causes: [
            "The request tried to access nodes, tokens or secrets in a cluster that is managed by \
             another server (its home server).",
        ],
        hint: "send the request to the cluster's home server",
    }
    OwnCluster = CONFLICT, "own_cluster" {
        meaning: "This server is the cluster's home server. Only clusters with a different home \
            server can be added or removed this way.",
        causes: ["The name in the request refers to the server's own cluster."],
        hint: "the `default` cluster cannot be removed; to replace it with a foreign cluster, start the \
             server with --foreign-cluster",
    }
    KnownCluster = CONFLICT, "known_cluster" {
        meaning: "A cluster with this name already exists, but has a different type.",
        causes: [
            "Two operators chose the same name.",
            "The cluster was previously created with different arguments.",
        ],
        hint: "a cluster's type cannot be changed; choose another name, or run `meetpoint backup` and \
             then remove the cluster",
    }
    ClusterInUse = CONFLICT, "cluster_in_use" {
        meaning: "The cluster cannot be removed because it still has registered nodes.",
        causes: ["Offline nodes remain registered so that they can rejoin."],
        hint: "remove the nodes first with DELETE /v1/clusters/{cluster}/nodes/{node}",
    }
    ForeignClusterKnown = CONFLICT, "foreign_cluster_known" {
        meaning: "A cluster with this name was already added from another server, but with a \
            different key.",
        causes: ["The cluster's key was changed on its home server.", "Two clusters have the same name."],
        hint: "if the key has changed, remove the cluster first with DELETE /v1/clusters/{cluster}",
    }
    UnknownNode = NOT_FOUND, "unknown_node" {
        meaning: "The node was not found in the cluster.",
        causes: [
            "The node never joined this cluster.",
            "The node was ephemeral and has left.",
            "The node is offline, so it can only be looked up by ID, not by name.",
            "The node was removed.",
        ],
        hint: "list the registered nodes with GET /v1/clusters/{cluster}/nodes",
    }
    UnknownChannel = NOT_FOUND, "unknown_channel" {
        meaning: "The specified control channel does not exist or has been closed.",
        causes: [
            "The channel was closed, or the server restarted.",
            "A load balancer is distributing the node's requests across servers that do not share a \
             registry.",
        ],
        hint: "open a new channel with POST /v1/control/open, then join again",
    }
    UnknownSeed = NOT_FOUND, "unknown_seed" {
        meaning: "The seed was not found in the cluster.",
        causes: ["The name is misspelled.", "The seed was deleted."],
        hint: "list the seeds with GET /v1/clusters/{cluster}/seeds",
    }
    UnknownServer = NOT_FOUND, "unknown_server" {
        meaning: "The specified server was not found.",
        causes: ["The server has already been removed.", "This server is running standalone."],
        hint: "list the servers with GET /v1/servers",
    }
    ServerLeads = CONFLICT, "server_leads" {
        meaning: "The server cannot be removed because it is the current leader.",
        causes: ["The server became the leader after a failover."],
        hint: "stop the server, wait for a new leader to be elected, and then remove it",
    }
    UnknownToken = NOT_FOUND, "unknown_token" {
        meaning: "The join token was not found in the cluster.",
        causes: ["The token belongs to another cluster."],
        hint: "list the join tokens with GET /v1/clusters/{cluster}/join-tokens",
    }
    UnknownPending = NOT_FOUND, "unknown_pending" {
        meaning: "No machine with this ID is waiting for approval.",
        causes: [
            "The machine has already been approved or denied.",
            "The machine has not retried in the last five minutes.",
            "The machine's join token was revoked.",
        ],
        hint: "list the machines waiting for approval with GET /v1/clusters/{cluster}/pending",
    }
    UnknownRevocation = NOT_FOUND, "unknown_revocation" {
        meaning: "This node is not in the cluster's list of removed nodes.",
        causes: ["The node was never removed.", "The revocation has already been lifted."],
        hint: "list the removed nodes with GET /v1/clusters/{cluster}/revocations",
    }
    UnknownBlock = NOT_FOUND, "unknown_block" {
        meaning: "No node has reported a block with this ID.",
        causes: [
            "The ID contains a typo, or a `/` that is not encoded as `%2F`.",
            "All nodes that stored the block have since reported that they no longer have it.",
            "The block belongs to another cluster.",
        ],
        hint: "check that the ID matches the one reported with POST /v1/clusters/{cluster}/blocks",
    }
    BadSignature = FORBIDDEN, "bad_signature" {
        meaning: "The message signature is invalid for the specified node.",
        causes: [
            "The data that was sent differs from the data that was signed.",
            "The message was signed with a different key.",
            "The signature is not encoded as unpadded base64url.",
        ],
        hint: "sign the exact data that you send, using the node's key",
    }
    BadRevocation = FORBIDDEN, "bad_revocation" {
        meaning: "A revocation's signature does not match the cluster's key.",
        causes: [
            "The revocation was modified in transit.",
            "The revocation belongs to another cluster.",
            "The cluster's key has changed.",
        ],
        hint: "send the revocations exactly as the cluster's home server signed them",
    }
    UnknownLease = NOT_FOUND, "unknown_lease" {
        meaning: "The lease is not currently held by any node in the cluster.",
        causes: [
            "The name is misspelled.",
            "The holder has released the lease.",
            "The lease expired because it was not renewed in time.",
        ],
        hint: "list the leases and their holders with GET /v1/clusters/{cluster}/leases",
    }
    UnknownLog = NOT_FOUND, "unknown_log" {
        meaning: "The log was not found in the cluster.",
        causes: ["The name is misspelled.", "No member has opened the log yet.", "The log was deleted."],
        hint: "list the logs with GET /v1/clusters/{cluster}/logs",
    }
    UnknownGroup = NOT_FOUND, "unknown_group" {
        meaning: "The consumer group was not found for this log.",
        causes: ["The name is misspelled.", "No reader has joined the group yet.", "The group was deleted."],
        hint: "list the groups with GET /v1/clusters/{cluster}/logs/{log}",
    }
    NotDeadLetter = NOT_FOUND, "not_aside" {
        meaning: "The entry is not in the group's list of dead letters.",
        causes: [
            "The entry has already been retried or dismissed.",
            "The entry was removed by the retention policy.",
        ],
        hint: "list the dead letters with GET /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters",
    }
    OtherNumber = CONFLICT, "other_number" {
        meaning: "The entry number in the request does not match the log's next entry number.",
        causes: [
            "Another writer appended an entry first.",
            "The log was deleted and recreated, or restored from a backup.",
        ],
        hint: "read to the end of the log, then retry with the next entry number",
    }
    LogFull = CONFLICT, "log_full" {
        meaning: "The log or its cluster has reached a limit.",
        causes: [
            "The log has reached its `max_bytes` and is configured to reject further appends.",
            "The cluster's logs have reached `--logs-quota`.",
        ],
        hint: "raise the limit mentioned in the error detail, or run `meetpoint backup` and then set a \
             retention policy or remove entries",
    }
    UnknownSecret = NOT_FOUND, "unknown_secret" {
        meaning: "The secret is not one of the cluster's active secrets.",
        causes: ["The secret has already been removed.", "The secret belongs to another cluster."],
        hint: "list the active cluster secrets with GET /v1/clusters/{cluster}/secrets",
    }
    KnownSecret = CONFLICT, "known_secret" {
        meaning: "The cluster already uses this secret.",
        causes: ["The same request was sent twice."],
        hint: "no action is needed; you can list the active secrets with GET /v1/clusters/{cluster}/secrets",
    }
    SecretDiffers = FORBIDDEN, "secret_differs" {
        meaning: "The node authenticates this server using only the cluster secret, and the proof \
            it sent does not match any of the active secrets.",
        causes: [
            "The node is using a different secret, or one that has been removed.",
            "A proxy or other intermediary between the node and the server is presenting its own \
             certificate.",
        ],
        hint: "check that the node and the server use the same cluster secret; if they do, something \
             between them is terminating TLS",
    }
    RelayUnreachable = SERVICE_UNAVAILABLE, "relay_unreachable" {
        meaning: "The server or seed that hosts the relay allocation is not responding.",
        causes: [
            "The server or seed is down, or the connection to it was lost.",
            "The server or seed is running an older Meetpoint version.",
        ],
        hint: "check its state and version with GET /v1/sites, and try again when it is back online",
    }
    UnknownRelaySession = NOT_FOUND, "unknown_relay_session" {
        meaning: "The relay allocation was not found.",
        causes: ["The client deleted the allocation or let it expire.", "The server was restarted."],
        hint: "list the allocations with GET /v1/relay/sessions",
    }
    PublishingOff = CONFLICT, "publishing_off" {
        meaning: "The machine cannot publish a service because publishing is not enabled on this server.",
        causes: ["The server was started without --public-domain, --public-https or --public-ports."],
        hint: "ask the operator to start the server with --public-domain or --public-ports",
    }
    MayNotPublish = FORBIDDEN, "may_not_publish" {
        meaning: "The machine does not have permission to publish a service.",
        causes: [
            "By default, no machine is allowed to publish.",
            "The machine's key has changed, so it is no longer the node that was granted permission.",
        ],
        hint: "run `meetpoint publish allow NAME` on the server",
    }
    UnknownPublisher = NOT_FOUND, "unknown_publisher" {
        meaning: "This machine or join token has not been granted permission to publish.",
        causes: [
            "The grant has already been revoked.",
            "The machine inherits its permission from its join token and was never granted it directly.",
        ],
        hint: "list the grants with `meetpoint publish`",
    }
    UnknownPublication = NOT_FOUND, "unknown_publication" {
        meaning: "This public address is not assigned to any machine in the cluster.",
        causes: ["The address is misspelled or has already been released."],
        hint: "list the public addresses with `meetpoint publish`",
    }
    PublicationInUse = CONFLICT, "publication_in_use" {
        meaning: "The address cannot be released because the machine using it is online and would \
            immediately reclaim it.",
        causes: [
            "The machine is running `meetpoint up --publish`, or stopped less than two minutes ago \
             without disconnecting cleanly.",
        ],
        hint: "revoke the machine's grant with `meetpoint publish deny`, or change the grant to allow \
             different addresses",
    }
    UnknownRelayUser = NOT_FOUND, "unknown_relay_user" {
        meaning: "The static relay user was not found.",
        causes: [
            "The name is misspelled.",
            "The user has time-limited credentials from `POST /v1/relay/credentials`, which are \
             not stored on the server.",
        ],
        hint: "list the static users with GET /v1/relay/users",
    }
    UnknownRelaySecret = NOT_FOUND, "unknown_relay_secret" {
        meaning: "The relay secret was not found.",
        causes: ["The secret has already been removed."],
        hint: "list the accepted secrets with GET /v1/relay/secrets",
    }
    CurrentRelaySecret = CONFLICT, "current_relay_secret" {
        meaning: "The secret cannot be removed because it is used to generate new credentials.",
        causes: ["No replacement secret has been added yet."],
        hint: "add a new secret with POST /v1/relay/secrets, then remove this one",
    }
    KnownRelaySecret = CONFLICT, "known_relay_secret" {
        meaning: "The relay already accepts this secret.",
        causes: ["The same request was sent twice."],
        hint: "use a different secret, or omit it to have one generated",
    }
    RaftSecret = CONFLICT, "raft_secret" {
        meaning: "This value is already used as the shared secret for replication and must not be reused.",
        causes: ["The server's --secret-file was passed to the command."],
        hint: "use a different value, or omit it to have one generated",
    }
    GivenToken = CONFLICT, "given_token" {
        meaning: "The server cannot replace this token because it was set using a flag, an environment \
             variable or a token file.",
        causes: [
            "--admin-token-file, --viewer-token-file or the corresponding environment variable is set.",
        ],
        hint: "update the file or environment variable that provides the token; the server can only \
             replace tokens stored in its data directory",
    }
    KnownScopedToken = CONFLICT, "known_scoped_token" {
        meaning: "A scoped token with this name already exists.",
        causes: [
            "The same request was sent twice.",
            "An expired token has this name. Names remain reserved until the token is revoked.",
        ],
        hint: "choose another name, or revoke the existing token first",
    }
    UnknownScopedToken = NOT_FOUND, "unknown_scoped_token" {
        meaning: "The scoped token was not found.",
        causes: ["The token has already been revoked.", "The token's cluster was deleted."],
        hint: "list the scoped tokens with GET /v1/scoped-tokens",
    }
    TooManyScopedTokens = CONFLICT, "too_many_scoped_tokens" {
        meaning: "The server has reached the limit of 1,000 scoped tokens.",
        causes: ["Expired tokens count toward the limit until they are revoked."],
        hint: "revoke tokens that you no longer need; GET /v1/scoped-tokens shows when each was last used",
    }
    NoTokenBefore = NOT_FOUND, "no_token_before" {
        meaning: "The previous token is no longer valid, or there was none.",
        causes: [
            "The previous token has already been revoked.",
            "The previous token has expired.",
            "The token has never been replaced.",
        ],
        hint: "use GET /v1/api-tokens to check whether a previous token is still accepted",
    }
    RelayFull = CONFLICT, "relay_full" {
        meaning: "The relay has reached its limit on static users, secrets, quotas or revocations.",
        causes: ["Old entries were never removed."],
        hint: "delete static users, secrets, quotas or revocations that you no longer need under /v1/relay",
    }
    RelayOff = CONFLICT, "relay_off" {
        meaning: "The relay is disabled on this server.",
        causes: [
            "The server was started without --relay-ip.",
            "A client requested TURN on the HTTP port, which --relay-no-http disables.",
        ],
        hint: "start the server with --relay-ip; for TURN on the HTTP port, also omit --relay-no-http",
    }
    BackupRuns = CONFLICT, "backup_runs" {
        meaning: "Another backup is being created or downloaded. Only one backup can run at a time.",
        causes: [
            "Two operators or scheduled jobs requested a backup at the same time.",
            "A slow client is still downloading a backup.",
        ],
        hint: "wait until the current backup has finished downloading or its client has disconnected",
    }
    NameTaken = CONFLICT, "name_taken" {
        meaning: "Another node in the cluster already uses this name.",
        causes: [
            "Two machines were configured with the same name.",
            "The node has a new key because its disk was replaced.",
        ],
        hint: "choose another name, or ask the operator to run `meetpoint nodes replace NAME`",
    }
    NoSuccessor = CONFLICT, "no_successor" {
        meaning: "There is no replacement machine waiting to take over this node.",
        causes: [
            "The new machine has not logged in yet, or logged in with a different name.",
            "The node has already been replaced.",
        ],
        hint: "run `meetpoint invite`, then log in on the new machine with `--name` set to this node's name",
    }
    NotRenamable = CONFLICT, "not_renamable" {
        meaning: "This node cannot be renamed remotely.",
        causes: [
            "The node is running an older Meetpoint version, or has not joined since the server was \
             upgraded.",
            "The node has no key file.",
            "The node is an SDK application that has not enabled renaming.",
        ],
        hint: "upgrade Meetpoint on that machine and restart `meetpoint up`, or start the node with the \
             new name and the same key",
    }
    ApprovalPending = FORBIDDEN, "approval_pending" {
        meaning: "The join token requires operator approval for new nodes, and this node has not been \
             approved yet.",
        causes: ["The token was created with `approval` enabled."],
        hint: "retry every few seconds until the operator has approved the node",
    }
    NodeRemoved = FORBIDDEN, "node_removed" {
        meaning: "The operator has removed this node from the cluster.",
        causes: ["Meetpoint is still running on a decommissioned machine."],
        hint: "ask the operator to readmit the node with DELETE /v1/clusters/{cluster}/revocations/{id}",
    }
    SeedNameTaken = CONFLICT, "seed_name_taken" {
        meaning: "Another seed in the cluster already uses this name.",
        causes: [
            "Two servers were configured with the same name.",
            "The server has a new seed key because its data directory was lost.",
        ],
        hint: "choose another name, or ask the operator to update or delete the existing seed",
    }
    SeedAddressTaken = CONFLICT, "seed_address_taken" {
        meaning: "Another seed in the cluster already uses this address.",
        causes: ["The server is already registered under a different name."],
        hint: "use the existing seed; a server can only be registered once per cluster",
    }
    SeedApproved = CONFLICT, "seed_approved" {
        meaning: "Only the operator can change the address of an approved seed.",
        causes: ["The server tried to register again after its address changed."],
        hint: "ask the operator to update the seed's address with a PUT request",
    }
    NotDrainable = CONFLICT, "not_drainable" {
        meaning: "Only public seeds that run on a separate machine can be drained.",
        causes: ["The seed points to this server or one of its replicas.", "The seed is private."],
        hint: "to drain a server, send it a single SIGTERM",
    }
    StaleRegistration = CONFLICT, "stale_registration" {
        meaning: "The server has already received a newer registration from this seed.",
        causes: [
            "The same registration was sent twice.",
            "Two servers are running with copies of the same data directory.",
        ],
        hint: "sign and send a new registration",
    }
    ClockSkew = UNPROCESSABLE_ENTITY, "clock_skew" {
        meaning: "The registration's timestamp is outside the allowed clock skew.",
        causes: [
            "The clock on one of the servers is wrong. Enable NTP on both.",
            "The registration was delayed.",
        ],
        hint: "sign the registration using the server's current time (`now_unix_ms` in /v1/status)",
    }
    BadRegistration = FORBIDDEN, "bad_registration" {
        meaning: "The registration's signature is invalid.",
        causes: [
            "The registration was signed for a different server.",
            "The registration was modified in transit, for example by a proxy that reformats JSON.",
        ],
        hint: "sign the exact data that you send, and use the `seed_key` from this server's /v1/status \
             as the audience",
    }
    BadToken = FORBIDDEN, "bad_token" {
        meaning: "The join token is not valid for this request.",
        causes: [
            "The token has expired, was revoked, or has no uses left.",
            "The token has the wrong scope.",
            "The token does not allow the requested name.",
            "The token was issued by another server.",
        ],
        hint: "ask the operator for a new join token, with the `node` scope for a node or the `seed` \
             scope for a seed",
    }
    BadPass = UNAUTHORIZED, "bad_pass" {
        meaning: "The pass (JWT) is not valid for this request.",
        causes: [
            "The pass has expired.",
            "The issuer, audience or signing key is not registered.",
            "A pass issued for a node was used to request relay credentials.",
        ],
        hint: "check the error detail for the reason, and get a new pass from the application's backend",
    }
    LockedOut = FORBIDDEN, "locked_out" {
        meaning: "The operator has locked out this user.",
        causes: ["The node's owner or the subject of the pass (JWT) is locked out."],
        hint: "ask the operator to unlock the user with `meetpoint users unlock`",
    }
    AccessDenied = FORBIDDEN, "access_denied" {
        meaning: "The cluster's access rules do not allow the node to perform this action.",
        causes: ["No rule allows the action.", "The node is missing a required owner or tag."],
        hint: "ask the operator to add a rule that allows this action; `meetpoint rules show` prints the \
             current rules",
    }
    UnknownLockout = NOT_FOUND, "unknown_lockout" {
        meaning: "This user is not locked out.",
        causes: [
            "The user has already been unlocked.",
            "The name has the wrong casing. Owner names are case-sensitive.",
        ],
        hint: "list the locked-out users with GET /v1/clusters/{cluster}/lockouts",
    }
    UnknownIssuer = NOT_FOUND, "unknown_issuer" {
        meaning: "The issuer was not found in the cluster.",
        causes: ["The issuer was removed.", "The `iss` claim was used instead of the issuer's name."],
        hint: "list the issuers with GET /v1/clusters/{cluster}/issuers",
    }
    KnownIssuer = CONFLICT, "known_issuer" {
        meaning: "An issuer with the same `iss` and `aud` claims is already registered.",
        causes: [
            "A second key for the same backend was registered under a new issuer name.",
            "Two clusters were configured with the same audience.",
        ],
        hint: "register all of a backend's keys under one issuer, and use a different audience for each \
             cluster",
    }
    NoRules = NOT_FOUND, "no_rules" {
        meaning: "The cluster has no access rules, so its nodes have unrestricted access.",
        causes: ["No rules were ever set, or they were removed."],
        hint: "set access rules with PUT /v1/clusters/{cluster}/rules",
    }
    OlderServers = CONFLICT, "older_servers" {
        meaning: "Some servers may be too old to enforce this setting.",
        causes: [
            "A server is running an older Meetpoint version.",
            "A server has not responded since the upgrade.",
        ],
        hint: "upgrade or remove the other servers, then try again; you can list them with GET /v1/servers",
    }
    NotHere = MISDIRECTED_REQUEST, "not_here" {
        meaning: "The server does not recognize the address in the request as its own.",
        causes: [
            "The server is behind a NAT and does not know its public address.",
            "A host name resolves to a different server.",
        ],
        hint: "configure this server's address with --external-ip, or add a --seed that points to it",
    }
    PublicSeedInPrivateCluster = UNPROCESSABLE_ENTITY, "public_seed_in_private_cluster" {
        meaning: "A PRIVATE cluster cannot have a public seed.",
        causes: ["The seed's address is public.", "The seed's network type was set to PUBLIC."],
        hint: "use a private seed; PRIVATE clusters do not allow public seeds",
        rule: PublicSeedInPrivateCluster,
    }
    BadSeedInPublicCluster = UNPROCESSABLE_ENTITY, "bad_seed_in_public_cluster" {
        meaning: "Seeds in a PUBLIC cluster must be public and reachable.",
        causes: [
            "The seed has a private or loopback address.",
            "The seed's network type was set to PRIVATE.",
            "The seed could not be reached.",
        ],
        hint: "use a seed with a public address, and make sure that it is reachable",
        rule: BadSeedInPublicCluster,
    }
    NoSeedInPublicCluster = UNPROCESSABLE_ENTITY, "no_seed_in_public_cluster" {
        meaning: "The change would leave the PUBLIC cluster without an approved seed.",
        causes: ["The request tried to delete the last approved seed or withdraw its approval."],
        hint: "add another seed first; a PUBLIC cluster requires at least one approved seed",
        rule: NoSeedInPublicCluster,
    }
    DeclaredPublicButPrivate = UNPROCESSABLE_ENTITY, "declared_public_but_private" {
        meaning: "The seed is declared as public, but its address is not public.",
        causes: ["The address is a private, loopback or carrier-grade NAT (RFC 6598) address."],
        hint: "omit `network_type`, or use the seed's public address",
        rule: DeclaredPublicButPrivate,
    }
    DeclaredPrivateButPublic = UNPROCESSABLE_ENTITY, "declared_private_but_public" {
        meaning: "The seed is declared as private, but its address is public.",
        causes: ["The seed's public address was used instead of its private address."],
        hint: "omit `network_type`, or use the seed's private address",
        rule: DeclaredPrivateButPublic,
    }
    SeedAddressRefused = UNPROCESSABLE_ENTITY, "seed_address_refused" {
        meaning: "The address is not a valid server address.",
        causes: [
            "The address is in a multicast, documentation or reserved range.",
            "The address is unspecified (0.0.0.0 or ::).",
        ],
        hint: "use the server's actual address, not a multicast, documentation or reserved address",
        rule: SeedAddressRefused,
    }
    MethodNotAllowed = METHOD_NOT_ALLOWED, "method_not_allowed" {
        meaning: "The path does not support this HTTP method.",
        causes: [
            "GET was used for a write operation, or a write method was used to read.",
            "A redirect turned a POST into a GET.",
        ],
        hint: "use one of the methods listed in the Allow header",
    }
    NotAcceptable = NOT_ACCEPTABLE, "not_acceptable" {
        meaning: "The server cannot respond with any of the media types in the Accept header.",
        causes: ["The `Accept` header requests JSON, but this endpoint returns an event stream."],
        hint: "send `Accept: text/event-stream`, or upgrade to a WebSocket",
    }
    Timeout = REQUEST_TIMEOUT, "timeout" {
        meaning: "The request timed out.",
        causes: [
            "The client is sending too slowly, or stopped in the middle of the request.",
            "The server or its disk is overloaded.",
        ],
        hint: "send the request without long pauses, or try again later",
    }
    ClusterFull = CONFLICT, "cluster_full" {
        meaning: "The cluster has reached its limit for this type of resource.",
        causes: [
            "Unused seeds, tokens or nodes were never removed.",
            "A script is creating resources in a loop.",
        ],
        hint: "the cluster has reached a limit; remove the resources that you no longer need",
    }
    TooLarge = PAYLOAD_TOO_LARGE, "body_too_large" {
        meaning: "The request body is too large.",
        causes: ["A file was sent instead of a small JSON object."],
        hint: "keep the body under 64 KiB (256 KiB for a block sketch, and 1 MiB for access rules or a \
             log entry's payload)",
    }
    UrlTooLong = URI_TOO_LONG, "url_too_long" {
        meaning: "The request URL is too long.",
        causes: ["A long list was passed in the query string.", "A redirect loop keeps extending the URL."],
        hint: "keep the path and query string under 4 KiB in total",
    }
    HeadersTooLarge = REQUEST_HEADER_FIELDS_TOO_LARGE, "headers_too_large" {
        meaning: "The request headers are too large.",
        causes: ["The request includes large cookies from another service on the same host."],
        hint: "keep the headers under 32 KiB in total",
    }
    UnsupportedMediaType = UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type" {
        meaning: "The media type of the request body is not supported.",
        causes: [
            "The `Content-Type` header is missing. With curl, use --json or -H to set it.",
            "The body was sent as form data.",
        ],
        hint: "send the body with `Content-Type: application/json`",
    }
    ConfigRefused = UNPROCESSABLE_ENTITY, "config_refused" {
        meaning: "The new configuration is invalid, so the server is still using the previous one.",
        causes: [
            "A key in the configuration file is misspelled or has an invalid value.",
            "The certificate and private key do not match.",
            "A file specified by a flag is missing or unreadable.",
        ],
        hint: "nothing was changed; fix the problem described in the error detail, then reload again",
    }
    Invalid = UNPROCESSABLE_ENTITY, "invalid" {
        meaning: "The request body is valid JSON, but contains an invalid value.",
        causes: [
            "A field is misspelled or has the wrong type.",
            "A number is out of range.",
            "A name contains characters that are not allowed.",
        ],
        hint: "correct the reported value and try again",
    }
    UpgradeRequired = UPGRADE_REQUIRED, "upgrade_required" {
        meaning: "This endpoint requires a WebSocket upgrade.",
        causes: [
            "The URL was opened directly in a browser or with curl.",
            "A proxy is not forwarding the Upgrade header.",
        ],
        hint: "connect using WebSocket (RFC 6455) over HTTP/1.1",
    }
    RateLimited = TOO_MANY_REQUESTS, "rate_limited" {
        meaning: "Too many requests were sent with this token or from this address.",
        causes: [
            "A client is polling in a loop. Subscribe to `/v1/events` instead.",
            "Many clients share one address, for example behind a proxy that is not listed in \
             `--trusted-proxy`.",
            "Invalid tokens were sent repeatedly.",
        ],
        hint: "wait for the number of seconds in the Retry-After header; the RateLimit-Policy header \
             shows the allowed request rate",
    }
    Overloaded = SERVICE_UNAVAILABLE, "overloaded" {
        meaning: "The server is handling too many concurrent requests or streams, or is shutting down.",
        causes: [
            "More than 256 event streams are open.",
            "The disk cannot keep up with writes.",
            "The server is shutting down.",
        ],
        hint: "try again in a moment",
    }
    NotLeading = SERVICE_UNAVAILABLE, "not_leading" {
        meaning: "The leader has just changed.",
        causes: [
            "A server was stopped or has failed.",
            "Quorum was lost because not enough servers can reach each other.",
        ],
        hint: "retry once a majority of the servers has elected a leader; before retrying a write, check \
             whether it was already applied",
    }
    RoomsRecovering = SERVICE_UNAVAILABLE, "rooms_recovering" {
        meaning: "Members may still be returning to their rooms, so a list could be incomplete.",
        causes: ["The server has just restarted, or the leader has just changed."],
        hint: "try again in a few seconds; you can already remove members and close rooms",
    }
    NotReady = SERVICE_UNAVAILABLE, "not_ready" {
        meaning: "The server is running, but one of its components is not working.",
        causes: [
            "The server has just started or is shutting down.",
            "The disk is full or slow.",
            "A firewall on the host is dropping STUN packets.",
        ],
        hint: "see the error detail for the failing component, and the server log for the cause",
    }
    Internal = INTERNAL_SERVER_ERROR, "internal" {
        meaning: "An internal server error occurred. The request itself is not at fault.",
        causes: [
            "This is a bug. For details, search the server log for the request ID in the x-request-id \
             response header.",
        ],
        hint: "try again, and check the server log for details",
    }
    Storage = INTERNAL_SERVER_ERROR, "storage" {
        meaning: "The server failed to read or write the registry or a file in the data directory.",
        causes: [
            "The disk is failing or is mounted read-only.",
            "The data directory is owned by another user.",
            "The database is corrupted. The server log identifies the affected row, and you can also run \
             `PRAGMA integrity_check`.",
        ],
        hint: "nothing was changed; check the server log for details",
    }
    DiskFull = INSUFFICIENT_STORAGE, "disk_full" {
        meaning: "The disk that contains the server's data directory is full. Read operations still work.",
        causes: [
            "Another program is filling up the same disk.",
            "The registry has outgrown its volume. Use `--audit-retention` to limit the size of \
             the audit log.",
            "A disk quota has been exceeded.",
        ],
        hint: "nothing was changed; free up space for the server's data directory, then try again",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique_and_have_an_error_status_and_texts() {
        let mut seen = std::collections::BTreeSet::new();
        for &code in ProblemCode::ALL {
            let name = code.as_str();
            assert!(seen.insert(name), "{name} twice");
            assert!(code.status().is_client_error() || code.status().is_server_error(), "{name}");
            assert!(!code.hint().is_empty(), "{name}");
            assert!(code.meaning().ends_with('.'), "{name}");
            assert!(code.causes().iter().all(|cause| cause.ends_with('.')), "{name}");
        }
    }
}
