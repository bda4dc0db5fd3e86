-- Issuers of passes, access rules, the owners and tags of nodes and join tokens, and users who are locked out.

CREATE TABLE issuers (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    name TEXT NOT NULL,
    -- The claims iss and aud of its passes.
    issuer TEXT NOT NULL,
    audience TEXT NOT NULL,
    jwks_url TEXT,
    -- JSON: the public keys that were given, or last fetched.
    public_keys TEXT NOT NULL,
    PRIMARY KEY (cluster_id, name)
) STRICT, WITHOUT ROWID;

CREATE TABLE access_rules (
    cluster_id INTEGER PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    -- JSON.
    document TEXT NOT NULL
) STRICT;

CREATE TABLE node_attestations (
    cluster_id INTEGER NOT NULL,
    node_id BLOB NOT NULL,
    -- JSON: owner, tags, and the issuer, rooms and end of a pass.
    attestation TEXT NOT NULL,
    PRIMARY KEY (cluster_id, node_id),
    FOREIGN KEY (cluster_id, node_id) REFERENCES nodes (cluster_id, node_id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE token_attestations (
    cluster_id INTEGER NOT NULL,
    token_id BLOB NOT NULL,
    -- JSON: the owner and tags that new nodes get.
    attestation TEXT NOT NULL,
    PRIMARY KEY (cluster_id, token_id),
    FOREIGN KEY (cluster_id, token_id) REFERENCES join_tokens (cluster_id, token_id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE lockouts (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    owner TEXT NOT NULL,
    since_ms INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, owner)
) STRICT, WITHOUT ROWID;
