-- OpenID Connect discovery, and the claims that each issuer uses.

-- The URL of the discovery document. If it is set, jwks_url is updated from that document.
ALTER TABLE issuers ADD COLUMN oidc_url TEXT;
-- JSON: the names of the claims, and the owner prefix. Omitted fields have their default values.
ALTER TABLE issuers ADD COLUMN mapping TEXT NOT NULL DEFAULT '{}';
