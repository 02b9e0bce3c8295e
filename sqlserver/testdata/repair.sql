-- repair --
SELECT DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM [shop].[outbox_meta]

-- repair --
SELECT COUNT(*), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), MAX(n.done_at)) FROM (SELECT TOP (9) d.done_at FROM [shop].[outbox_done] AS d WITH (INDEX (1)) WHERE done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY d.done_at) n

-- repair --
SELECT TOP (2147483647) r.id, r.lane, r.replay, r.seq, r.revision, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.ready_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1
      AND r.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND r.lane = @p2
      AND r.key_hash = @p3
      AND r.[key] = @p4 AND DATALENGTH(r.[key]) = DATALENGTH(@p4)
      AND r.topic = @p5 AND DATALENGTH(r.topic) = DATALENGTH(@p5)
      AND r.type = @p6 AND DATALENGTH(r.type) = DATALENGTH(@p6)

-- repair --
SELECT TOP (2147483647) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND p.lane = @p2
      AND p.key_hash = @p3
      AND p.[key] = @p4 AND DATALENGTH(p.[key]) = DATALENGTH(@p4)
      AND p.topic = @p5 AND DATALENGTH(p.topic) = DATALENGTH(@p5)
      AND p.type = @p6 AND DATALENGTH(p.type) = DATALENGTH(@p6)
      AND p.state IN ('dead')

-- repair --
SELECT TOP (2147483647) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), d.pos, d.attempts, d.reason, d.outcome FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND d.lane = @p2
      AND d.key_hash = @p3
      AND d.[key] = @p4 AND DATALENGTH(d.[key]) = DATALENGTH(@p4)
      AND d.topic = @p5 AND DATALENGTH(d.topic) = DATALENGTH(@p5)
      AND d.type = @p6 AND DATALENGTH(d.type) = DATALENGTH(@p6)
      AND d.outcome = 'published'
      AND headers <> 0x657261736564

-- repair --
SELECT TOP (9) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END FROM [shop].[outbox_parked] AS p WHERE 1 = 1 ORDER BY p.pos

-- repair --
SELECT TOP (9) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END FROM [shop].[outbox_parked] AS p WITH (INDEX (1)) WHERE 1 = 1 AND pos > @p1 ORDER BY p.pos

-- repair --
SELECT TOP (9) r.id, r.lane, r.replay, r.seq, r.revision, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.ready_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1 AND lane = @p1 AND key_hash IS NOT NULL AND seq > @p2 AND seq < @p3 ORDER BY r.lane, r.seq

-- repair --
SELECT TOP (9) r.id, r.lane, r.replay, r.seq, r.revision, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.ready_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1 AND lane = @p1 AND key_hash IN (@p2, @p3) AND seq > @p4 AND seq < @p5 ORDER BY r.lane, r.seq

-- repair --
SELECT TOP (9) r.id, r.lane, r.replay, r.seq, r.revision, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.ready_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1 AND lane = @p1 AND seq > @p2 ORDER BY r.lane, r.seq

-- repair --
-- Locks the lane row, waiting for any other writer.
SELECT l.lane FROM [shop].[outbox_lane] AS l WITH (FORCESEEK, INDEX (1), UPDLOCK, ROWLOCK, READCOMMITTEDLOCK) WHERE l.lane = @p1

-- repair --
INSERT INTO [shop].[outbox_parked] (lane, id, topic, [key], key_hash, type, content_type, payload, headers, created_at, revision, seq, replay, state, twin) SELECT lane, id, topic, [key], key_hash, type, content_type, payload, headers, created_at, revision, seq, replay, 'held', seq FROM [shop].[outbox] AS r WHERE lane = @p1 AND seq IN (@p2) AND seq >= @p3 AND seq <= @p4

-- repair --
DELETE FROM [shop].[outbox] WHERE lane = @p1 AND seq IN (@p2) AND seq >= @p3 AND seq <= @p4

-- repair --
-- Finds each key's first blocking row in parked_blocked, and its first held row in
-- parked_key.
SELECT n.key_hash, b.seq, h.seq, h.pos, h.id
FROM OPENJSON(@p1) WITH (blocking int '$.b', lane int '$.l', key_hash bigint '$.k', head bigint '$.h') AS n
OUTER APPLY (
    SELECT TOP (1) p.seq FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_blocked]))
    WHERE p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash ORDER BY p.seq) AS b
