-- The data with which a server proves that a host is its own, and not a seed.

-- Each TLS key that a server has used, with that key's signature over the server's seed key.
CREATE TABLE tls_delegations (
    fingerprint BLOB PRIMARY KEY CHECK (length(fingerprint) = 32),
    -- The SubjectPublicKeyInfo.
    tls_key BLOB NOT NULL,
    seed_key BLOB NOT NULL CHECK (length(seed_key) = 32),
    signature BLOB NOT NULL
) STRICT, WITHOUT ROWID;

-- Contains one row once a seed has been invited. It outlives the seed, whose machine keeps its
-- name and its certificate after the seed is deleted.
CREATE TABLE remote_seed_history (
    id INTEGER PRIMARY KEY CHECK (id = 1)
) STRICT;
