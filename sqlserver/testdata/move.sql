-- move --
CREATE TABLE [shop].[outbox_move] (one int NOT NULL PRIMARY KEY, mover bigint NOT NULL, pass int NOT NULL, state varbinary(max) NULL)

-- move --
INSERT INTO [shop].[outbox_move] (one, pass, mover) VALUES (1, 0, @p1)

-- move --
SELECT one, state FROM [shop].[outbox_move]

-- move --
UPDATE [shop].[outbox_move] SET mover = @p1 WHERE one = 1

-- move --
UPDATE [shop].[outbox_move] SET pass = 0 WHERE one = 1

-- move --
SELECT mover FROM [shop].[outbox_move]

-- move --
CREATE OR ALTER TRIGGER [shop].[outbox_inbox_no_effect] ON [shop].[outbox_inbox] AFTER UPDATE AS IF 1 = 0 AND NOT EXISTS (SELECT 1 FROM [shop].[outbox_move] WITH (READCOMMITTEDLOCK) WHERE pass = 1) THROW 50000, 'rehearsal', 1

-- move --
DROP TRIGGER IF EXISTS [shop].[outbox_inbox_no_effect]

-- move --
UPDATE [shop].[outbox_move] SET pass = 1 WHERE one = 1

-- move --
INSERT INTO [shop].[outbox_inbox] (consumer_hash, message_hash, consumer, message_id, recorded_at) SELECT consumer_hash, message_hash, consumer, message_id, recorded_at FROM [shop].[outbox_inbox] WHERE 1 = 0

-- move --
DELETE FROM [shop].[outbox_inbox] WHERE 1 = 0

-- move --
UPDATE [shop].[outbox_lane] SET epoch = epoch WHERE 1 = 0

-- move --
UPDATE [shop].[outbox_lane] SET served_at = CASE WHEN lease_until > CAST(SYSUTCDATETIME() AS datetime2(6)) AND (owner IS NULL OR owner = @p1) THEN CAST(SYSUTCDATETIME() AS datetime2(6)) ELSE lease_until END, lease_until = CAST('2200-01-01T00:00:00' AS datetime2(6)), epoch = epoch + 1 WHERE lease_until <> CAST('2200-01-01T00:00:00' AS datetime2(6)) AND (lease_until <= CAST(SYSUTCDATETIME() AS datetime2(6)) OR (owner IS NULL OR owner = @p2))

-- move --
UPDATE [shop].[outbox_lane] SET owner = @p1 WHERE lease_until = CAST('2200-01-01T00:00:00' AS datetime2(6))

-- move --
UPDATE [shop].[outbox_lane] SET served_at = CASE WHEN lease_until > CAST(SYSUTCDATETIME() AS datetime2(6)) AND (owner IS NULL OR owner = @p1) THEN CAST(SYSUTCDATETIME() AS datetime2(6)) ELSE lease_until END, lease_until = CAST('2200-01-01T00:00:00' AS datetime2(6)), epoch = epoch + 1 WHERE lease_until <> CAST('2200-01-01T00:00:00' AS datetime2(6))

-- move --
CREATE OR ALTER TRIGGER [shop].[outbox_ready_no_insert] ON [shop].[outbox] AFTER INSERT AS IF 1 = 1 AND NOT EXISTS (SELECT 1 FROM [shop].[outbox_move] WITH (READCOMMITTEDLOCK) WHERE pass = 1) THROW 50000, 'moved', 1

-- move --
CREATE OR ALTER TRIGGER [shop].[outbox_ready_no_update] ON [shop].[outbox] AFTER UPDATE AS IF 1 = 1 AND NOT EXISTS (SELECT 1 FROM [shop].[outbox_move] WITH (READCOMMITTEDLOCK) WHERE pass = 1) THROW 50000, 'moved', 1

-- move --
CREATE OR ALTER TRIGGER [shop].[outbox_ready_no_delete] ON [shop].[outbox] AFTER DELETE AS IF 1 = 1 AND NOT EXISTS (SELECT 1 FROM [shop].[outbox_move] WITH (READCOMMITTEDLOCK) WHERE pass = 1) THROW 50000, 'moved', 1

