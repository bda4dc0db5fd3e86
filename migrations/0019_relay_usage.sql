-- Relayed bytes by user and day, daily quotas, and revoked credentials.

-- The name lacks the prefix `relay_`: a change of such a table makes each follower reload its relay's keys.
CREATE TABLE relayed_bytes (
    -- YYYY-MM-DD in UTC.
    day TEXT NOT NULL,
    user TEXT NOT NULL,
    to_peer INTEGER NOT NULL,
    to_client INTEGER NOT NULL,
    PRIMARY KEY (day, user)
) STRICT, WITHOUT ROWID;

CREATE TABLE relay_quotas (
    -- `*` stands for each user without a row.
    user TEXT PRIMARY KEY,
    bytes_per_day INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- The users who have used up their quota.
CREATE TABLE relay_exhausted (
    user TEXT PRIMARY KEY,
    -- The end of the day, in seconds since 1970.
    until_s INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- The user's time-limited credentials from before this time are refused.
CREATE TABLE relay_revocations (
    user TEXT PRIMARY KEY,
    revoked_ms INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
