-- The routines for programs in any language. Package internal/engines/sqlstore/sqlroutine describes the format of this file.
-- The project has run them on a stand-in only, never on SQL Server.
--
-- They return no result set and no row count, so a trigger can call them. Text parameters are nvarchar(max),
-- because the server would cut a value to a shorter length in silence. Emptiness is tested with DATALENGTH,
-- because = ignores trailing spaces. Only binary collations see NUL and compare by code.
--
-- An unqualified name in a procedure resolves to the procedure's schema. The server skips the check of the caller's
-- rights if a procedure and a table have the same owner, so the procedures check them.
--
-- A caught error dooms the transaction if XACT_ABORT is ON, as it is in triggers. So it is OFF where a duplicate key
-- is expected. The server restores the caller's setting when a procedure returns.

-- routine: enqueue_bytes
CREATE OR ALTER PROCEDURE {name:enqueue_bytes} @topic nvarchar(max), @key nvarchar(max), @type nvarchar(max), @payload varbinary(max),
    {options}
AS BEGIN /* {mark} */
    SET NOCOUNT ON;
    DECLARE @home nvarchar(1000) = CONCAT(QUOTENAME(OBJECT_SCHEMA_NAME(@@PROCID)), N'.');
    DECLARE @now datetime2(6) = {now};
    DECLARE @raw_topic varbinary(max) = {UTF-8 @topic};
    DECLARE @raw_key varbinary(max) = {UTF-8 @key};
    DECLARE @raw_type varbinary(max) = {UTF-8 @type};
    DECLARE @raw_content_type varbinary(max) = {UTF-8 @content_type};
    DECLARE @raw_headers varbinary(max) = 0x7B7D;
    DECLARE @members nvarchar(max) = NULL;
    DECLARE @expiry nvarchar(max) = NULL;
    DECLARE @hex nvarchar(max) = REPLACE(@id {binary}, N'-', N'');
    DECLARE @limit bigint = COALESCE(NULLIF(@max_payload, 0), 1048576);
    DECLARE @counted int = CASE WHEN @revisions = 1 AND @key IS NOT NULL THEN 1 ELSE 0 END;
    DECLARE @target nvarchar(1000) = CONCAT(@home, CASE WHEN @delay > 0 THEN N'{parked}' ELSE N'{ready}' END);
    DECLARE @counts nvarchar(1000) = CONCAT(@home, N'{revision}');
    DECLARE @problem nvarchar(2000) = CASE
        WHEN COALESCE(DATALENGTH(@raw_topic), 0) = 0 THEN N'topic is empty: say where the message goes'
        WHEN COALESCE(DATALENGTH(@raw_type), 0) = 0 THEN N'type is empty: say what happened'
        {check topic 255}
        {check key 512}
        WHEN {is mangled @key}
            THEN N'{mangled key}'
        {check type 255}
        {check content_type 255}
        WHEN @max_payload < 0 THEN CONCAT(N'max_payload is ', @max_payload, N': give a number of bytes above 0')
        WHEN DATALENGTH(@payload) > @limit THEN CONCAT(N'payload has ', DATALENGTH(@payload), N' bytes, the limit is ', @limit,
            N': store it elsewhere and send a reference, or raise max_payload')
        {check hex}
        WHEN @revision < 0 THEN CONCAT(N'revision is ', @revision, N': give a number above 0, or none')
        WHEN @delay < 0 THEN CONCAT(N'delay is ', @delay, N': give a number of seconds, 0 or more')
        WHEN @counted = 1 AND @delay > 0 THEN N'delay cannot go with revisions and a key: leave the delay or the key out'
        -- Option 2 is IMPLICIT_TRANSACTIONS, which JDBC and ODBC use in place of BEGIN TRANSACTION.
        WHEN @counted = 1 AND @@TRANCOUNT = 0 AND (@@OPTIONS & 2) = 0 THEN N'revisions need a transaction: begin one'
        WHEN {denied INSERT @target} THEN CONCAT(N'this user may not insert into ', @target, N', or it is missing: grant the role outbox_producer')
        WHEN @counted = 1 AND ({denied SELECT @counts} OR {denied INSERT @counts} OR {denied UPDATE @counts})
            THEN CONCAT(N'this user may not change ', @counts, N', or it is missing: grant the role outbox_producer')
        WHEN @headers <> N'null' AND (ISJSON(@headers) = 0 OR SUBSTRING(@headers {binary}, PATINDEX(N'%[[{]%', @headers {binary}), 1) <> N'{')
            THEN N'headers are not a JSON object: pass an object of strings'
    END;
    IF @problem IS NULL AND @headers <> N'null' BEGIN
        -- Type 0 is null, and 1 a string. OPENJSON cuts a name at 8000 bytes. The = tells an empty expirytime from none.
        SELECT @members = STRING_AGG(CONCAT(N'"', STRING_ESCAPE(h.[key], 'json'), N'":"', STRING_ESCAPE(h.value, 'json') {binary}, N'"'), N','),
            @expiry = MAX(CASE WHEN h.[key] {binary} = N'expirytime' THEN CONCAT(N'=', h.value) ELSE N'' END),
            @problem = MAX(CASE
                WHEN DATALENGTH(h.[key]) NOT BETWEEN 2 AND 7998 OR PATINDEX(N'%[^!-9;-~]%', h.[key] {binary}) > 0
                    THEN CONCAT(N'headers have the name "', {name of h}, N'": use 1 to 3999 visible ASCII characters other than the colon')
                WHEN h.type <> 1 THEN CONCAT(N'headers have no string for "', {name of h}, N'": convert the value to text')
                WHEN CHARINDEX(NCHAR(0), h.value {binary}) + CHARINDEX(NCHAR(10), h.value {binary}) + CHARINDEX(NCHAR(13), h.value {binary}) > 0
                    THEN CONCAT(N'headers have a CR, LF or NUL in "', {name of h}, N'": encode the value, for example as base64')
                ELSE N''
            END)
        FROM OPENJSON(@headers) AS h WHERE h.type <> 0;
        -- STRING_ESCAPE escapes every slash, which would count towards the limit.
        SET @headers = CONCAT(N'{', REPLACE(@members {binary}, CONCAT(NCHAR(92), N'/'), N'/'), N'}');
        SET @raw_headers = {UTF-8 @headers};
        IF DATALENGTH(@raw_headers) > 16384
            SET @problem = CONCAT(N'headers have ', DATALENGTH(@raw_headers), N' bytes as JSON, the limit is 16384: shorten them');
    END;
    IF @problem = N'' AND @expiry <> N'' BEGIN
        SET @expiry = UPPER(SUBSTRING(@expiry {binary}, 2, 16384));
        -- In the shape, every digit is 0. The final $ keeps = from ignoring trailing spaces.
        DECLARE @shape nvarchar(max) = CONCAT(TRANSLATE(@expiry {binary}, N'123456789', N'000000000'), N'$');
        DECLARE @zone_at int = 20 + CASE WHEN SUBSTRING(@shape, 20, 2) {binary} = N'.0' THEN PATINDEX(N'%[^0]%', SUBSTRING(@shape, 21, 16384) {binary}) ELSE 0 END;
        DECLARE @local datetime2(6) = TRY_CAST(SUBSTRING(@expiry, 1, CASE WHEN @zone_at > 27 THEN 26 ELSE @zone_at - 1 END) AS datetime2(6));
        -- The zone becomes a sign or Z, and at least four digits.
        DECLARE @zone nvarchar(max) = CONCAT(REPLACE(REPLACE(SUBSTRING(@expiry, @zone_at, 7), N' ', N''), N':', N''), N'0000');
        DECLARE @hours bigint = TRY_CAST(SUBSTRING(@zone, 2, 2) AS int);
        DECLARE @minutes bigint = TRY_CAST(SUBSTRING(@zone, 4, 2) AS int);
        DECLARE @east bigint = (@hours * 60 + @minutes) * CASE WHEN SUBSTRING(@zone, 1, 1) = N'-' THEN -60000000 ELSE 60000000 END;
        SET @problem = CASE
            WHEN SUBSTRING(@shape, 1, 19) {binary} NOT IN (N'0000-00-00T00:00:00', N'0000-00-00 00:00:00')
                OR REPLACE(SUBSTRING(@shape, @zone_at, 16384) {binary}, N'-', N'+') NOT IN (N'Z$', N'+00:00$', N' +00:00$', N'+0000$', N'+00$')
                OR @local IS NULL OR @hours > 23 OR @minutes > 59
                THEN N'headers have an expirytime that is not an RFC 3339 time with a zone: write it like 2030-01-31T12:00:00Z'
            WHEN @counted = 1 OR (@key IS NOT NULL AND @revision > 0)
                THEN N'headers have an expirytime, but the message has a revision, so its expiry would leave a gap: leave the expirytime or the key out'
            WHEN @delay > 0 AND DATEDIFF_BIG(microsecond, @now, @local) - @east <= @delay * 1000000
                THEN N'headers have an expirytime that is not after the delay, so the message could never be published: move it, or shorten the delay'
        END;
    END;
    IF @problem <> N'' BEGIN
        SET @problem = CONCAT(N'outbox: ', REPLACE(@problem, N'%', N'%%'));
        THROW 50000, @problem, 1;
    END;

    -- The id stays text or bytes, because uniqueidentifier has another byte order.
    IF @hex IS NULL OR @hex = REPLICATE(N'0', 32) BEGIN
        -- A version 7 UUID.
        SET @hex = CONCAT(SUBSTRING(CONVERT(varchar(16), CAST(DATEDIFF_BIG(millisecond, {epoch}, @now) AS binary(8)), 2), 5, 12),
            '7', SUBSTRING(CONVERT(varchar(4), CRYPT_GEN_RANDOM(2), 2), 1, 3), '8', SUBSTRING(CONVERT(varchar(16), CRYPT_GEN_RANDOM(8), 2), 1, 15));
    END;
    DECLARE @raw_id binary(16) = CONVERT(binary(16), @hex, 2);
    DECLARE @hash bigint = CAST(SUBSTRING(HASHBYTES('SHA2_256', COALESCE(@raw_key, @raw_id)), 1, 8) AS bigint);
    DECLARE @lane int = (@hash % {lanes} + {lanes} + CASE WHEN @hash < 0 THEN {wrap} ELSE 0 END) % {lanes};
    IF @key IS NULL SET @hash = NULL;
    IF COALESCE(DATALENGTH(@raw_content_type), 0) = 0 SET @raw_content_type = CAST('application/json' AS varbinary(255));

    DECLARE @abort int = @@OPTIONS & 16384;
    DECLARE @next bigint = NULL;
    DECLARE @micros bigint = CAST(CEILING(@delay * 1000000) AS bigint);
    -- Outside TRY, the procedure would go on after a failed statement.
    BEGIN TRY
        IF @counted = 1 BEGIN
            SET XACT_ABORT OFF;
            BEGIN TRY
                INSERT INTO {revision} (key_hash, [key], revision) SELECT @hash, @raw_key, 0
                WHERE NOT EXISTS (SELECT 1 FROM {revision} AS k WHERE k.key_hash = @hash AND k.[key] = @raw_key);
            END TRY
            BEGIN CATCH
                IF ERROR_NUMBER() NOT IN (2601, 2627) THROW;
            END CATCH;
            IF @abort <> 0 SET XACT_ABORT ON;
            SELECT @next = k.revision + 1 FROM {revision} AS k WITH (UPDLOCK, ROWLOCK) WHERE k.key_hash = @hash AND k.[key] = @raw_key;
            IF @next IS NULL THROW 50000, N'outbox: key was first used after this transaction''s snapshot: run the transaction again', 1;
            IF @revision NOT IN (0, @next) BEGIN
                SET @problem = CONCAT(N'outbox: revision is ', @revision, N', but the key''s next is ', @next, N': read the aggregate again and retry');
                THROW 50000, @problem, 1;
            END;
            SET @revision = @next;
        END;
        IF @delay > 0 BEGIN
            INSERT INTO {parked} ({columns}, available_at)
            VALUES ({values},
                {due});
        END
        ELSE BEGIN
            INSERT INTO {ready} ({columns})
            VALUES ({values});
        END;
        -- The count rises last, so a duplicate id leaves no gap.
        IF @counted = 1 UPDATE {revision} SET revision = @next WHERE key_hash = @hash AND [key] = @raw_key;
    END TRY
    BEGIN CATCH
        IF @abort <> 0 SET XACT_ABORT ON;
        THROW;
    END CATCH;
    SET @message_id = LOWER(CONCAT_WS('-', SUBSTRING(@hex, 1, 8), SUBSTRING(@hex, 9, 4), SUBSTRING(@hex, 13, 4), SUBSTRING(@hex, 17, 4), SUBSTRING(@hex, 21, 12)));
