//! The table of the REST interface's refusals: each one's stable code, HTTP status, hint, and the text of its page.
//!
//! Answers, the pages under `/problems` and the examples in the OpenAPI contract are all made from this table.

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
        meaning: "The server can't read the request.",
        causes: ["A percent-encoded part of the path is not valid UTF-8.", "A proxy or a script built an invalid request."],
        hint: "compare the request with /openapi.yaml",
    }
    BadJson = BAD_REQUEST, "bad_json" {
        meaning: "The body is not JSON.",
        causes: [
            "A quote, a comma or a brace is missing.",
            "The shell removed the quotes: put the body in single quotes.",
            "The body is empty.",
        ],
        hint: "send one JSON object, nested no deeper than 127 levels",
    }
    BadQuery = BAD_REQUEST, "bad_query" {
        meaning: "A query parameter is unknown, or its value is invalid.",
        causes: [
            "Its name is misspelt.",
            "A number or an event's type has a typing error.",
            "A token was put into the URL, where it never belongs.",
        ],
        hint: "compare the query parameters with /openapi.yaml",
    }
    BadLimit = BAD_REQUEST, "bad_limit" {
        meaning: "The page size is out of range.",
        causes: ["`limit` is 0 or above 500. A longer list comes in pages."],
        hint: "give a limit from 1 to 500",
    }
    BadCursor = BAD_REQUEST, "bad_cursor" {
        meaning: "The cursor is not one of this list.",
        causes: ["`after` belongs to another list.", "It was truncated, or encoded twice."],
        hint: "give `after` exactly as `next` of the page before, or leave it out",
    }
    BadEventId = BAD_REQUEST, "bad_event_id" {
        meaning: "The event id is invalid.",
        causes: ["`after` or Last-Event-ID is neither an event's `id` nor its `seq`.", "It was truncated."],
        hint: "give `after` or Last-Event-ID as the `id` or the `seq` of an event, or leave it out",
    }
    BadNodeId = BAD_REQUEST, "bad_node_id" {
        meaning: "The path has no valid node id.",
        causes: ["A node's name was given instead of its id.", "The id was truncated, or written in capitals."],
        hint: "a node id has 52 characters of lower-case base32",
    }
    BadTokenId = BAD_REQUEST, "bad_token_id" {
        meaning: "The path has no valid id of a join token.",
        causes: [
            "The token itself was given. Never put it into a URL, and revoke it if it is in a log now.",
            "The id was truncated.",
        ],
        hint: "a token id has 16 characters of lower-case base32; it is not the token itself",
    }
    Unauthorized = UNAUTHORIZED, "unauthorized" {
        meaning: "The request has no token, or an unknown one.",
        causes: [
            "There is no Authorization header.",
            "The token belongs to another server, has expired, or was replaced or revoked.",
            "A space or a line break was copied with it.",
            "The scheme is not `Bearer`.",
        ],
        hint: "send `Authorization: Bearer TOKEN` with the admin token or, to read, the viewer token; the operator finds them in the server's data directory",
    }
    Forbidden = FORBIDDEN, "forbidden" {
        meaning: "The token is valid, but does not allow this.",
        causes: ["The viewer token was used for a change.", "The token lacks a scope, or is bound to a cluster."],
        hint: "the viewer token allows reading only; send the admin token, or one with the scope and cluster of this request",
    }
    BadForwarded = BAD_REQUEST, "bad_forwarded" {
        meaning: "A trusted proxy gives two different client addresses, so neither is used.",
        causes: ["The proxy adds X-Forwarded-For and passes on the client's Forwarded header, or the other way round."],
        hint: "have the trusted proxy set one of X-Forwarded-For and Forwarded, and remove the other",
    }
    NotFound = NOT_FOUND, "not_found" {
        meaning: "There is nothing at this path.",
        causes: ["The path has a typing error or an extra slash.", "The client was made for another version of the server."],
        hint: "compare the path with /openapi.yaml",
    }
    UnknownCluster = NOT_FOUND, "unknown_cluster" {
        meaning: "This server has no cluster of that name.",
        causes: [
            "The name has a typing error.",
            "The cluster is served by another server.",
            "It was a foreign cluster and has been removed.",
        ],
        hint: "GET /v1/status lists the server's clusters",
    }
    ForeignCluster = CONFLICT, "foreign_cluster" {
        meaning: "The cluster's home is another server, and only the home can do this.",
        causes: ["The request is about nodes, tokens or secrets of a foreign cluster."],
        hint: "send the request to the cluster's home server",
    }
    OwnCluster = CONFLICT, "own_cluster" {
        meaning: "This server is the cluster's home, so the cluster can't be added or removed as a foreign one.",
        causes: ["The name is that of the server's own cluster."],
        hint: "the cluster `default` can't be removed; --foreign-cluster at the start replaces it by a foreign one",
    }
    KnownCluster = CONFLICT, "known_cluster" {
        meaning: "This server has a cluster of this name already, with another type.",
        causes: ["Two operators chose the same name.", "The cluster was created with other arguments before."],
        hint: "a cluster's type never changes: choose another name, or run `meetpoint backup` and then remove the cluster",
    }
    ClusterInUse = CONFLICT, "cluster_in_use" {
        meaning: "Nodes are registered in the cluster, so it is not removed.",
        causes: ["Nodes that have left stay registered, so that they can come back."],
        hint: "DELETE /v1/clusters/{cluster}/nodes/{node} removes a node",
    }
    ForeignClusterKnown = CONFLICT, "foreign_cluster_known" {
        meaning: "A foreign cluster of this name is served already, with another key.",
        causes: ["Its home has a new key.", "Two clusters have the same name."],
        hint: "DELETE /v1/clusters/{cluster} first, if its key has changed",
    }
    UnknownNode = NOT_FOUND, "unknown_node" {
        meaning: "No node of the cluster has that id or name.",
        causes: [
            "It never joined this cluster.",
            "It was ephemeral and has left.",
            "It is not connected, and its name was given: then only its id works.",
            "It was removed.",
        ],
        hint: "GET /v1/clusters/{cluster}/nodes lists the registered nodes",
    }
    UnknownChannel = NOT_FOUND, "unknown_channel" {
        meaning: "The request names no open control channel.",
        causes: [
            "The channel has ended, or the server has restarted.",
            "A load balancer spreads a node's requests over servers that do not share a registry.",
        ],
        hint: "open a new channel by POST /v1/control/open, and join again",
    }
    UnknownSeed = NOT_FOUND, "unknown_seed" {
        meaning: "The cluster has no seed of that name.",
        causes: ["The name has a typing error.", "The seed was deleted."],
        hint: "GET /v1/clusters/{cluster}/seeds lists the seeds",
    }
    UnknownServer = NOT_FOUND, "unknown_server" {
        meaning: "No server has this name or address.",
        causes: ["It was removed already.", "This server is the only one."],
        hint: "GET /v1/servers lists the servers",
    }
    ServerLeads = CONFLICT, "server_leads" {
        meaning: "The server leads the others at the moment.",
        causes: ["Another one took over from the server that led before."],
        hint: "stop that server, wait until another one has taken over, and then remove it",
    }
    UnknownToken = NOT_FOUND, "unknown_token" {
        meaning: "The cluster has no join token of that id.",
        causes: ["The id belongs to a token of another cluster."],
        hint: "GET /v1/clusters/{cluster}/join-tokens lists the join tokens",
    }
    UnknownPending = NOT_FOUND, "unknown_pending" {
        meaning: "No machine with that id waits for approval.",
        causes: ["It was approved or denied already.", "It has not asked for five minutes.", "Its join token was revoked."],
        hint: "GET /v1/clusters/{cluster}/pending lists the machines that wait",
    }
    UnknownRevocation = NOT_FOUND, "unknown_revocation" {
        meaning: "The cluster has no revocation of that node.",
        causes: ["The node was never removed.", "The revocation has been lifted."],
        hint: "GET /v1/clusters/{cluster}/revocations lists the removed nodes",
    }
    UnknownBlock = NOT_FOUND, "unknown_block" {
        meaning: "No node has said anything of a block with that id.",
        causes: [
            "The id has a typing error, or `/` in it is not written as `%2F`.",
            "Its last holder has withdrawn it.",
            "Another cluster has it.",
        ],
        hint: "POST /v1/clusters/{cluster}/blocks reports blocks; look whether the id is the same",
    }
    BadSignature = FORBIDDEN, "bad_signature" {
        meaning: "The message is not signed by the node that it names.",
        causes: [
            "Something else was signed than what was sent.",
            "Another key was used.",
            "The signature is encoded in another way than base64url without padding.",
        ],
        hint: "sign exactly what is sent, by the node's key",
    }
    BadRevocation = FORBIDDEN, "bad_revocation" {
        meaning: "A revocation is not signed with the cluster's key.",
        causes: ["It was changed on the way.", "It is about another cluster.", "The cluster has a new key."],
        hint: "send the revocations exactly as the cluster's home has signed them",
    }
    UnknownLease = NOT_FOUND, "unknown_lease" {
        meaning: "No node of the cluster holds a lease of that name.",
        causes: ["The name has a typing error.", "Its holder has released it.", "It was not renewed in time."],
        hint: "GET /v1/clusters/{cluster}/leases lists the leases with their holders",
    }
    UnknownLog = NOT_FOUND, "unknown_log" {
        meaning: "The cluster has no log of that name.",
        causes: ["The name has a typing error.", "No member has opened the log yet.", "The log was deleted."],
        hint: "GET /v1/clusters/{cluster}/logs lists the logs",
    }
    UnknownGroup = NOT_FOUND, "unknown_group" {
        meaning: "The log has no group of that name.",
        causes: ["The name has a typing error.", "No reader has joined the group yet.", "The group was deleted."],
        hint: "GET /v1/clusters/{cluster}/logs/{log} lists the groups",
    }
    NotDeadLetter = NOT_FOUND, "not_aside" {
        meaning: "The entry with that number is not a dead letter of the group.",
        causes: ["The entry was retried or dismissed already.", "Retention has removed the entry."],
        hint: "GET /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters lists the entries",
    }
    OtherNumber = CONFLICT, "other_number" {
        meaning: "The log's next number does not fit the request.",
        causes: ["Another writer has appended first.", "The log was deleted and created again, or restored from a backup."],
        hint: "read the log up to its end, and use the number that follows",
    }
    LogFull = CONFLICT, "log_full" {
        meaning: "A limit of the log or of its cluster is reached.",
        causes: ["The log refuses appends at its `max_bytes`.", "The cluster's logs have reached `--logs-quota`."],
        hint: "raise the limit that the detail names, or run `meetpoint backup` and then set a retention or remove entries",
    }
    UnknownSecret = NOT_FOUND, "unknown_secret" {
        meaning: "The cluster has no secret of that id in use.",
        causes: ["It has been dropped already.", "The id belongs to a secret of another cluster."],
        hint: "GET /v1/clusters/{cluster}/secrets lists the cluster secrets in use",
    }
    KnownSecret = CONFLICT, "known_secret" {
        meaning: "The cluster uses this secret already.",
        causes: ["The same request was sent twice."],
        hint: "nothing to do: it is in use already; GET /v1/clusters/{cluster}/secrets lists all",
    }
    SecretDiffers = FORBIDDEN, "secret_differs" {
        meaning: "A node trusts this server by the cluster secret alone, and has not proven one that is in use here.",
        causes: [
            "The node has another secret, or one that has been dropped.",
            "A proxy or somebody else between node and server answers with a certificate of its own.",
        ],
        hint: "compare the cluster secrets of node and server; if they are the same, something between them ends TLS",
    }
    RelayUnreachable = SERVICE_UNAVAILABLE, "relay_unreachable" {
        meaning: "The server or seed that has the allocation does not answer.",
        causes: ["It is down, or its link is lost.", "It is of an earlier release."],
        hint: "GET /v1/sites shows its state and version; try again when it is back",
    }
    UnknownRelaySession = NOT_FOUND, "unknown_relay_session" {
        meaning: "The relay has no allocation of that id.",
        causes: ["It has ended: its client deleted it or did not refresh it.", "The server has been restarted."],
        hint: "GET /v1/relay/sessions lists the allocations",
    }
    PublishingOff = CONFLICT, "publishing_off" {
        meaning: "A machine wants to publish an offer, but the server has no public addresses.",
        causes: ["The server runs without --public-domain, --public-https and --public-ports."],
        hint: "its operator starts it with --public-domain or --public-ports",
    }
    MayNotPublish = FORBIDDEN, "may_not_publish" {
        meaning: "A machine wants to publish an offer, but has no grant for that.",
        causes: ["Nobody may publish by default.", "The machine has a new key, and so is another node than the allowed one."],
        hint: "run `meetpoint publish allow NAME` where the server is",
    }
    UnknownPublisher = NOT_FOUND, "unknown_publisher" {
        meaning: "The machine or join token has no grant to publish.",
        causes: ["The grant was taken back already.", "The machine publishes by the grant of its join token."],
        hint: "`meetpoint publish` lists the grants",
    }
    UnknownPublication = NOT_FOUND, "unknown_publication" {
        meaning: "No machine of the cluster has this public address.",
        causes: ["The address is misspelt, or free already."],
        hint: "`meetpoint publish` lists the addresses",
    }
    PublicationInUse = CONFLICT, "publication_in_use" {
        meaning: "The address can't be freed, because its machine is online and would take it again.",
        causes: ["The machine runs `meetpoint up --publish`, or has stopped less than two minutes ago without a goodbye."],
        hint: "take the machine's grant back by `meetpoint publish deny`, or allow it other addresses",
    }
    UnknownRelayUser = NOT_FOUND, "unknown_relay_user" {
        meaning: "The relay has no static user of that name.",
        causes: [
            "The name has a typing error.",
            "The user got time-limited credentials by `POST /v1/relay/credentials`: those users are not stored.",
        ],
        hint: "GET /v1/relay/users lists the static users",
    }
    UnknownRelaySecret = NOT_FOUND, "unknown_relay_secret" {
        meaning: "The relay accepts no secret of that id.",
        causes: ["It has been dropped already."],
        hint: "GET /v1/relay/secrets lists the accepted secrets",
    }
    CurrentRelaySecret = CONFLICT, "current_relay_secret" {
        meaning: "New credentials are made with this secret, so it can't be dropped.",
        causes: ["No other secret has been added yet."],
        hint: "POST /v1/relay/secrets adds another one; then this one can be dropped",
    }
    KnownRelaySecret = CONFLICT, "known_relay_secret" {
        meaning: "The relay accepts this secret already.",
        causes: ["The same request was sent twice."],
        hint: "give another secret, or leave it out to have one made",
    }
    RaftSecret = CONFLICT, "raft_secret" {
        meaning: "The value is the secret of the replicated servers, which must not be used for anything else.",
        causes: ["The command was given the file of the server's --secret-file."],
        hint: "use a different value, or omit it to have one generated",
    }
    GivenToken = CONFLICT, "given_token" {
        meaning: "The server got the token from a flag, a variable or a file that they name, so it can't replace it.",
        causes: ["--admin-token-file, --viewer-token-file or their variables are in use."],
        hint: "change the file or variable that the server gets the token from; the server replaces only tokens in its data directory",
    }
    KnownScopedToken = CONFLICT, "known_scoped_token" {
        meaning: "Another scoped token has this name.",
        causes: ["The request was repeated.", "An expired token keeps its name until it is revoked."],
        hint: "choose another name, or revoke the other token first",
    }
    UnknownScopedToken = NOT_FOUND, "unknown_scoped_token" {
        meaning: "No scoped token has this name.",
        causes: ["It was revoked already.", "Its cluster was deleted."],
        hint: "GET /v1/scoped-tokens lists the tokens",
    }
    TooManyScopedTokens = CONFLICT, "too_many_scoped_tokens" {
        meaning: "The server has 1,000 scoped tokens, which is the limit.",
        causes: ["Expired tokens count until they are revoked."],
        hint: "revoke the tokens that are not needed; GET /v1/scoped-tokens shows their last use",
    }
    NoTokenBefore = NOT_FOUND, "no_token_before" {
        meaning: "There is no previous token that is still valid.",
        causes: ["It was revoked already.", "Its time is over.", "The token was never replaced."],
        hint: "GET /v1/api-tokens shows whether a replaced token is still accepted",
    }
    RelayFull = CONFLICT, "relay_full" {
        meaning: "The relay's limit of static users, secrets, quotas or revocations is reached.",
        causes: ["Old ones were never removed."],
        hint: "DELETE one of /v1/relay/users, secrets, quotas or revocations that is no longer needed",
    }
    RelayOff = CONFLICT, "relay_off" {
        meaning: "This server does not relay.",
        causes: ["It was started without --relay-ip."],
        hint: "start the server with --relay-ip",
    }
    BackupRuns = CONFLICT, "backup_runs" {
        meaning: "A backup is being made or downloaded, and there can be only one at a time.",
        causes: ["Two operators, or two runs of one timer, asked at the same time.", "A slow client is still downloading."],
        hint: "wait until the present backup has been downloaded or its client has disconnected",
    }
    NameTaken = CONFLICT, "name_taken" {
        meaning: "Another node of the cluster has this name.",
        causes: ["Two machines were given the same name.", "The node has a new key, because its disk was replaced."],
        hint: "choose another name, or have the operator run `meetpoint nodes replace NAME`",
    }
    NoSuccessor = CONFLICT, "no_successor" {
        meaning: "No newly invited machine waits to take this node's place.",
        causes: ["The new machine has not logged in yet, or under another name.", "The node has been replaced already."],
        hint: "run `meetpoint invite`, and log the new machine in with `--name` and this node's name",
    }
    NotRenamable = CONFLICT, "not_renamable" {
        meaning: "The node would not take another name from the operator.",
        causes: [
            "Its program is of an earlier release, or has not joined since the server was upgraded.",
            "It has no key file.",
            "It is a program with the SDK that has not allowed it.",
        ],
        hint: "upgrade `meetpoint up` on that machine, or start the node there with another name and the same key",
    }
    ApprovalPending = FORBIDDEN, "approval_pending" {
        meaning: "The join token admits a new node only with the operator's approval, which this one does not have yet.",
        causes: ["The token was made with `approval`."],
        hint: "repeat the request every few seconds, until the operator has approved the node",
    }
    NodeRemoved = FORBIDDEN, "node_removed" {
        meaning: "The operator has removed this node from the cluster.",
        causes: ["A machine that was given away is still running."],
        hint: "only the operator can let it in again, by DELETE /v1/clusters/{cluster}/revocations/{id}",
    }
    SeedNameTaken = CONFLICT, "seed_name_taken" {
        meaning: "Another seed of the cluster has this name.",
        causes: ["Two servers were given the same name.", "The server has a new seed key, because its data directory was lost."],
        hint: "choose another name, or let the operator put or delete that seed",
    }
    SeedAddressTaken = CONFLICT, "seed_address_taken" {
        meaning: "Another seed of the cluster has this address.",
        causes: ["The server is registered under another name already."],
        hint: "a server can be one seed of a cluster only; use the existing one",
    }
    SeedApproved = CONFLICT, "seed_approved" {
        meaning: "The operator has approved this seed, so only the operator can change its address.",
        causes: ["The server has a new address and registers itself again."],
        hint: "have the operator PUT the seed with its new address",
    }
    NotDrainable = CONFLICT, "not_drainable" {
        meaning: "Only a seed on another public machine can be drained.",
        causes: ["The seed is an address of this service's own servers.", "The seed is private."],
        hint: "to drain a server, stop it by one SIGTERM",
    }
    StaleRegistration = CONFLICT, "stale_registration" {
        meaning: "This seed has sent a newer registration.",
        causes: ["The same registration was sent again.", "Two servers run with copies of one data directory."],
        hint: "sign the registration anew",
    }
    ClockSkew = UNPROCESSABLE_ENTITY, "clock_skew" {
        meaning: "The registration's time differs too much from this server's clock.",
        causes: ["One of the two clocks is wrong: use NTP on both servers.", "The registration was delayed."],
        hint: "sign with the time that /v1/status shows as now_unix_ms",
    }
    BadRegistration = FORBIDDEN, "bad_registration" {
        meaning: "The registration's signature is invalid.",
        causes: ["It was signed for another server.", "It was changed on the way, for example by a proxy that reformats JSON."],
        hint: "sign exactly what is sent, with `seed_key` of this server's /v1/status as the audience",
    }
    BadToken = FORBIDDEN, "bad_token" {
        meaning: "The join token does not allow this.",
        causes: [
            "It has expired, was revoked, or is used up.",
            "It has another scope.",
            "It allows other names only.",
            "It belongs to another server.",
        ],
        hint: "ask the operator for a fresh join token: of the scope `node` for a node, `seed` for a seed",
    }
    BadPass = UNAUTHORIZED, "bad_pass" {
        meaning: "The pass is not valid for this request.",
        causes: ["It has ended.", "Its issuer, audience or key is not registered.", "It is the pass of a node."],
        hint: "get a new pass from the application's backend; the detail names what is wrong",
    }
    LockedOut = FORBIDDEN, "locked_out" {
        meaning: "The operator has locked this user out.",
        causes: ["The user is the owner of the node, or the subject of the pass."],
        hint: "the operator can lift that by `meetpoint users unlock`",
    }
    AccessDenied = FORBIDDEN, "access_denied" {
        meaning: "The cluster's access rules do not allow the node this.",
        causes: ["No rule names the action.", "The node lacks an owner or a tag."],
        hint: "ask the operator for a rule that allows it; `meetpoint rules show` prints the rules",
    }
    UnknownLockout = NOT_FOUND, "unknown_lockout" {
        meaning: "This user is not locked out.",
        causes: ["The lock-out was lifted.", "Owners are case-sensitive."],
        hint: "GET /v1/clusters/{cluster}/lockouts lists the users who are locked out",
    }
    UnknownIssuer = NOT_FOUND, "unknown_issuer" {
        meaning: "The cluster has no issuer of that name.",
        causes: ["It was removed.", "The claim `iss` was given instead of the name."],
        hint: "GET /v1/clusters/{cluster}/issuers lists the issuers",
    }
    KnownIssuer = CONFLICT, "known_issuer" {
        meaning: "Another issuer accepts the same passes.",
        causes: ["A second key was registered under a new name.", "Two clusters were given the same audience."],
        hint: "give one issuer all keys of a backend, and each cluster its own audience",
    }
    NoRules = NOT_FOUND, "no_rules" {
        meaning: "The cluster has no access rules, so its nodes may do everything.",
        causes: ["None were set, or they were removed."],
        hint: "PUT /v1/clusters/{cluster}/rules sets them",
    }
    OlderServers = CONFLICT, "older_servers" {
        meaning: "Not all servers are known to enforce this.",
        causes: ["A server is of an earlier release.", "A server has not answered since the upgrade."],
        hint: "upgrade or remove the other servers, then try again; GET /v1/servers lists them",
    }
    NotHere = MISDIRECTED_REQUEST, "not_here" {
        meaning: "The request names an address that this server does not know as its own.",
        causes: ["The server is behind a NAT and does not know its public address.", "A name resolves to another server."],
        hint: "tell this server its address, by --external-ip or by a --seed of its own",
    }
    PublicSeedInPrivateCluster = UNPROCESSABLE_ENTITY, "public_seed_in_private_cluster" {
        meaning: "A seed of a PRIVATE cluster can't be public.",
        causes: ["The seed's address is public.", "Its network type was given as PUBLIC."],
        hint: "a PRIVATE cluster never has public seeds",
        rule: PublicSeedInPrivateCluster,
    }
    BadSeedInPublicCluster = UNPROCESSABLE_ENTITY, "bad_seed_in_public_cluster" {
        meaning: "A seed of a PUBLIC cluster has to be public and reachable.",
        causes: ["The seed's address is private or loopback.", "It was declared PRIVATE.", "It could not be reached."],
        hint: "every seed of a PUBLIC cluster must be public and reachable",
        rule: BadSeedInPublicCluster,
    }
    NoSeedInPublicCluster = UNPROCESSABLE_ENTITY, "no_seed_in_public_cluster" {
        meaning: "Without this seed the PUBLIC cluster would have none.",
        causes: ["The last approved seed was to be deleted or its approval withdrawn."],
        hint: "a PUBLIC cluster keeps at least one approved seed; put another one first",
        rule: NoSeedInPublicCluster,
    }
    DeclaredPublicButPrivate = UNPROCESSABLE_ENTITY, "declared_public_but_private" {
        meaning: "The seed is declared public, but its address is not.",
        causes: ["The address is private, loopback, or a carrier-grade NAT's (RFC 6598)."],
        hint: "leave network_type out, or give the seed's public address",
        rule: DeclaredPublicButPrivate,
    }
    DeclaredPrivateButPublic = UNPROCESSABLE_ENTITY, "declared_private_but_public" {
        meaning: "The seed is declared private, but its address is public.",
        causes: ["The public address was given instead of the private one."],
        hint: "leave network_type out, or give the seed's private address",
        rule: DeclaredPrivateButPublic,
    }
    SeedAddressRefused = UNPROCESSABLE_ENTITY, "seed_address_refused" {
        meaning: "A server can't have this address.",
        causes: ["It is a multicast, documentation or reserved address.", "It is the unspecified address (0.0.0.0 or ::)."],
        hint: "give an address that a server can have: not multicast, documentation or reserved",
        rule: SeedAddressRefused,
    }
    MethodNotAllowed = METHOD_NOT_ALLOWED, "method_not_allowed" {
        meaning: "This path exists, but not with this method.",
        causes: ["GET was sent for a change, or the other way round.", "A redirect turned a POST into a GET."],
        hint: "the Allow header lists the methods of this path",
    }
    NotAcceptable = NOT_ACCEPTABLE, "not_acceptable" {
        meaning: "The answer has no media type that the request accepts.",
        causes: ["`Accept` names JSON, and this is an event stream."],
        hint: "accept text/event-stream, or upgrade to a WebSocket",
    }
    Timeout = REQUEST_TIMEOUT, "timeout" {
        meaning: "The request took too long.",
        causes: ["The client sends slowly, or stopped in the middle of the request.", "The server or its disk is overloaded."],
        hint: "send the request faster, or try again later",
    }
    ClusterFull = CONFLICT, "cluster_full" {
        meaning: "The cluster's limit of these is reached.",
        causes: ["Unused seeds, tokens or nodes were never removed.", "A script adds them in a loop."],
        hint: "the limit for a cluster is reached; remove some",
    }
    TooLarge = PAYLOAD_TOO_LARGE, "body_too_large" {
        meaning: "The request's body is too long.",
        causes: ["A file was sent instead of a small object."],
        hint: "keep the body under 64 KiB; a sketch of blocks may have 256 KiB, access rules and the payload of a log's entry 1 MiB",
    }
    UrlTooLong = URI_TOO_LONG, "url_too_long" {
        meaning: "Path and query are too long.",
        causes: ["A list was put into the query.", "A redirect loop makes the URL longer and longer."],
        hint: "keep path and query under 4 KiB",
    }
    HeadersTooLarge = REQUEST_HEADER_FIELDS_TOO_LARGE, "headers_too_large" {
        meaning: "The request's headers are too long.",
        causes: ["Large cookies of another service on the same host are sent with the request."],
        hint: "keep all headers together under 32 KiB",
    }
    UnsupportedMediaType = UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type" {
        meaning: "The body's media type is not supported.",
        causes: ["The header `Content-Type` is missing: with curl use --json, or -H.", "A form was sent."],
        hint: "send the body as `Content-Type: application/json`",
    }
    ConfigRefused = UNPROCESSABLE_ENTITY, "config_refused" {
        meaning: "The configuration in the files is invalid, so the server keeps the present one.",
        causes: [
            "A key of the configuration file has a typing error, or an invalid value.",
            "The certificate and the key do not belong together.",
            "A file that a flag names is missing or not readable.",
        ],
        hint: "nothing was changed; correct what the detail names, then reload again",
    }
    Invalid = UNPROCESSABLE_ENTITY, "invalid" {
        meaning: "The body is JSON, but a value in it is invalid.",
        causes: [
            "A field is misspelt or has the wrong type.",
            "A number is out of range.",
            "A name has characters that are not allowed.",
        ],
        hint: "the detail names the field and its valid values",
    }
    UpgradeRequired = UPGRADE_REQUIRED, "upgrade_required" {
        meaning: "This path is a WebSocket, and the request is not an upgrade.",
        causes: ["It was opened in a browser or with curl.", "A proxy does not pass on the Upgrade header."],
        hint: "this path speaks WebSocket (RFC 6455) over HTTP/1.1",
    }
    RateLimited = TOO_MANY_REQUESTS, "rate_limited" {
        meaning: "Too many requests came with this token or from this address.",
        causes: [
            "A program polls in a loop: let it watch `/v1/events` instead.",
            "Many clients share one address, for example behind a proxy that `--trusted-proxy` does not name.",
            "Wrong tokens were sent repeatedly.",
        ],
        hint: "wait as many seconds as Retry-After says; RateLimit-Policy says how many requests are allowed",
    }
    Overloaded = SERVICE_UNAVAILABLE, "overloaded" {
        meaning: "The server handles too many requests or streams at once, or is shutting down.",
        causes: [
            "More than 256 event streams are open.",
            "The disk is too slow for what is written.",
            "The server is being stopped.",
        ],
        hint: "try again in a moment",
    }
    NotLeading = SERVICE_UNAVAILABLE, "not_leading" {
        meaning: "Several servers have one registry, and the one that leads them has just changed.",
        causes: ["A server was stopped, or has failed.", "Too few of the servers reach each other."],
        hint: "retry once a server leads, which takes a majority of the servers. Before you repeat a change, check whether it was made",
    }
    NotReady = SERVICE_UNAVAILABLE, "not_ready" {
        meaning: "The server is running, but a part of it does not work.",
        causes: ["It has just started, or is being stopped.", "Its disk is full or slow.", "A firewall on its host drops STUN."],
        hint: "the detail names what fails; the server's log says why",
    }
    Internal = INTERNAL_SERVER_ERROR, "internal" {
        meaning: "The server failed. The request is not the cause.",
        causes: [
            "This is a defect. The log has the details under the request's id, which is in the answer's header x-request-id.",
        ],
        hint: "try again; the server's log has the details",
    }
    Storage = INTERNAL_SERVER_ERROR, "storage" {
        meaning: "The registry or a file in the data directory could not be read or written.",
        causes: [
            "The disk fails, or is mounted read-only.",
            "The data directory belongs to another user.",
            "The database is damaged: the log names the row; see also `PRAGMA integrity_check`.",
        ],
        hint: "nothing was changed; the server's log has the details",
    }
    DiskFull = INSUFFICIENT_STORAGE, "disk_full" {
        meaning: "The disk of the server's data directory is full. Reading still works.",
        causes: [
            "Another program fills the same disk.",
            "The registry has outgrown its volume: see `--audit-retention`.",
            "A disk quota is used up.",
        ],
        hint: "nothing was changed; free space for the server's data directory, then try again",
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
