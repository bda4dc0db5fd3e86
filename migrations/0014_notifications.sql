-- Notifications: what the operator has been told, so that neither a restart nor another leader tells it again.

CREATE TABLE notification_marks (
    -- A node, a refusal, a certificate or a disk, as in node/CLUSTER/ID.
    subject TEXT PRIMARY KEY,
    -- How much has been told. The meaning depends on the kind of subject.
    stage INTEGER NOT NULL,
    at_ms INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- The deliveries that wait, and the latest ones that have ended.
CREATE TABLE notification_deliveries (
    -- Grows with each delivery.
    number INTEGER PRIMARY KEY,
    -- JSON: the notification, its channel, and the attempts so far.
    delivery TEXT NOT NULL
) STRICT;
