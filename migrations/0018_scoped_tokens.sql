-- Named tokens of the REST interface, which may do less than the admin token.

CREATE TABLE scoped_tokens (
    name TEXT PRIMARY KEY,
    -- SHA-256 of the token, which is not stored.
    digest BLOB NOT NULL CHECK (length(digest) = 32),
    -- Separated by spaces.
    scopes TEXT NOT NULL,
    -- NULL: the token is bound to no cluster.
    cluster_id INTEGER REFERENCES clusters (id) ON DELETE CASCADE,
    created_ms INTEGER NOT NULL,
    expires_ms INTEGER,
    last_used_ms INTEGER
) STRICT, WITHOUT ROWID;
