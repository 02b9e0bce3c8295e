-- Daily partitions for outbox_done on SQL Server: an UNTESTED start for a DBA.
-- Stop the relays for the conversion. Truncating needs both indexes on the scheme. Keep the
-- first and last partitions empty, or splits and merges move rows under a lock.
CREATE PARTITION FUNCTION outbox_done_day (datetime2(6)) AS RANGE RIGHT
    FOR VALUES ('2026-12-01', '2026-12-02', '2026-12-03', '2026-12-04');
CREATE PARTITION SCHEME outbox_done_day AS PARTITION outbox_done_day ALL TO ([PRIMARY]);
ALTER TABLE dbo.outbox_done DROP CONSTRAINT outbox_done_pk;
ALTER TABLE dbo.outbox_done ADD CONSTRAINT outbox_done_pk PRIMARY KEY CLUSTERED (done_at, pos)
    WITH (ALLOW_PAGE_LOCKS = OFF) ON outbox_done_day (done_at);
CREATE NONCLUSTERED INDEX outbox_done_id ON dbo.outbox_done (id, done_at, pos)
    WITH (ALLOW_PAGE_LOCKS = OFF, DROP_EXISTING = ON) ON outbox_done_day (done_at);

-- Daily, here on 3 December: add a day and drop the oldest. Settles wait for these locks.
-- First run `outbox purge --older-than RETENTION --limit 1`, which records what may be gone.
-- Then drop only days that are older than that.
SET LOCK_TIMEOUT 1000;
ALTER PARTITION SCHEME outbox_done_day NEXT USED [PRIMARY];
ALTER PARTITION FUNCTION outbox_done_day() SPLIT RANGE ('2026-12-05');
TRUNCATE TABLE dbo.outbox_done WITH (PARTITIONS (1, 2));
ALTER PARTITION FUNCTION outbox_done_day() MERGE RANGE ('2026-12-01');