OUTER APPLY (
    SELECT TOP (1) p.seq, p.pos, p.id FROM [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_key]))
    WHERE p.lane = n.lane AND p.key_hash = n.key_hash AND p.state = 'held' ORDER BY p.seq) AS h

-- repair --
-- By parked's primary key.
UPDATE p
SET state = 'retry', blocking = 1, available_at = CAST(SYSUTCDATETIME() AS datetime2(6))
FROM OPENJSON(@p1) WITH (nth int '$.n', lane int '$.l', place bigint '$.p', id varchar(32) '$.i') AS n
INNER LOOP JOIN [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX (1))
   ON p.pos = n.place AND p.id = CONVERT(binary(16), n.id, 2) AND p.lane = n.lane

-- repair --
SELECT TOP (9) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), d.pos, d.outcome FROM [shop].[outbox_done] AS d WITH (INDEX (1)) WHERE done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at < CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (done_at > CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR pos > @p4) ORDER BY d.done_at, d.pos

-- repair --
SELECT TOP (9) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), d.pos, d.outcome FROM [shop].[outbox_done] AS d WITH (INDEX (1)) WHERE done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (done_at > CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR pos > @p3) ORDER BY d.done_at, d.pos

-- repair --
SELECT d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), d.pos, d.outcome FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT TOP (1) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), d.pos, d.outcome FROM [shop].[outbox_done] AS d WHERE d.done_at < CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY d.done_at DESC, d.pos DESC

-- repair --
SELECT DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), MIN(d.done_at)) FROM [shop].[outbox_done] AS d WHERE d.pos > @p1

-- repair --
SELECT l.lane, l.owner, l.epoch, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), l.lease_until), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM [shop].[outbox_lane] l

-- repair --
SELECT d.id, DATALENGTH(d.headers), DATALENGTH(d.payload) FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT d.id, d.lane, d.pos, d.seq, d.replay, d.revision, d.attempts, d.outcome, d.reason, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), NULL, d.content_type, d.headers, CASE WHEN d.payload IS NULL THEN 0 ELSE 1 END, d.payload FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT r.id, r.lane, 0, r.seq, r.replay, r.revision, 0, 'ready', NULL, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), NULL, r.content_type, r.headers, CASE WHEN r.payload IS NULL THEN 0 ELSE 1 END, r.payload FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1
      AND r.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT TOP (1) DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), i.recorded_at) FROM [shop].[outbox_inbox] i ORDER BY i.recorded_at

-- repair --
SELECT TOP (1) key_hash FROM [shop].[outbox_progress]

-- repair --
SELECT TOP (1) c.consumer FROM [shop].[outbox_inbox] c ORDER BY c.consumer

-- repair --
SELECT TOP (1) c.consumer FROM [shop].[outbox_inbox] c ORDER BY c.consumer DESC

-- repair --
SELECT TOP (1) c.consumer FROM [shop].[outbox_progress] c ORDER BY c.consumer

-- repair --
SELECT TOP (1) c.consumer FROM [shop].[outbox_progress] c ORDER BY c.consumer DESC

-- repair --
SELECT TOP (9) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), d.pos, d.attempts, d.reason, d.outcome FROM [shop].[outbox_done] AS d WITH (INDEX (1)) WHERE 1 = 1
      AND headers <> 0x657261736564 AND done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at < CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (done_at > CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR pos > @p4) ORDER BY d.done_at, d.pos

-- repair --
SELECT TOP (128) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), d.pos, d.attempts, d.reason, d.outcome FROM [shop].[outbox_done] AS d WHERE (done_at = CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND pos = @p2 OR done_at = CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND pos = @p4) AND headers <> 0x657261736564

