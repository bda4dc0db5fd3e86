-- Removals from rooms, which invalidate earlier passes for those rooms.

CREATE TABLE room_bans (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    room TEXT NOT NULL,
    -- 'node:ID', 'owner:NAME', or '*' if the room was closed.
    target TEXT NOT NULL,
    -- Passes that were issued in this second or earlier are rejected.
    cutoff_s INTEGER NOT NULL,
    -- Passes without an issue time are rejected until then. Afterward, the row may be deleted.
    until_s INTEGER NOT NULL,
    reason TEXT,
    PRIMARY KEY (cluster_id, room, target)
) STRICT, WITHOUT ROWID;

CREATE INDEX room_bans_by_expiry ON room_bans (cluster_id, until_s);
