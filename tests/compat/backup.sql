-- A backup that a server of the first release made (data format 6), with rows in every table: for
-- tests/e2e/compat/registry.rs. Changed by hand is only what would have ended by now: the revocation, the nodes' resume tokens and
-- the replaced relay secret hold until 2100. The keys in here are of no other use.
PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE _sqlx_migrations (
    version BIGINT PRIMARY KEY,
    description TEXT NOT NULL,
    installed_on TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
    success BOOLEAN NOT NULL,
    checksum BLOB NOT NULL,
    execution_time BIGINT NOT NULL
);
INSERT INTO _sqlx_migrations VALUES(1,'registry','2026-12-22 13:01:16',1,X'3e8aea6e309a094579878794de57530c3c3fdd80ea581ff9963ff1f3f7116102ddc38fae211cff6941044c11f7627c2e',3061490);
INSERT INTO _sqlx_migrations VALUES(2,'relay credentials','2026-12-22 13:01:16',1,X'c88420661537a567ec671efa9644ec106a164e26d002282115d9781cda37b69e0128437dff3602532a6955beaf86361b',1345950);
INSERT INTO _sqlx_migrations VALUES(3,'seeds','2026-12-22 13:01:16',1,X'6188b6317fadcbe9934c167220b81088ebfece234c8346c83f2ec5f9a3524946a6cf95d081100149a3c015d98303692c',20271333);
INSERT INTO _sqlx_migrations VALUES(4,'identity','2026-12-22 13:01:16',1,X'93689247e45012d87bd6b31d50359709ebea6854c4aa139ac0ea532f2bc4bc963c6b076db8823c9d368ba3e75e869c08',31165375);
INSERT INTO _sqlx_migrations VALUES(5,'audit','2026-12-22 13:01:16',1,X'f37ed201c5e6d0ad576a6fca8b3d8b91ab598d8ccc4d65fec366a5401e1e5d9752aaf63c1851c0f04bb6c0bd1e2803ca',3696800);
INSERT INTO _sqlx_migrations VALUES(6,'foreign clusters','2026-12-22 13:01:16',1,X'5909625d6e982ea48d564e91c905091fc78a2664cabe283d2c0be64f42dc0157b093189cc96856740dc2c190ecebbaca',3966805);
CREATE TABLE clusters (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    kind TEXT NOT NULL CHECK (kind IN ('PRIVATE', 'PUBLIC', 'DYNAMIC')),
    -- The seed of the Ed25519 key that signs memberships and welcomes.
    signing_key BLOB NOT NULL CHECK (length(signing_key) = 32),
    created_ms INTEGER NOT NULL
, admit_relayed INTEGER NOT NULL DEFAULT 0 CHECK (admit_relayed IN (0, 1))) STRICT;
INSERT INTO clusters VALUES(1,'default','DYNAMIC',X'f7b61bd2b2afea9c229057f6f014f01ae6e84b3ca48e9236f37b830be1cbfe96',1797944476455,0);
CREATE TABLE seeds (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    name TEXT NOT NULL,
    host TEXT NOT NULL,
    port INTEGER NOT NULL CHECK (port BETWEEN 1 AND 65535),
    is_public INTEGER NOT NULL CHECK (is_public IN (0, 1)),
    created_ms INTEGER NOT NULL, origin TEXT NOT NULL DEFAULT 'flag' CHECK (origin IN ('flag', 'operator', 'self')), approved INTEGER NOT NULL DEFAULT 1 CHECK (approved IN (0, 1)), declared TEXT CHECK (declared IN ('PRIVATE', 'PUBLIC')), public_key BLOB CHECK (length(public_key) = 32), status TEXT NOT NULL DEFAULT 'unverified' CHECK (status IN ('unverified', 'up', 'down', 'refused')), reason TEXT, verified_ms INTEGER, registered_from TEXT, issued_ms INTEGER,
    PRIMARY KEY (cluster_id, name)
) STRICT, WITHOUT ROWID;
INSERT INTO seeds VALUES(1,'away','127.0.0.2',8080,0,1797944478263,'operator',1,'PRIVATE',NULL,'unverified','seed_unreachable',NULL,NULL,NULL);
INSERT INTO seeds VALUES(1,'main','127.0.0.1',18080,0,1797944476455,'flag',1,NULL,X'e33c5359c6e6dc6daeec067bc316ed026806cd203b24dcd2860959010ba5518c','up',NULL,1797944477593,NULL,NULL);
INSERT INTO seeds VALUES(1,'second','127.0.0.1',18082,0,1797944482210,'self',0,NULL,X'7bc6972c71e7abc361cd4700410839e35a8b44bc489fadace312c0029f043f43','unverified',NULL,NULL,'127.0.0.1',1797944482202);
CREATE TABLE nodes (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    node_id BLOB NOT NULL CHECK (length(node_id) = 32),
    name TEXT NOT NULL,
    -- Forgotten with its session.
    ephemeral INTEGER NOT NULL CHECK (ephemeral IN (0, 1)),
    declared TEXT CHECK (declared IN ('PRIVATE', 'PUBLIC')),
    class TEXT,
    evidence TEXT,
    observed TEXT,
    version TEXT NOT NULL,
    first_seen_ms INTEGER NOT NULL,
    last_seen_ms INTEGER NOT NULL, session_hash BLOB CHECK (length(session_hash) = 32), session_expires_ms INTEGER, capabilities TEXT NOT NULL DEFAULT '[]', datacenter TEXT, rack TEXT, metadata TEXT NOT NULL DEFAULT '{}',
    PRIMARY KEY (cluster_id, node_id),
    UNIQUE (cluster_id, name)
) STRICT, WITHOUT ROWID;
INSERT INTO nodes VALUES(1,X'01f025b8d172d07d4c803118a74cca3136dc291a2b9efaccb8a40c968d008320','alice',0,NULL,'Loopback','observed',NULL,'0.1.0',1797944478342,1797944481310,X'657dc2d162c07398035389d6136fc18d9e81703c8a190a2a80ca6ff46c1bc216',4102444800000,'["gateway"]','fra1','r7','{"color":"blue"}');
INSERT INTO nodes VALUES(1,X'7e742ea5b71418327bddc770e072b8ee941e3f8163eb61eed827e923e4bf1b99','bob',0,NULL,'Loopback','observed',NULL,'0.1.0',1797944478342,1797944481303,X'7191725ec38b8cab46f99a48a7bd652247604f7cfc6b41a0c60c38249da4bd89',4102444800000,'[]',NULL,NULL,'{}');
CREATE TABLE join_tokens (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    token_id BLOB NOT NULL CHECK (length(token_id) = 10),
    -- Checks joins and can't make any: the secret half is never stored.
    public_key BLOB NOT NULL CHECK (length(public_key) = 32),
    label TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    expires_ms INTEGER,
    max_uses INTEGER CHECK (max_uses > 0),
    uses INTEGER NOT NULL DEFAULT 0 CHECK (uses >= 0),
    revoked_ms INTEGER, scope TEXT NOT NULL DEFAULT 'node' CHECK (scope IN ('node', 'seed')), name_pattern TEXT,
    PRIMARY KEY (cluster_id, token_id)
) STRICT, WITHOUT ROWID;
INSERT INTO join_tokens VALUES(1,X'0fc6fa216330342d1b84',X'af2c94fd39961c9d11d3a5fb73eadecb8d43a3126e7ce1f49a580589f00b4c2b','gone',1797944477890,NULL,NULL,0,1797944478189,'node',NULL);
INSERT INTO join_tokens VALUES(1,X'6bec6b8d06df8d3d0385',X'cab45fc7dec3b9c84a4279345d0f7b7a607ce0ab5a0c89080f8a9b0be99f2089','of the server''s start',1797944476455,NULL,NULL,3,NULL,'node',NULL);
INSERT INTO join_tokens VALUES(1,X'83f2c43e89bf30d1102b',X'979c85ccc1ef9fe2d91fe37d4e680b0b0b8171b37c14d3d6128c1cb7b797c09e','laptops',1797944477846,2113304477846,5,0,NULL,'node','web-*');
INSERT INTO join_tokens VALUES(1,X'fd3152d00e2b9ac85b06',X'214e6ea4043dce1a0b4cf3f69541a112005cd41e94fd04c162fa50420f1ae8a6','seeds',1797944477870,NULL,NULL,1,NULL,'seed',NULL);
CREATE TABLE node_counts (
    cluster_id INTEGER PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    nodes INTEGER NOT NULL CHECK (nodes >= 0)
) STRICT;
INSERT INTO node_counts VALUES(1,2);
CREATE TABLE probe (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    at_ms INTEGER NOT NULL
) STRICT;
INSERT INTO probe VALUES(1,0);
CREATE TABLE relay_users (
    name TEXT PRIMARY KEY,
    -- Long-term keys in the server's realm (RFC 8489, section 18.5). The password is not stored, but
    -- whoever has these can log in with them.
    md5_key BLOB NOT NULL CHECK (length(md5_key) = 16),
    sha256_key BLOB NOT NULL CHECK (length(sha256_key) = 32),
    created_ms INTEGER NOT NULL,
    changed_ms INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
INSERT INTO relay_users VALUES('phone',X'7d1edf29b1d98053caf2f1dfb1cd625e',X'462f16e0e8c19d5135c4bf456cc8873dc6dc76491f4288b0748958125ff89a59',1797944478211,1797944478211);
CREATE TABLE relay_secrets (
    -- The highest number is the current one: it mints. AUTOINCREMENT, so that a number never comes to
    -- name another secret.
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    secret TEXT NOT NULL UNIQUE CHECK (length(CAST(secret AS BLOB)) >= 16),
    created_ms INTEGER NOT NULL,
    -- No credential minted with it, and no allocation made with such a credential, ends later. Then it
    -- is dropped, unless it is the current one.
    needed_until_ms INTEGER NOT NULL
) STRICT;
INSERT INTO relay_secrets VALUES(1,'yae7vzq45ifkhqirhnomvggcpwrtgqf27u5cawtflmq2dfm74taq',1797944476455,4102444800000);
INSERT INTO relay_secrets VALUES(2,'mo3nv6yty2ehgx34gaa2y64yngea6zjyhojtnl5o3hicxjwubrhq',1797944478226,1797944478226);
CREATE TABLE deleted_seeds (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    name TEXT NOT NULL,
    deleted_ms INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, name)
) STRICT, WITHOUT ROWID;
INSERT INTO deleted_seeds VALUES(1,'old',1797944478288);
CREATE TABLE cluster_secrets (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    secret_id BLOB NOT NULL CHECK (length(secret_id) = 10),
    -- Derived from the secret, which is not stored. Whoever has it can join this cluster: an HMAC is checked
    -- with the very key that makes it.
    mac_key BLOB NOT NULL CHECK (length(mac_key) = 32),
    created_ms INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, secret_id)
) STRICT, WITHOUT ROWID;
INSERT INTO cluster_secrets VALUES(1,X'a037a3101f4447817c0e',X'cff93be41306c85197653d6d09bb816edc151b1c2dae80f819364d631d8f6e44',1797944477827);
CREATE TABLE revocations (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    node_id BLOB NOT NULL CHECK (length(node_id) = 32),
    name TEXT NOT NULL,
    revoked_ms INTEGER NOT NULL,
    -- Seconds since 1970: no certificate of the node holds longer, and peers need not be told from then on.
    until_s INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, node_id)
) STRICT, WITHOUT ROWID;
INSERT INTO revocations VALUES(1,X'779a2723265532818be6223cc49f78b98b456c7daf0fceb28e9f102139fba69f','mallory',1797944481658,4102444800);
CREATE TABLE audit (
    -- Without gaps, from 1.
    seq INTEGER PRIMARY KEY CHECK (seq > 0),
    at_ms INTEGER NOT NULL,
    -- 'admin', 'server', or 'node:' and an id.
    actor TEXT NOT NULL,
    -- The address it was done from. NULL: by the server itself.
    source TEXT,
    action TEXT NOT NULL,
    target TEXT NOT NULL,
    -- A JSON object in canonical form (RFC 8785): what is hashed is this text.
    detail TEXT NOT NULL,
    hash BLOB NOT NULL CHECK (length(hash) = 32)
) STRICT;
INSERT INTO audit VALUES(1,1797944476455,'server',NULL,'server.start','default','{"effective":"PRIVATE","open_join":false,"seeds":["main@127.0.0.1:18080","old@127.0.0.1:18081"],"type":"DYNAMIC","version":"0.1.0"}',X'44698745f3df207ecd61546cd999863fa2bf328e7f6f0ce921ce8a803d299ff1');
INSERT INTO audit VALUES(2,1797944476455,'server',NULL,'relay_secret.add','1','{"origin":"made"}',X'b6d8ec8ed9be4f7443ce0c408ecd27b45a8476db8fe2a5afba7b8686810c6000');
INSERT INTO audit VALUES(3,1797944476455,'server',NULL,'join_token.create','default/npwgxdig36gt2a4f','{"expires_unix_ms":null,"label":"of the server''s start","max_uses":null,"name_pattern":null,"scope":"node"}',X'b340e0e5c8fc3c34d94779932490f3650779b98765c83e4ab55b05ba496f53b3');
INSERT INTO audit VALUES(4,1797944477827,'admin','127.0.0.1','cluster_secret.add','default/ua32gea7irdyc7ao','{}',X'cb234c6c764b689adbbbc558f3e17dd6b9d8fa5cec6357c5dba8de79630c8080');
INSERT INTO audit VALUES(5,1797944477846,'admin','127.0.0.1','join_token.create','default/qpzmipujx4yncebl','{"expires_unix_ms":2113304477846,"label":"laptops","max_uses":5,"name_pattern":"web-*","scope":"node"}',X'f07133b37d51a5ef9decbf833064a7f2672de2836151365d1a124986fdb52d80');
INSERT INTO audit VALUES(6,1797944477870,'admin','127.0.0.1','join_token.create','default/7uyvfuaofonmqwyg','{"expires_unix_ms":null,"label":"seeds","max_uses":null,"name_pattern":null,"scope":"seed"}',X'8e0a82be5bd65fa902287534736688d5ec7789a437268f0b7f8fd53b282bef13');
INSERT INTO audit VALUES(7,1797944477890,'admin','127.0.0.1','join_token.create','default/b7dpuildga2c2g4e','{"expires_unix_ms":null,"label":"gone","max_uses":null,"name_pattern":null,"scope":"node"}',X'7b749e765dbf0a2eac19d9e5b8423f9d9129186b378aed3fc03810eb316cbb52');
INSERT INTO audit VALUES(8,1797944478189,'admin','127.0.0.1','join_token.revoke','default/b7dpuildga2c2g4e','{}',X'07bfff36bdeea2e1814046e8c5660fa978120403da9315767f866ab9add128e8');
INSERT INTO audit VALUES(9,1797944478211,'admin','127.0.0.1','relay_user.put','phone','{"is_new":true}',X'487efff3190eecdc2b6e779505487caf2922f519ba089a3b12e7a7a95a555ce0');
INSERT INTO audit VALUES(10,1797944478226,'admin','127.0.0.1','relay_secret.add','2','{"origin":"made"}',X'6fb34afe3d61b862b7c618b231e0847069e45d958a892a8008fbdab8787f6551');
INSERT INTO audit VALUES(11,1797944478263,'admin','127.0.0.1','seed.put','default/away','{"approved":true,"effective":"PRIVATE","host":"127.0.0.2","port":8080,"public":false}',X'390e493b5ca7e5685836bcd8c2f403d81e3721dab6dc19567e15057f79c10081');
INSERT INTO audit VALUES(12,1797944478288,'admin','127.0.0.1','seed.delete','default/old','{"approved":true,"effective":"PRIVATE","host":"127.0.0.1","port":18081,"public":false}',X'1dc916da10a51b676a34c21aa553415dab170f28e2f025caa4970a8075a397bf');
INSERT INTO audit VALUES(13,1797944481658,'admin','127.0.0.1','node.remove','default/o6ncoizgkuzidc7gei6mjh3yxgfuk3d5v4h45muot4iccop3u2pq','{"name":"mallory"}',X'3a62c875f4deafe564e3e48397cd23482a098923de63cac212340d38627130c5');
INSERT INTO audit VALUES(14,1797944482210,'seed:ppdjoldr46v4gyoni4aeccbz4nniwrf4jcp23lhdclaafhyeh5bq','127.0.0.1','seed.register','default/second','{"approved":false,"effective":"PRIVATE","host":"127.0.0.1","port":18082,"public":false}',X'166b6f16fcd48e521ba6328b4e5dc432d34df9839bc262f338e0e10c29f54e68');
INSERT INTO audit VALUES(15,1797944485010,'admin','127.0.0.1','cluster.add','partner','{"public_key":"o6ncoizgkuzidc7gei6mjh3yxgfuk3d5v4h45muot4iccop3u2pq"}',X'2f6e0b6112768c704e0803209265554b176e31228b1f02e11a8561df9a202aab');
INSERT INTO audit VALUES(16,1797944485094,'admin','127.0.0.1','backup.make','default','{"fingerprint":"zzszntx4rf5xcojc4vgxlmv5k4s26ffutsqigpolb6u5w7ytfk6a"}',X'eaf3266991c616faad0ed9efe0e7b2ccd89bdb0af058b50cd62a3c33b11e67dc');
CREATE TABLE foreign_clusters (
    name TEXT NOT NULL PRIMARY KEY,
    -- What those certificates are checked with.
    public_key BLOB NOT NULL CHECK (length(public_key) = 32),
    created_ms INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
INSERT INTO foreign_clusters VALUES('partner',X'779a2723265532818be6223cc49f78b98b456c7daf0fceb28e9f102139fba69f',1797944485010);
CREATE TABLE backup (
         format INTEGER NOT NULL, server_version TEXT NOT NULL, made_ms INTEGER NOT NULL, fingerprint TEXT NOT NULL
     ) STRICT;
INSERT INTO backup VALUES(1,'0.1.0',1797944485094,'zzszntx4rf5xcojc4vgxlmv5k4s26ffutsqigpolb6u5w7ytfk6a');
CREATE TABLE backup_files (name TEXT PRIMARY KEY, content BLOB NOT NULL) STRICT, WITHOUT ROWID;
INSERT INTO backup_files VALUES('admin-token',X'6d7061313761657768336761727a33636935677a6c6c62646e72693677796f777233716d0a');
INSERT INTO backup_files VALUES('credential-secret',X'6d6f336e76367974793265686778333467616132793634796e676561367a6a79686f6a746e6c356f33686963786a7775627268710a');
INSERT INTO backup_files VALUES('join-token',X'6d706a3135636b726772787a7864687a75377a72336a6a6d6a747437777468676c66776f3773657877346a7a656c737532356e7378766c736c6c797577736f6b62617a357a6d683274773337636d766c796f756265750a');
INSERT INTO backup_files VALUES('seed-key',X'7379766a6175326b3469707666766a6a363364636b6d706a35626f6a7a62797768697665766f667561666d7563613279726773610a');
INSERT INTO backup_files VALUES('tls/cert.pem',X'2d2d2d2d2d424547494e2043455254494649434154452d2d2d2d2d0a4d494942636a434341526967417749424167495549426c684a2b36456b796a4f69652b5051356f4153786b3369475577436759494b6f5a497a6a3045417749770a487a45644d42734741315545417777555457566c644842766157353049484a6c626d526c656e5a7664584d774942634e4e7a55774d5441784d4441774d4441770a576867504e4441354e6a41784d4445774d4441774d4442614d4238784854416242674e5642414d4d4645316c5a58527762326c75644342795a57356b5a5870320a6233567a4d466b77457759484b6f5a497a6a3043415159494b6f5a497a6a3044415163445167414550616579466a4a757a4561725958356c55302b4d77454b6d0a2b2f742b535a6948626d753644794b6d377a4d7a455064507a46662f66374e672f766f636141506d4652397842585a2b77554c3436434548744f6c5768614d770a4d4334774c41594456523052424355774934494a6247396a5957786f62334e306877522f414141426878414141414141414141414141414141414141414141420a4d416f4743437147534d343942414d43413067414d45554349514369587863724837424c676f30397a424d7436594d4a7457524d2f666f36626e31746d4a43350a4b6e4c7669774967583538464565416a3863576f4c336d32324b334e59584f4930623579586d466264426d5942416b526667343d0a2d2d2d2d2d454e442043455254494649434154452d2d2d2d2d0a');
INSERT INTO backup_files VALUES('tls/key.pem',X'2d2d2d2d2d424547494e2050524956415445204b45592d2d2d2d2d0a4d494748416745414d424d4742797147534d34394167454743437147534d343941774548424730776177494241515167755249725379474644626f7347356c390a43584a4776557867742b6d4777704246632f376a677374772f4e6d6852414e4341415139703749574d6d374d52717468666d565454347a41517162372b33354a0a6d49647561376f50497162764d7a4d5139302f4d562f392f7332442b2b68786f412b595648334546646e374251766a6f49516530365661460a2d2d2d2d2d454e442050524956415445204b45592d2d2d2d2d0a');
INSERT INTO backup_files VALUES('viewer-token',X'6d707631777a7a6163627979713573787278776b6c7a637471697174636c6d6b706d70670a');
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('relay_secrets',2);
CREATE INDEX revocations_by_end ON revocations (until_s);
CREATE TRIGGER clusters_start_counting AFTER INSERT ON clusters BEGIN
    INSERT INTO node_counts (cluster_id, nodes) VALUES (NEW.id, 0);
END;
CREATE TRIGGER nodes_count_up AFTER INSERT ON nodes BEGIN
    UPDATE node_counts SET nodes = nodes + 1 WHERE cluster_id = NEW.cluster_id;
END;
CREATE TRIGGER nodes_count_down AFTER DELETE ON nodes BEGIN
    UPDATE node_counts SET nodes = nodes - 1 WHERE cluster_id = OLD.cluster_id;
END;
CREATE TRIGGER audit_is_not_changed BEFORE UPDATE ON audit BEGIN
    SELECT RAISE(ABORT, 'the audit log is only ever added to');
END;
CREATE TRIGGER audit_is_not_deleted BEFORE DELETE ON audit BEGIN
    SELECT RAISE(ABORT, 'the audit log is only ever added to');
END;
CREATE TRIGGER audit_has_no_gaps BEFORE INSERT ON audit
WHEN NEW.seq IS NOT (SELECT coalesce(max(seq), 0) + 1 FROM audit) BEGIN
    SELECT RAISE(ABORT, 'the audit log has no gaps');
END;
COMMIT;
