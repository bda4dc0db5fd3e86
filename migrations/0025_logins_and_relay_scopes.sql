-- The login with which each node last proved its nonce. The node may then present tokens without a
-- nonce from that login. A row outlives its node, which the registry forgets soon after it leaves.
CREATE TABLE node_logins (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    node_id BLOB NOT NULL CHECK (length(node_id) = 32),
    -- SHA-256 of the issuer and the subject.
    user BLOB NOT NULL,
    -- SHA-256 of the audience and the login session.
    session BLOB NOT NULL,
    used_ms INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, node_id)
) STRICT, WITHOUT ROWID;

CREATE INDEX node_logins_by_user ON node_logins (cluster_id, user, used_ms);
CREATE INDEX node_logins_by_age ON node_logins (used_ms);

-- Until data format 20, the scope `relay-credentials` could not change quotas. Tokens from that time
-- get `relay-issue` instead. `scopes` is unchanged, because older servers do not know that scope.
ALTER TABLE scoped_tokens ADD COLUMN predates_quotas INTEGER NOT NULL DEFAULT 0;

-- `installed_on` has whole seconds. The second of migration 21 only counts if it was an upgrade.
UPDATE scoped_tokens SET predates_quotas = 1 WHERE created_ms / 1000 < (
    SELECT unixepoch(newer.installed_on) + (newer.installed_on > older.installed_on)
    FROM _sqlx_migrations AS older, _sqlx_migrations AS newer
    WHERE older.version = 20 AND newer.version = 21
);
