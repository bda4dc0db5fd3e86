-- While this seed is approved and public, the server relays between the nodes of its cluster.

ALTER TABLE seeds ADD COLUMN relay INTEGER NOT NULL DEFAULT 0;
