-- The operator's settings for the relay of a seed.

ALTER TABLE seeds ADD COLUMN region TEXT;
-- In allocations. NULL: only the seed's own limit counts.
ALTER TABLE seeds ADD COLUMN capacity INTEGER;
ALTER TABLE seeds ADD COLUMN draining INTEGER NOT NULL DEFAULT 0;

-- A seed that is invited without an address has no row before it enrols, so its invitation holds the settings.
ALTER TABLE join_tokens ADD COLUMN seed_region TEXT;
ALTER TABLE join_tokens ADD COLUMN seed_capacity INTEGER;
