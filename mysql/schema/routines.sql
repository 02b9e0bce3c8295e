-- The routines for programs in any language. Package internal/engines/sqlstore/sqlroutine describes the format of this file.
--
-- They are procedures, because a server with a binary log lets only an administrator create functions. Their
-- bodies name no database, so a dump that is restored under another name uses the copy's tables.
--
-- Text arrives as bytes and is checked. Unless the caller's sql_mode is strict, the server would cut a text
-- parameter off at its length or at the first invalid byte.

-- routine: enqueue
CREATE PROCEDURE {routine:enqueue}(topic LONGBLOB, {key} LONGBLOB, type LONGBLOB, payload LONGBLOB,
    options LONGBLOB, OUT id CHAR(36) CHARACTER SET ascii)
{enqueue text}
/

-- routine: enqueue_bytes
CREATE PROCEDURE {routine:enqueue_bytes}(topic LONGBLOB, {key} LONGBLOB, type LONGBLOB, payload LONGBLOB,
    options LONGBLOB, OUT id CHAR(36) CHARACTER SET ascii)
{enqueue bytes}
/

-- routine: cancel
CREATE PROCEDURE {routine:cancel}(id LONGBLOB, OUT in_time BOOLEAN)
MODIFIES SQL DATA SQL SECURITY INVOKER COMMENT '{mark}'
BEGIN
    DECLARE raw_id BINARY(16);
    DECLARE place BIGINT;
    DECLARE last_id BIGINT UNSIGNED DEFAULT LAST_INSERT_ID();
    IF CONVERT(id USING utf8mb4) COLLATE utf8mb4_bin REGEXP {uuid} THEN
        SET raw_id = NULLIF(UNHEX(REPLACE(id, '-', '')), X'00000000000000000000000000000000');
    END IF;
    IF raw_id IS NULL THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'outbox: id is NULL, the zero UUID or not a UUID: pass the id that enqueue returned';
    END IF;

    -- A locking search for the id would lock a gap. So the snapshot finds the row, and an insert confirms that there is none.
    SET in_time = NULL;
    SELECT MAX(p.pos) INTO place FROM {parked} AS p FORCE INDEX ({name:parked_id}) WHERE p.id = raw_id AND p.state = 'scheduled';
    IF place IS NOT NULL THEN
        DELETE FROM {parked} WHERE pos = place AND state = 'scheduled';
        SET in_time = IF(ROW_COUNT() > 0, TRUE, NULL);
    ELSE
        BEGIN
            -- Outside a transaction the row would commit, but the savepoint fails first (1305). The others are constraints.
            DECLARE EXIT HANDLER FOR 1305, 3819, SQLSTATE '23000' SET in_time = NULL;
            SAVEPOINT outbox_cancel;
            RELEASE SAVEPOINT outbox_cancel;
            INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (0, raw_id, 'cancel', 'cancel', TIMESTAMP'2100-01-01 00:00:00');
            SET place = LAST_INSERT_ID(), in_time = FALSE;
            SET last_id = LAST_INSERT_ID(last_id);
        END;
        IF place IS NOT NULL THEN
            DELETE FROM {parked} WHERE pos = place AND state = 'scheduled';
        END IF;
    END IF;
    IF in_time IS NULL THEN
        DELETE FROM {parked} WHERE {parked}.id = raw_id AND state = 'scheduled';
        SET in_time = ROW_COUNT() > 0;
    END IF;
END
/

-- routine: inbox_record
CREATE PROCEDURE {routine:inbox_record}(consumer LONGBLOB, message_id LONGBLOB, OUT is_new BOOLEAN)
MODIFIES SQL DATA SQL SECURITY INVOKER COMMENT '{mark}'
BEGIN
    DECLARE problem VARCHAR(128) CHARACTER SET ascii DEFAULT CONCAT('outbox: ', CASE
        WHEN COALESCE(LENGTH(consumer), 0) = 0 THEN 'consumer is empty: name the consumer'
        WHEN LENGTH(consumer) > 255 THEN CONCAT('consumer has ', LENGTH(consumer), ' bytes, the limit is 255: shorten it')
        WHEN {invalid:consumer} THEN 'consumer {not text}'
        WHEN COALESCE(LENGTH(message_id), 0) = 0 THEN 'message_id is empty: pass the id that the message came with'
        WHEN LENGTH(message_id) > 255 THEN CONCAT('message_id has ', LENGTH(message_id), ' bytes, the limit is 255: use its hash')
        WHEN {invalid:message_id} THEN 'message_id {not text}'
        WHEN CONVERT(message_id USING utf8mb4) COLLATE utf8mb4_bin REGEXP '^((urn:uuid:|[{])?0{8}(-?0{4}){3}-?0{12}[}]?|A{22}(==)?)$'
            THEN 'message_id is the zero UUID, so different messages would count as duplicates: pass the id that the message came with'
        -- The server writes a DOUBLE of 16 or more digits with an exponent, and without a point if it can.
        WHEN message_id IN ({no ids}) OR LEFT(message_id, 8) = '[object '
            OR CONVERT(message_id USING utf8mb4) COLLATE utf8mb4_bin REGEXP '{rounded}|^-?[1-9]e(1[5-9]|[2-9][0-9])$'
            THEN '{mangled id}'
    END);
    DECLARE EXIT HANDLER FOR 1062 SET is_new = FALSE; -- ER_DUP_ENTRY
    IF problem IS NOT NULL THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = problem;
    END IF;
    INSERT INTO {inbox} (consumer, message_id) VALUES (consumer, message_id);
    SET is_new = TRUE;
END
/
