-- The origins from which web pages may join a cluster, separated by spaces.

ALTER TABLE clusters ADD COLUMN allowed_origins TEXT NOT NULL DEFAULT '';
