-- Public addresses: who may publish, what is published, and the certificates for it.

CREATE TABLE publishers (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    -- The id of a node, or that of a join token for all nodes that came by it.
    subject BLOB NOT NULL CHECK (length(subject) IN (10, 32)),
    -- The subject again if it is a node, so that the right ends with the node.
    node_id BLOB,
    -- Patterns, with spaces between them. Empty: any free name below the public domain, and any free public port.
    addresses TEXT NOT NULL,
    max_addresses INTEGER NOT NULL CHECK (max_addresses > 0),
    max_connections INTEGER NOT NULL CHECK (max_connections > 0),
    PRIMARY KEY (cluster_id, subject),
    FOREIGN KEY (cluster_id, node_id) REFERENCES nodes (cluster_id, node_id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE INDEX publishers_by_node ON publishers (cluster_id, node_id);

-- An address stays its node's while that is away. All clusters share the addresses.
CREATE TABLE publications (
    -- A host name or a port.
    address TEXT PRIMARY KEY,
    cluster_id INTEGER NOT NULL,
    node_id BLOB NOT NULL,
    offer TEXT NOT NULL,
    mode TEXT NOT NULL,
    -- NULL: the node had a tunnel when this was written.
    away_since_ms INTEGER,
    FOREIGN KEY (cluster_id, node_id) REFERENCES nodes (cluster_id, node_id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE INDEX publications_by_node ON publications (cluster_id, node_id);

-- Certificates by ACME with their private keys, and the key of the ACME account.
CREATE TABLE certificates (
    name TEXT PRIMARY KEY,
    content TEXT NOT NULL
) STRICT, WITHOUT ROWID;