-- move --
SET IDENTITY_INSERT [shop].[outbox] ON;
INSERT INTO [shop].[outbox] (ready_at, lane, seq, id, [key], key_hash, revision, replay, created_at, topic, type, content_type, headers, payload) VALUES (CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p2, @p3, @p4, @p5, @p6, @p7, @p8, CAST(DATEADD(microsecond, CAST(@p9 % 1000000 AS int), DATEADD(second, CAST(@p9 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p9 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p10, @p11, @p12, @p13, @p14)

-- move --
UPDATE [shop].[outbox_move] SET pass = 0, state = @p1 WHERE one = 1

-- move --
SELECT MIN(e.edge) FROM (SELECT (SELECT TOP (1) t.seq FROM [shop].[outbox] t WHERE t.lane = l.lane AND t.seq >= @p1 ORDER BY t.seq) AS edge FROM [shop].[outbox_lane] l) e

-- move --
SELECT TOP (9) COALESCE(DATALENGTH(t.headers), 0) + COALESCE(DATALENGTH(t.payload), 0) FROM [shop].[outbox] t WHERE 1 = 1 AND t.seq < @p1 AND t.lane IN (SELECT lane FROM [shop].[outbox_lane]) ORDER BY t.seq

-- move --
SELECT TOP (1) DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.ready_at), t.lane, t.seq, t.id, t.[key], t.key_hash, t.revision, t.replay, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), CASE WHEN t.key_hash IS NULL THEN 0 ELSE 1 END, CASE WHEN t.payload IS NULL THEN 0 ELSE 1 END, t.topic, t.type, t.content_type, t.headers, t.payload FROM [shop].[outbox] t WHERE 1 = 1 AND t.seq < @p1 AND t.lane IN (SELECT lane FROM [shop].[outbox_lane]) ORDER BY t.seq

-- move --
INSERT INTO [shop].[outbox_parked] (twin, parked_at, attempts, reason, state, blocking, available_at, lane, seq, id, [key], key_hash, revision, replay, created_at, topic, type, content_type, headers, payload) VALUES (@p1, CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p3, @p4, @p5, @p6, CAST(DATEADD(microsecond, CAST(@p7 % 1000000 AS int), DATEADD(second, CAST(@p7 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p7 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p8, @p9, @p10, @p11, @p12, @p13, @p14, CAST(DATEADD(microsecond, CAST(@p15 % 1000000 AS int), DATEADD(second, CAST(@p15 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p15 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p16, @p17, @p18, @p19, @p20)

-- move --
SELECT TOP (9) COALESCE(DATALENGTH(t.headers), 0) + COALESCE(DATALENGTH(t.payload), 0) FROM [shop].[outbox_parked] t WHERE 1 = 1 ORDER BY t.pos

-- move --
SELECT TOP (1) t.pos, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.parked_at), t.attempts, t.reason, t.state, t.blocking, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.available_at), t.lane, t.seq, t.id, t.[key], t.key_hash, t.revision, t.replay, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), CASE WHEN t.key_hash IS NULL THEN 0 ELSE 1 END, CASE WHEN t.payload IS NULL THEN 0 ELSE 1 END, t.topic, t.type, t.content_type, t.headers, t.payload FROM [shop].[outbox_parked] t WHERE 1 = 1 ORDER BY t.pos

-- move --
SELECT TOP (9) COALESCE(DATALENGTH(t.headers), 0) + COALESCE(DATALENGTH(t.payload), 0) FROM [shop].[outbox_parked] t WHERE 1 = 1 AND t.pos > @p1 ORDER BY t.pos

-- move --
INSERT INTO [shop].[outbox_done] (done_at, attempts, reason, outcome, lane, seq, id, [key], key_hash, revision, replay, created_at, topic, type, content_type, headers, payload) VALUES (CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p2, @p3, @p4, @p5, @p6, @p7, @p8, @p9, @p10, @p11, CAST(DATEADD(microsecond, CAST(@p12 % 1000000 AS int), DATEADD(second, CAST(@p12 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p12 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p13, @p14, @p15, @p16, @p17)

-- move --
SELECT TOP (9) COALESCE(DATALENGTH(t.headers), 0) + COALESCE(DATALENGTH(t.payload), 0) FROM [shop].[outbox_done] t WHERE 1 = 1 ORDER BY t.done_at, t.pos

-- move --
SELECT TOP (1) t.pos, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.done_at), t.attempts, t.reason, t.outcome, t.lane, t.seq, t.id, t.[key], t.key_hash, t.revision, t.replay, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), CASE WHEN t.key_hash IS NULL THEN 0 ELSE 1 END, CASE WHEN t.payload IS NULL THEN 0 ELSE 1 END, t.topic, t.type, t.content_type, t.headers, t.payload FROM [shop].[outbox_done] t WHERE 1 = 1 ORDER BY t.done_at, t.pos

-- move --
SELECT TOP (9) COALESCE(DATALENGTH(t.headers), 0) + COALESCE(DATALENGTH(t.payload), 0) FROM [shop].[outbox_done] t WHERE 1 = 1 AND t.done_at = CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND t.pos > @p2 ORDER BY t.done_at, t.pos

-- move --
SELECT TOP (9) COALESCE(DATALENGTH(t.headers), 0) + COALESCE(DATALENGTH(t.payload), 0) FROM [shop].[outbox_done] t WHERE 1 = 1 AND t.done_at > CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY t.done_at, t.pos

-- move --
INSERT INTO [shop].[outbox_revision] (key_hash, [key], revision) VALUES (@p1, @p2, @p3)

-- move --
SELECT TOP (9) t.key_hash, t.[key], t.revision FROM [shop].[outbox_revision] t WHERE 1 = 1 ORDER BY t.key_hash, t.[key]

-- move --
SELECT TOP (9) t.key_hash, t.[key], t.revision FROM [shop].[outbox_revision] t WHERE 1 = 1 AND t.key_hash = @p1 AND t.[key] > @p2 ORDER BY t.key_hash, t.[key]

-- move --
SELECT TOP (9) t.key_hash, t.[key], t.revision FROM [shop].[outbox_revision] t WHERE 1 = 1 AND t.key_hash > @p1 ORDER BY t.key_hash, t.[key]

-- move --
INSERT INTO [shop].[outbox_inbox] (consumer_hash, message_hash, consumer, message_id, recorded_at) VALUES (@p1, @p2, @p3, @p4, CAST(DATEADD(microsecond, CAST(@p5 % 1000000 AS int), DATEADD(second, CAST(@p5 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p5 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)))

-- move --
SELECT TOP (9) t.consumer, t.message_id, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.recorded_at) FROM [shop].[outbox_inbox] t WHERE 1 = 1 ORDER BY t.consumer_hash, t.message_hash

-- move --
SELECT TOP (9) t.consumer, t.message_id, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.recorded_at) FROM [shop].[outbox_inbox] t WHERE 1 = 1 AND t.consumer_hash = @p1 AND t.message_hash > @p2 ORDER BY t.consumer_hash, t.message_hash

-- move --
SELECT TOP (9) t.consumer, t.message_id, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.recorded_at) FROM [shop].[outbox_inbox] t WHERE 1 = 1 AND t.consumer_hash > @p1 ORDER BY t.consumer_hash, t.message_hash

-- move --
INSERT INTO [shop].[outbox_progress] (consumer, key_hash, [key], revision) VALUES (@p1, @p2, @p3, @p4)

-- move --
SELECT TOP (9) t.consumer, t.key_hash, t.[key], t.revision FROM [shop].[outbox_progress] t WHERE 1 = 1 ORDER BY t.consumer, t.key_hash, t.[key]

-- move --
SELECT TOP (9) t.consumer, t.key_hash, t.[key], t.revision FROM [shop].[outbox_progress] t WHERE 1 = 1 AND t.consumer = @p1 AND t.key_hash = @p2 AND t.[key] > @p3 ORDER BY t.consumer, t.key_hash, t.[key]

-- move --
SELECT TOP (9) t.consumer, t.key_hash, t.[key], t.revision FROM [shop].[outbox_progress] t WHERE 1 = 1 AND t.consumer = @p1 AND t.key_hash > @p2 ORDER BY t.consumer, t.key_hash, t.[key]

-- move --
SELECT TOP (9) t.consumer, t.key_hash, t.[key], t.revision FROM [shop].[outbox_progress] t WHERE 1 = 1 AND t.consumer > @p1 ORDER BY t.consumer, t.key_hash, t.[key]

-- move --
INSERT INTO [shop].[outbox_audit] (written_at, id, ended, changed, who, action, selection, why, failure) VALUES (CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)), @p2, @p3, @p4, @p5, @p6, @p7, @p8, @p9)

-- move --
SELECT TOP (9) t.pos, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.written_at), t.id, t.ended, t.changed, t.who, t.action, t.selection, t.why, t.failure FROM [shop].[outbox_audit] t WHERE 1 = 1 ORDER BY t.pos

-- move --
SELECT TOP (9) t.pos, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.written_at), t.id, t.ended, t.changed, t.who, t.action, t.selection, t.why, t.failure FROM [shop].[outbox_audit] t WHERE 1 = 1 AND t.pos > @p1 ORDER BY t.pos

-- move --
SELECT DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), (SELECT MAX(e.edge) FROM (SELECT (SELECT TOP (1) t.seq FROM [shop].[outbox] t WHERE t.lane = l.lane ORDER BY t.seq DESC) AS edge FROM [shop].[outbox_lane] l) e), (SELECT MAX(pos) FROM [shop].[outbox_parked]) FROM [shop].[outbox_meta]

-- move --
SELECT COUNT(*) FROM [shop].[outbox] t WHERE 1 = 1 AND t.seq >= @p1 AND t.seq < @p2

-- move --
DELETE FROM [shop].[outbox]

-- move --
DELETE FROM [shop].[outbox] WHERE 1 = 1 AND lane = @p1 AND seq = @p2 AND id = @p3

-- move --
DROP TRIGGER IF EXISTS [shop].[outbox_ready_no_effect]

-- move --
DROP TRIGGER IF EXISTS [shop].[outbox_ready_no_insert]

-- move --
DROP TRIGGER IF EXISTS [shop].[outbox_ready_no_update]

-- move --
DROP TRIGGER IF EXISTS [shop].[outbox_ready_no_delete]

-- move --
UPDATE [shop].[outbox_lane] SET lease_until = served_at, owner = @p1, epoch = epoch + @p2 WHERE lease_until = CAST('2200-01-01T00:00:00' AS datetime2(6)) AND served_at > CAST(SYSUTCDATETIME() AS datetime2(6))

-- move --
UPDATE [shop].[outbox_lane] SET lease_until = served_at, owner = @p1, epoch = epoch + @p2 WHERE lease_until = CAST('2200-01-01T00:00:00' AS datetime2(6))

-- move --
DROP TABLE [shop].[outbox_move]
