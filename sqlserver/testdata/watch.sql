-- findSchemas --
SELECT s.name FROM sys.schemas AS s WHERE s.schema_id IN (SELECT t.schema_id FROM sys.tables AS t WHERE t.name = @p1)

-- allSchemas --
SELECT s.name FROM sys.schemas AS s
WHERE s.name NOT IN (N'sys', N'INFORMATION_SCHEMA', N'guest', N'db_owner', N'db_accessadmin', N'db_securityadmin', N'db_ddladmin',
    N'db_backupoperator', N'db_datareader', N'db_datawriter', N'db_denydatareader', N'db_denydatawriter')

-- sessionSchema --
SELECT COALESCE(OBJECT_SCHEMA_NAME(OBJECT_ID(@p1, N'U')), N'')

-- watchSettings --
SET LOCK_TIMEOUT 20; SET XACT_ABORT OFF

-- renew --
SET @p1 = 0;
UPDATE [shop].[outbox_relay] SET seen_at = CAST(SYSUTCDATETIME() AS datetime2(6)), expires_at = CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST(SYSUTCDATETIME() AS datetime2(6))))) AS datetime2(6)) WHERE owner = @p2;
SET @p1 = @p1 + @@ROWCOUNT;
UPDATE [shop].[outbox_relay] SET seen_at = CAST(SYSUTCDATETIME() AS datetime2(6)), expires_at = CAST(DATEADD(microsecond, CAST(@p5 % 1000000 AS int), DATEADD(second, CAST(@p5 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p5 / 1000000 / 86400 AS int), CAST(SYSUTCDATETIME() AS datetime2(6))))) AS datetime2(6)) WHERE owner = @p4;
SET @p1 = @p1 + @@ROWCOUNT

-- look --
SELECT 0 WHERE EXISTS (SELECT 1 FROM [shop].[outbox_lane] AS l WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK)
  WHERE (SELECT TOP (1) r.seq FROM [shop].[outbox] AS r WITH (FORCESEEK, INDEX (1), READPAST, ROWLOCK, READCOMMITTEDLOCK)
         WHERE r.lane = l.lane ORDER BY r.seq DESC) > 0
    OR (SELECT TOP (1) p.available_at FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_due_at]), READPAST, ROWLOCK, READCOMMITTEDLOCK)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.available_at) <= CAST(SYSUTCDATETIME() AS datetime2(6))
    OR (SELECT TOP (1) p.available_at FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_due_at]), READPAST, ROWLOCK, READCOMMITTEDLOCK)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.available_at) <= CAST(SYSUTCDATETIME() AS datetime2(6)))
UNION ALL
SELECT 1 WHERE EXISTS (SELECT 1 FROM [shop].[outbox_lane] AS l WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK)
  WHERE (SELECT TOP (1) r.seq FROM [shop].[outbox] AS r WITH (FORCESEEK, INDEX (1), READPAST, ROWLOCK, READCOMMITTEDLOCK)
         WHERE r.lane = l.lane ORDER BY r.seq DESC) > 0
    OR (SELECT TOP (1) p.available_at FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_due_at]), READPAST, ROWLOCK, READCOMMITTEDLOCK)
         WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.available_at) <= CAST(SYSUTCDATETIME() AS datetime2(6))
    OR (SELECT TOP (1) p.available_at FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_due_at]), READPAST, ROWLOCK, READCOMMITTEDLOCK)
         WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.available_at) <= CAST(SYSUTCDATETIME() AS datetime2(6)))

-- locked --
-- Asks for the table locks that a relay needs. No row matches @p1. With a literal, the server
-- could tell that from a check constraint, and leave the table alone.
SELECT 1 FROM [shop].[outbox] AS r WITH (FORCESEEK, INDEX (1), UPDLOCK, READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE r.lane = @p1;
SELECT 1 FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX (1), UPDLOCK, READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE p.pos = @p1;
SELECT 1 FROM [shop].[outbox_lane] AS l WITH (FORCESEEK, INDEX (1), UPDLOCK, READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE l.lane = @p1;
SELECT 1 FROM [shop].[outbox_done] AS d WITH (FORCESEEK, INDEX (1), UPDLOCK, READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE d.done_at = CAST('1970-01-01T00:00:00' AS datetime2(6)) AND d.pos = @p1;
SELECT 1 FROM [shop].[outbox_meta] AS m WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE m.one = @p1

