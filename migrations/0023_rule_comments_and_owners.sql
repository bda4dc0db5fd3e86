-- The comments in access rules, and an index for finding the nodes of an owner.

-- The document as it was submitted, if it contains comments or trailing commas.
ALTER TABLE access_rules ADD COLUMN source TEXT;

CREATE INDEX node_attestations_by_owner
    ON node_attestations (cluster_id, json_extract(attestation, '$.attributes.owner'))
    WHERE json_valid(attestation);