END
/

-- routine: enqueue
CREATE OR ALTER PROCEDURE {name:enqueue} @topic nvarchar(max), @key nvarchar(max), @type nvarchar(max), @payload nvarchar(max),
    {options}
AS BEGIN /* {mark} */
    SET NOCOUNT ON;
    DECLARE @raw_payload varbinary(max) = {UTF-8 @payload};
    EXEC {name:enqueue_bytes} @topic = @topic, @key = @key, @type = @type, @payload = @raw_payload, @id = @id, @headers = @headers,
        @content_type = @content_type, @delay = @delay, @revision = @revision, @revisions = @revisions, @max_payload = @max_payload,
        @message_id = @message_id OUTPUT;
END
/

-- routine: cancel
CREATE OR ALTER PROCEDURE {name:cancel} @id nvarchar(max), @in_time bit OUTPUT
AS BEGIN /* {mark} */
    SET NOCOUNT ON;
    DECLARE @target nvarchar(1000) = CONCAT(QUOTENAME(OBJECT_SCHEMA_NAME(@@PROCID)), N'.{parked}');
    DECLARE @hex nvarchar(max) = REPLACE(@id {binary}, N'-', N'');
    DECLARE @problem nvarchar(2000) = CASE
        WHEN @hex IS NULL THEN N'id is NULL: pass the id that enqueue returned'
        {check hex}
        WHEN @hex = REPLICATE(N'0', 32) THEN N'id is the zero UUID: pass the id that enqueue returned'
        WHEN {denied DELETE @target} THEN CONCAT(N'this user may not delete from ', @target, N', or it is missing: grant the role outbox_producer')
    END;
    IF @problem IS NOT NULL BEGIN
        SET @problem = CONCAT(N'outbox: ', REPLACE(@problem, N'%', N'%%'));
        THROW 50000, @problem, 1;
    END;
    DECLARE @raw_id binary(16) = CONVERT(binary(16), @hex, 2);
    DECLARE @pos bigint = NULL;
    -- Only a scheduled row has twin 0. The second run finds a message that was rescheduled while the first waited.
    BEGIN TRY
        {cancel};
        IF @in_time = 0 BEGIN
            {cancel};
        END;
    END TRY
    BEGIN CATCH
        THROW;
    END CATCH;