-- repair --
UPDATE [shop].[outbox_done] SET reason = @p1 WHERE (done_at = CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND pos = @p3 OR done_at = CAST(DATEADD(microsecond, CAST(@p4 % 1000000 AS int), DATEADD(second, CAST(@p4 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p4 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND pos = @p5) AND headers <> 0x657261736564

-- repair --
INSERT INTO [shop].[outbox_parked] (lane, id, topic, [key], key_hash, type, content_type, payload, headers, created_at, revision, replay, available_at) SELECT lane, id, topic, [key], key_hash, type, content_type, payload, headers, created_at, revision, 1 + (SELECT MAX(o.replay) FROM [shop].[outbox_done] AS o WHERE o.id = d.id), CASE d.pos WHEN @p1 THEN CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) END FROM [shop].[outbox_done] AS d WHERE (done_at = CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND pos = @p4) AND headers <> 0x657261736564 ORDER BY d.seq, d.pos

-- repair --
INSERT INTO [shop].[outbox_parked] (lane, id, topic, [key], key_hash, type, content_type, payload, headers, created_at, revision, replay, seq, state, twin) SELECT lane, id, topic, [key], key_hash, type, content_type, payload, headers, created_at, revision, 1 + (SELECT MAX(o.replay) FROM [shop].[outbox_done] AS o WHERE o.id = d.id), seq, 'held', seq FROM [shop].[outbox_done] AS d WHERE (done_at = CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND pos = @p2) AND headers <> 0x657261736564 ORDER BY d.seq, d.pos

-- repair --
-- Holds each blocking retry that is not the first row of its key.
UPDATE p
SET state = 'held', blocking = 0, available_at = NULL
FROM OPENJSON(@p1) WITH (blocking int '$.b', lane int '$.l', key_hash bigint '$.k', head bigint '$.h') AS n
INNER LOOP JOIN [shop].[outbox_parked] AS p WITH (FORCESEEK, INDEX ([outbox_parked_blocked]))
   ON p.blocking = n.blocking AND p.lane = n.lane AND p.key_hash = n.key_hash AND p.seq > n.head
WHERE p.state = 'retry'

-- repair --
SELECT TOP (9) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), d.pos, d.attempts, d.reason, d.outcome FROM [shop].[outbox_done] AS d WITH (INDEX (1)) WHERE 1 = 1
      AND d.outcome = 'published'
      AND headers <> 0x657261736564 AND d.reason IS NOT NULL AND done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at < CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (done_at > CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR pos > @p4) ORDER BY d.done_at, d.pos

-- repair --
SELECT p.id, DATALENGTH(p.headers), DATALENGTH(p.payload) FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT p.id, p.lane, p.pos, p.seq, p.replay, p.revision, p.attempts, p.state, p.reason, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at) - DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.content_type, p.headers, CASE WHEN p.payload IS NULL THEN 0 ELSE 1 END, p.payload FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT p.pos, (SELECT TOP (1) h.pos FROM [shop].[outbox_parked] AS h WHERE blocking = 1 AND h.lane = p.lane AND h.key_hash = p.key_hash ORDER BY h.seq) FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT TOP (2) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END FROM [shop].[outbox_parked] AS p WHERE p.pos IN (@p1, @p2)

-- repair --
SELECT r.id, r.seq, r.payload FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1
      AND r.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT p.id, p.pos, p.payload FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT d.id, d.pos, d.payload FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT p.id, p.pos, p.state, p.headers, p.payload FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT TOP (2147483647) d.pos, d.headers FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT TOP (2147483647) d.pos, d.content_type, COALESCE(DATALENGTH(d.payload), 0), d.headers, CASE WHEN d.payload IS NULL THEN 0 ELSE 1 END, d.payload FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT TOP (9) COALESCE(r.key_hash, 0), r.seq, 1 FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1 AND lane = @p1 AND seq > @p2 ORDER BY r.lane, r.seq

-- repair --
SELECT key_hash, MAX(seq), SUM(CASE WHEN p.state = 'held' THEN 1 ELSE 0 END) FROM [shop].[outbox_parked] AS p WHERE 1 = 1 AND lane = @p1 AND key_hash IN (@p2, @p3) AND seq IS NOT NULL GROUP BY key_hash

-- repair --
SELECT key_hash, MAX(seq), 0 FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.outcome = 'published'
      AND headers <> 0x657261736564 AND done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at < CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND key_hash IN (@p3, @p4) AND seq IS NOT NULL GROUP BY key_hash

-- repair --
WITH due AS (SELECT p.key_hash, p.available_at FROM [shop].[outbox_parked] AS p WHERE p.lane IN (SELECT lane FROM [shop].[outbox_lane])
      AND p.state IN ('retry', 'held')
      AND (p.state <> 'retry' OR p.available_at < CAST('2110-01-01T00:00:00' AS datetime2(6))) AND (p.available_at IS NULL OR p.attempts = 0 AND p.available_at <= CAST(SYSUTCDATETIME() AS datetime2(6)) AND (p.reason IS NULL OR p.reason = @p1 OR p.reason >= @p2 AND p.reason < @p3))) SELECT COALESCE(SUM(k.n), 0) FROM (SELECT COUNT(*) AS n FROM due GROUP BY key_hash HAVING COUNT(available_at) > 0) k

-- repair --
SELECT TOP (1) p.pos FROM [shop].[outbox_parked] AS p WITH (INDEX ([outbox_parked_due_at])) WHERE p.lane IN (0,1) AND p.state = 'retry'
      AND p.state IN ('retry')
      AND (p.state <> 'retry' OR p.available_at < CAST('2110-01-01T00:00:00' AS datetime2(6))) AND (p.attempts > 0 OR p.reason NOT IN (@p1, @p2, @p3, @p4, @p5, @p6, @p7, @p8)) ORDER BY p.lane, p.available_at

-- repair --
SELECT DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), MIN(c.job)), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), MIN(c.retry)), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))) FROM (SELECT (SELECT TOP (1) p.available_at FROM [shop].[outbox_parked] AS p WITH (INDEX ([outbox_parked_due_at])) WHERE p.lane = l.lane AND p.state = 'scheduled' ORDER BY p.lane, p.available_at) AS job, (SELECT TOP (1) p.available_at FROM [shop].[outbox_parked] AS p WITH (INDEX ([outbox_parked_due_at])) WHERE p.lane = l.lane AND p.state = 'retry' ORDER BY p.lane, p.available_at) AS retry FROM [shop].[outbox_lane] l) c

