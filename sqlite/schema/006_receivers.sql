-- Version 6: the last report of each receiver, as JSON. Only status displays read it.
--
-- Programs also run without this step. Run it in one transaction.

CREATE TABLE IF NOT EXISTS {receiver} (
    owner   TEXT    NOT NULL PRIMARY KEY,
    report  TEXT    NOT NULL,
    seen_at INTEGER NOT NULL
) STRICT;

UPDATE {meta} SET step = 6;