END
/

-- routine: inbox_record
CREATE OR ALTER PROCEDURE {name:inbox_record} @consumer nvarchar(max), @message_id nvarchar(max), @is_new bit OUTPUT
AS BEGIN /* {mark} */
    SET NOCOUNT ON;
    DECLARE @target nvarchar(1000) = CONCAT(QUOTENAME(OBJECT_SCHEMA_NAME(@@PROCID)), N'.{inbox}');
    DECLARE @raw_consumer varbinary(max) = {UTF-8 @consumer};
    DECLARE @raw_message_id varbinary(max) = {UTF-8 @message_id};
    DECLARE @problem nvarchar(2000) = CASE
        WHEN COALESCE(DATALENGTH(@raw_consumer), 0) = 0 THEN N'consumer is empty: name the consumer'
        {check consumer 255}
        WHEN COALESCE(DATALENGTH(@raw_message_id), 0) = 0 THEN N'message_id is empty: pass the id that the message came with'
        {check message_id 255}
        WHEN @message_id {binary} IN ({zero ids})
            THEN N'message_id is the zero UUID, so different messages would count as duplicates: pass the id that the message came with'
        WHEN @message_id {binary} IN ({no ids}) OR {is mangled @message_id}
            THEN N'{mangled id}'
        WHEN {denied INSERT @target} THEN CONCAT(N'this user may not insert into ', @target, N', or it is missing: grant the role outbox_consumer')
    END;
    IF @problem IS NOT NULL BEGIN
        SET @problem = CONCAT(N'outbox: ', REPLACE(@problem, N'%', N'%%'));
        THROW 50000, @problem, 1;
    END;
    DECLARE @abort int = @@OPTIONS & 16384;
    SET XACT_ABORT OFF;
    BEGIN TRY
        INSERT INTO {inbox} (consumer_hash, message_hash, consumer, message_id)
        VALUES (HASHBYTES('SHA2_256', @raw_consumer), HASHBYTES('SHA2_256', @raw_message_id), @raw_consumer, @raw_message_id);
        SET @is_new = 1;
    END TRY
    BEGIN CATCH
        IF ERROR_NUMBER() NOT IN (2601, 2627) BEGIN
            IF @abort <> 0 SET XACT_ABORT ON;
            THROW;
        END;
        SET @is_new = 0;
    END CATCH;
END
/