-- repair --
SELECT c.lane, c.seq FROM (SELECT l.lane, (SELECT TOP (1) r.seq FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE r.lane = l.lane ORDER BY r.lane, r.seq) AS seq FROM [shop].[outbox_lane] l) c WHERE c.seq IS NOT NULL ORDER BY c.lane

-- repair --
SELECT TOP (9) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.state IN ('retry')
      AND (p.state <> 'retry' OR p.available_at < CAST('2110-01-01T00:00:00' AS datetime2(6))) AND p.attempts = 0 AND p.available_at <= CAST(SYSUTCDATETIME() AS datetime2(6)) AND (p.reason IS NULL OR p.reason = @p1 OR p.reason >= @p2 AND p.reason < @p3) ORDER BY p.pos

-- repair --
SELECT p.id, p.seq, p.pos FROM [shop].[outbox_parked] AS p WITH (INDEX ([outbox_parked_due_at])) WHERE p.lane IN (0,1) AND p.state = 'scheduled'
      AND p.type = @p1 AND DATALENGTH(p.type) = DATALENGTH(@p1)
      AND p.state IN ('scheduled') AND p.available_at >= CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY p.lane, p.available_at

-- repair --
SELECT p.id, p.seq, p.pos FROM [shop].[outbox_parked] AS p WITH (INDEX ([outbox_parked_due_at])) WHERE p.lane IN (0,1) AND p.state = 'retry'
      AND p.type = @p1 AND DATALENGTH(p.type) = DATALENGTH(@p1)
      AND p.state IN ('retry')
      AND (p.state <> 'retry' OR p.available_at < CAST('2110-01-01T00:00:00' AS datetime2(6))) AND p.available_at >= CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY p.lane, p.available_at

-- repair --
SELECT TOP (2147483647) r.id, r.lane, r.replay, r.seq, r.revision, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.ready_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), r.headers FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1
      AND r.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT TOP (2147483647) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, p.headers FROM [shop].[outbox_parked] AS p WHERE 1 = 1
      AND p.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)

-- repair --
SELECT TOP (2147483647) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), d.pos, d.attempts, d.reason, d.outcome, d.headers FROM [shop].[outbox_done] AS d WHERE 1 = 1
      AND d.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p1) WITH (id varchar(32) '$.i') AS i)
      AND headers <> 0x657261736564

-- repair --
SELECT TOP (9) r.id, r.lane, r.replay, r.seq, r.revision, r.topic, r.type, r.[key], r.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), r.ready_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), r.headers FROM [shop].[outbox] AS r WITH (READPAST, ROWLOCK, READCOMMITTEDLOCK) WHERE 1 = 1 AND lane = @p1 AND seq > @p2 ORDER BY r.lane, r.seq

-- repair --
SELECT TOP (9) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, p.headers FROM [shop].[outbox_parked] AS p WHERE 1 = 1 ORDER BY p.pos

-- repair --
SELECT TOP (9) p.id, p.lane, p.replay, p.seq, p.revision, p.topic, p.type, p.[key], p.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.parked_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), p.pos, p.attempts, p.reason, p.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), p.available_at), CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, p.headers FROM [shop].[outbox_parked] AS p WITH (INDEX (1)) WHERE 1 = 1 AND pos > @p1 ORDER BY p.pos

