-- The outbox, version 6: the reports of receivers.
--
-- Programs also run without this step. After it, run the output of
-- `outbox schema --grants` again.

-- receiver: the last report of each receiver, as JSON. Only status displays read it.
CREATE TABLE IF NOT EXISTS {receiver} (
    owner   text        COLLATE "C" PRIMARY KEY,
    report  text        NOT NULL,
    seen_at timestamptz NOT NULL
);

UPDATE {meta} SET step = 6;
