-- Daily partitions for outbox_done on Oracle: an UNTESTED start for a DBA.
-- Oracle needs the Partitioning option, and creates new partitions itself.
ALTER TABLE outbox_done MODIFY
    PARTITION BY RANGE (done_at) INTERVAL (NUMTODSINTERVAL(1, 'DAY'))
    (PARTITION done_first VALUES LESS THAN (TIMESTAMP '2026-12-01 00:00:00'))
    ONLINE UPDATE INDEXES (outbox_done_pk LOCAL, outbox_done_pos LOCAL, outbox_done_id LOCAL);

-- Daily. First run `outbox purge --older-than RETENTION --limit 1`, which records what may be
-- gone. Then drop only days that are older than that.
ALTER TABLE outbox_done DROP PARTITION FOR (TIMESTAMP '2026-11-30 00:00:00');
