-- What a join token gives: membership ('plain'), membership once the operator has approved ('approval'), or a token of the machine's own ('invitation').
ALTER TABLE join_tokens ADD COLUMN kind TEXT NOT NULL DEFAULT 'plain';
-- The token in exchange for which a machine has registered this one.
ALTER TABLE join_tokens ADD COLUMN came_by BLOB CHECK (length(came_by) = 10);

-- Whether the node takes a name that the operator gives it, and whether its name is such a one.
ALTER TABLE nodes ADD COLUMN renamable INTEGER NOT NULL DEFAULT 0;
ALTER TABLE nodes ADD COLUMN renamed INTEGER NOT NULL DEFAULT 0;

-- Who waits for the operator's approval, or has got it lately.
CREATE TABLE pending (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    -- A node's key; for a login, the key of the machine's own join token.
    node_id BLOB NOT NULL CHECK (length(node_id) = 32),
    name TEXT NOT NULL,
    source TEXT NOT NULL,
    token_id BLOB NOT NULL CHECK (length(token_id) = 10),
    is_login INTEGER NOT NULL CHECK (is_login IN (0, 1)),
    is_approved INTEGER NOT NULL CHECK (is_approved IN (0, 1)),
    since_ms INTEGER NOT NULL,
    last_ms INTEGER NOT NULL,
    -- From then on the row counts as absent.
    expires_ms INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, node_id)
) STRICT, WITHOUT ROWID;
