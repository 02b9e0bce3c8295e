-- The outbox, version 3: the audit log of operators' actions.
--
-- The outbox never changes or deletes these rows, so delete old ones yourself. Apply the
-- output of `outbox schema --grants` again afterwards. After an interruption, run this
-- file again.

-- audit: each action has two rows with the same id, for its start and its result.
CREATE TABLE IF NOT EXISTS {audit} (
    pos        BIGINT          NOT NULL AUTO_INCREMENT PRIMARY KEY,
    written_at DATETIME(6)     NOT NULL DEFAULT (ADDTIME(UTC_TIMESTAMP(6), 0)),
    id         BINARY(16)      NOT NULL,
    -- 1 in the result row.
    ended      TINYINT         NOT NULL,
    who        VARBINARY(255)  NOT NULL,
    action     VARBINARY(32)   NOT NULL,
    -- The selected messages.
    selection  VARBINARY(2000) NOT NULL,
    -- The operator's reason.
    why        VARBINARY(1000) NOT NULL,
    -- In the result row: the number of changed messages, and the error, if any.
    changed    BIGINT,
    failure    VARBINARY(2000),
    UNIQUE KEY {name:audit_id} (id, ended),
    CONSTRAINT {name:audit_ends} CHECK ((ended = 0 AND changed IS NULL) OR (ended = 1 AND changed IS NOT NULL))
) ENGINE = InnoDB;

UPDATE {meta} SET version = 3 WHERE one = 1 AND version = 2;

-- For a session with autocommit=0.
COMMIT;
