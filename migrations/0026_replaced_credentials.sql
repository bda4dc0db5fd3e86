-- Records which credentials came from a server's settings, so that a new value revokes the old one.

-- 'setting' for --join-token, and 'file' for the token in the data directory. NULL for tokens that
-- no server has started with since this column was added.
ALTER TABLE join_tokens ADD COLUMN start_source TEXT;
-- The token was revoked by a changed setting, and not by an operator's request.
ALTER TABLE join_tokens ADD COLUMN replaced INTEGER NOT NULL DEFAULT 0;

-- The admin and viewer tokens that replicated servers have replaced. A server that is still
-- configured with one accepts the successor instead. Both are stored as SHA-256 digests.
CREATE TABLE replaced_api_tokens (
    role TEXT NOT NULL,
    digest BLOB NOT NULL CHECK (length(digest) = 32),
    successor BLOB NOT NULL CHECK (length(successor) = 32),
    PRIMARY KEY (role, digest)
) STRICT, WITHOUT ROWID;
