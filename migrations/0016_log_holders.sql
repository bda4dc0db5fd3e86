-- Logs and kept messages have a database of their own. The registry records only which servers have it.

-- The servers of which a majority has every acknowledged entry. Empty on a single server, and until the logs are first used.
CREATE TABLE log_holders (
    -- The server's id in the consensus.
    server INTEGER PRIMARY KEY
) STRICT;
