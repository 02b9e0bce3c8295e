-- Version 3: the audit, which keeps what operators did.
--
-- The outbox never changes or deletes these rows, so delete old ones yourself. Run it in one
-- transaction.

-- An action has two rows with one id: that it begins, and how it ended. ended is 1 in the
-- second row. selection says which messages were meant, and why is the reason that was given.
-- In the second row, changed counts the changed messages, and failure says what ended the
-- action early.
CREATE TABLE {audit} (
    pos        INTEGER PRIMARY KEY AUTOINCREMENT,
    written_at INTEGER NOT NULL default /* now */ (CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000),
    id         BLOB    NOT NULL,
    ended      INTEGER NOT NULL,
    who        TEXT    NOT NULL,
    action     TEXT    NOT NULL,
    selection  TEXT    NOT NULL,
    why        TEXT    NOT NULL,
    changed    INTEGER,
    failure    TEXT,
    CONSTRAINT {name:audit_ends} CHECK (ended = 0 AND changed IS NULL OR ended = 1 AND changed IS NOT NULL)
) STRICT;

CREATE UNIQUE INDEX {name:audit_id} ON {audit} (id, ended);

UPDATE {meta} SET version = 3;
