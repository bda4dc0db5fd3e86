-- One row: `Standing` in `store.rs`, followed by the position in the Raft group.
CREATE TABLE standing (
    only INTEGER PRIMARY KEY CHECK (only = 1),
    standing BLOB NOT NULL
) STRICT;

-- The newest batches of data format 16. `Store::adopt` empties it.
CREATE TABLE journal (
    number INTEGER PRIMARY KEY,
    batch BLOB NOT NULL
) STRICT;

-- All further tables are the same on every server.

CREATE TABLE clusters (
    key INTEGER PRIMARY KEY,
    logs INTEGER NOT NULL,
    bytes INTEGER NOT NULL
) STRICT;

-- Logs and mailboxes.
CREATE TABLE logs (
    id INTEGER PRIMARY KEY,
    cluster INTEGER NOT NULL,
    -- A mailbox's member in small letters. Empty for a log.
    member TEXT NOT NULL,
    -- A log's name in small letters, or the name of a mailbox's messages. NULL while the rows of a deleted one are removed.
    name TEXT,
    -- When a sweep has something to do here.
    due_ms INTEGER,
    -- `LogState` in `log.rs`.
    state BLOB NOT NULL
) STRICT;
CREATE UNIQUE INDEX logs_by_name ON logs (cluster, member, name);
CREATE INDEX logs_by_due ON logs (due_ms) WHERE due_ms IS NOT NULL;

CREATE TABLE entries (
    -- The log's id, then 40 bits of the entry's number.
    id INTEGER PRIMARY KEY,
    at_ms INTEGER NOT NULL,
    -- When a kept message expires.
    until_ms INTEGER,
    key TEXT,
    envelope BLOB,
    payload BLOB NOT NULL
) STRICT;
CREATE INDEX entries_by_until ON entries (until_ms) WHERE until_ms IS NOT NULL;

-- The entry of each key in compacted logs.
CREATE TABLE keys (
    log INTEGER NOT NULL,
    key TEXT NOT NULL,
    number INTEGER NOT NULL,
    PRIMARY KEY (log, key)
) STRICT, WITHOUT ROWID;

-- The ids that entries were appended with. They outlive the entries.
CREATE TABLE ids (
    log INTEGER NOT NULL,
    id TEXT NOT NULL,
    number INTEGER NOT NULL,
    until_ms INTEGER NOT NULL,
    PRIMARY KEY (log, id)
) STRICT, WITHOUT ROWID;
CREATE INDEX ids_by_until ON ids (until_ms);

CREATE TABLE groups (
    -- Never given twice.
    id INTEGER PRIMARY KEY,
    log INTEGER NOT NULL,
    -- In small letters.
    name TEXT NOT NULL,
    shown_name TEXT NOT NULL,
    settings BLOB NOT NULL,
    -- The group has finished with the entries below this number, except for those in `unfinished`.
    next INTEGER NOT NULL,
    -- How many of the log's numbers the group does not wait for: done, dead letters, removed, or before its start.
    settled INTEGER NOT NULL,
    -- The number of dead letters.
    aside INTEGER NOT NULL,
    missed INTEGER NOT NULL
) STRICT;
CREATE UNIQUE INDEX groups_by_name ON groups (log, name);

CREATE TABLE unfinished (
    group_id INTEGER NOT NULL,
    number INTEGER NOT NULL,
    failures INTEGER NOT NULL,
    -- The reason of the last failure, once the entry is a dead letter.
    aside TEXT,
    PRIMARY KEY (group_id, number)
) STRICT, WITHOUT ROWID;

-- The outcomes of the requests that writers may repeat.
CREATE TABLE writers (
    id INTEGER PRIMARY KEY,
    -- Rounded up to a minute, so that few batches change the index.
    until_ms INTEGER NOT NULL,
    -- Whether `until_ms` is the end of the grace period.
    is_overdue INTEGER NOT NULL,
    -- `Outcomes` in `writers.rs`.
    outcomes BLOB NOT NULL
) STRICT;
CREATE INDEX writers_by_until ON writers (until_ms);
