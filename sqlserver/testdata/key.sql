-- key --
SELECT TOP (1) DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.done_at) FROM [shop].[outbox_done] AS t WITH (INDEX (1)) WHERE 1 = 1 ORDER BY t.done_at DESC

-- key --
SELECT lanes FROM [shop].[outbox_meta]

-- key --
SELECT TOP (1) t.pos FROM [shop].[outbox_parked] AS t WITH (INDEX (1)) WHERE 1 = 1 ORDER BY t.pos DESC

-- key --
SELECT TOP (5000) t.[key], t.pos FROM [shop].[outbox_parked] AS t WITH (INDEX (1)) WHERE 1 = 1 AND pos > @p1 ORDER BY t.pos

-- key --
SELECT TOP (2147483647) t.id, t.lane, t.seq, t.topic, t.[key], t.type, t.replay, CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.parked_at), t.pos, t.attempts, t.reason, t.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.available_at) FROM [shop].[outbox_parked] AS t WITH (INDEX (1)) WHERE 1 = 1 AND pos >= @p1 AND pos <= @p2 AND key_hash IS NOT NULL

-- key --
SELECT TOP (2147483647) t.id, t.lane, t.seq, t.topic, t.[key], t.type, t.replay, CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.parked_at), t.pos, t.attempts, t.reason, t.state, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.available_at) FROM [shop].[outbox_parked] AS t WITH (INDEX (1)) WHERE 1 = 1 AND pos = @p1

-- key --
UPDATE [shop].[outbox_parked] SET payload = NULL, headers = 0x657261736564, reason = 0x657261736564 WHERE 1 = 1 AND pos = @p1

-- key --
SELECT TOP (1) t.seq FROM [shop].[outbox] AS t WITH (INDEX (1)) WHERE 1 = 1 AND lane = @p1 ORDER BY t.seq DESC

-- key --
SELECT TOP (5000) t.[key], t.seq FROM [shop].[outbox] AS t WITH (INDEX (1)) WHERE 1 = 1 AND lane = @p1 AND seq > @p2 ORDER BY t.seq

-- key --
SELECT TOP (2147483647) t.id, t.lane, t.seq, t.topic, t.[key], t.type, t.replay, CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.ready_at) FROM [shop].[outbox] AS t WITH (INDEX (1)) WHERE 1 = 1 AND lane = @p1 AND seq >= @p2 AND seq <= @p3 AND key_hash IS NOT NULL

-- key --
SELECT TOP (5000) t.[key], DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.done_at), t.pos FROM [shop].[outbox_done] AS t WITH (INDEX (1)) WHERE 1 = 1 AND done_at > CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY t.done_at, t.pos

-- key --
SELECT TOP (2147483647) t.id, t.lane, t.seq, t.topic, t.[key], t.type, t.replay, CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.done_at), t.pos, t.attempts, t.reason, t.outcome FROM [shop].[outbox_done] AS t WITH (INDEX (1)) WHERE 1 = 1 AND done_at >= CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND done_at <= CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) AND key_hash IS NOT NULL

-- key --
UPDATE [shop].[outbox_done] SET payload = NULL, headers = 0x657261736564, reason = 0x657261736564 WHERE 1 = 1 AND pos = @p1 AND done_at = CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6))

-- key --
SELECT TOP (2147483647) t.id, t.lane, t.seq, t.topic, t.[key], t.type, t.replay, CASE WHEN headers <> 0x657261736564 THEN 0 ELSE 1 END, DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), CAST(SYSUTCDATETIME() AS datetime2(6))), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.created_at), DATEDIFF_BIG(microsecond, CAST('1970-01-01T00:00:00' AS datetime2(6)), t.done_at), t.pos, t.attempts, t.reason, t.outcome FROM [shop].[outbox_done] AS t WITH (INDEX (1)) WHERE 1 = 1 AND pos = @p1 AND done_at = CAST(DATEADD(microsecond, CAST(@p2 % 1000000 AS int), DATEADD(second, CAST(@p2 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p2 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6))

-- key --
SELECT TOP (1) t.pos FROM [shop].[outbox_done] AS t WITH (INDEX (1)) WHERE 1 = 1 AND done_at = CAST(DATEADD(microsecond, CAST(@p1 % 1000000 AS int), DATEADD(second, CAST(@p1 / 1000000 % 86400 AS int), DATEADD(day, CAST(@p1 / 1000000 / 86400 AS int), CAST('1970-01-01T00:00:00' AS datetime2(6))))) AS datetime2(6)) ORDER BY t.pos DESC