-- repair --
SELECT TOP (9) d.id, d.lane, d.replay, d.seq, d.revision, d.topic, d.type, d.[key], d.key_hash, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), d.pos, d.attempts, d.reason, d.outcome, d.headers FROM [shop].[outbox_done] AS d WITH (INDEX (1)) WHERE 1 = 1
      AND headers <> 0x657261736564 AND done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at < CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (done_at > CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR pos > @p4) ORDER BY d.done_at, d.pos

-- repair --
SELECT MAX(d.pos) FROM [shop].[outbox_done] d

-- repair --
SELECT TOP (20) t.pos, t.lane, t.outcome, t.topic, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.done_at), t.id, COALESCE(t.seq, 0), t.replay, COALESCE(t.revision, 0), t.attempts, t.type, t.[key], CASE WHEN t.key_hash IS NULL THEN 0 ELSE 1 END, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), t.content_type, t.headers, CASE WHEN t.payload IS NULL THEN 0 ELSE 1 END, CASE WHEN t.topic IN (@p1, @p2) THEN t.payload END FROM [shop].[outbox_done] t WHERE t.pos > @p3 ORDER BY t.pos

-- repair --
SELECT d.pos FROM [shop].[outbox_done] d WHERE d.pos >= @p1 AND d.pos <= @p2 UNION ALL SELECT d.pos FROM [shop].[outbox_done] d WHERE d.pos >= @p3 AND d.pos <= @p4

-- repair --
SELECT COALESCE((SELECT TOP (1) n.pos FROM [shop].[outbox_done] n ORDER BY n.pos DESC), 0), COALESCE((SELECT MAX(DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at)) FROM [shop].[outbox_done] d WHERE d.pos = (SELECT TOP (1) n.pos FROM [shop].[outbox_done] n ORDER BY n.pos DESC)), 0), COALESCE((SELECT MAX(DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at)) FROM [shop].[outbox_done] d WHERE d.pos = @p1), 0), COALESCE((SELECT MAX(DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at)) FROM [shop].[outbox_done] d WHERE d.pos = @p2), 0), COALESCE((SELECT c.number FROM [shop].[outbox_control] c WHERE c.kind = @p3 AND c.name = @p4), 0), COALESCE((SELECT c.number FROM [shop].[outbox_control] c WHERE c.kind = @p5 AND c.name = @p6), 0), COALESCE((SELECT c.number FROM [shop].[outbox_control] c WHERE c.kind = @p7 AND c.name = @p8), 0), COALESCE((SELECT c.number FROM [shop].[outbox_control] c WHERE c.kind = @p9 AND c.name = @p10), 0) FROM [shop].[outbox_lane] l WHERE l.lane = 0

-- repair --
SELECT TOP (1) d.pos, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), d.lane FROM [shop].[outbox_done] d WHERE d.pos > @p1 ORDER BY d.pos

-- repair --
SELECT TOP (1) d.pos, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), d.done_at), d.lane FROM [shop].[outbox_done] d WHERE d.pos <= @p1 ORDER BY d.pos DESC

-- repair --
SELECT COUNT(*) FROM (SELECT TOP (20) d.pos FROM [shop].[outbox_done] d WHERE d.pos > @p1 ORDER BY d.pos) c

-- repair --
SELECT MIN(d.pos + 0) FROM [shop].[outbox_done] d WHERE d.done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6))

-- repair --
SELECT MAX(d.pos + 0) FROM [shop].[outbox_done] d WHERE d.done_at < CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6))

-- repair --
SELECT MAX(r.pos) FROM (SELECT d.pos FROM [shop].[outbox_done] d GROUP BY d.pos HAVING COUNT(*) > 1) r

-- repair --
DELETE FROM [shop].[outbox_done] WHERE done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at <= CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (done_at < CAST(DATEADD(microsecond, CAST(@p3 % 1000000 AS int), DATEADD(second, CAST(@p3 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p3 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR pos + 0 <= @p4) AND pos + 0 <= @p5

-- repair --
SELECT COUNT(*) FROM (SELECT TOP (9) d.pos FROM [shop].[outbox_done] d WHERE d.done_at <= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND (d.done_at < CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) OR d.pos + 0 < @p3) ORDER BY d.done_at) c

-- repair --
DELETE FROM [shop].[outbox_receiver] WHERE owner = @p1
