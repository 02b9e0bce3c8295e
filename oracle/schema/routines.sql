-- The routines for programs in any language. Package internal/engines/sqlstore/sqlroutine describes the format of this file.
-- The project has run them on a stand-in only, never on Oracle.
--
-- They are functions that write, so call them from PL/SQL and not from a query (ORA-14551).
--
-- With AUTHID CURRENT_USER, the server looks up an unqualified table in the caller's schema. So the statements are
-- dynamic, and name the function's owner. That also holds after an import into another schema.
--
-- Empty text is NULL. An empty key needs empty_key => 1, and an empty payload an empty LOB.
-- TYPE is a reserved word of PL/SQL, so it is quoted. SQL*Plus would take an ampersand for a variable.

-- routine: enqueue_bytes
CREATE OR REPLACE FUNCTION {name:enqueue_bytes}(topic VARCHAR2, key VARCHAR2, "TYPE" VARCHAR2, payload BLOB,
    {options})
RETURN VARCHAR2 AUTHID CURRENT_USER AS /* {mark} */
    home             VARCHAR2(200) := '"' || $$PLSQL_UNIT_OWNER || '".';
    now_utc          TIMESTAMP(6) := {now};
    unix_epoch       TIMESTAMP(6) := {epoch};
    raw_topic        RAW(32767) := {UTF-8 topic};
    raw_key          RAW(32767) := {UTF-8 key};
    raw_type         RAW(32767) := {UTF-8 "TYPE"};
    raw_content_type RAW(32767) := {UTF-8 NVL(content_type, 'application/json')};
    raw_id           RAW(16);
    raw_headers      BLOB;
    content          BLOB;
    hex_id           VARCHAR2(32767) := LOWER(REPLACE(id, '-'));
    most             NUMBER := NVL(NULLIF(max_payload, 0), 1048576);
    payload_size     NUMBER := DBMS_LOB.GETLENGTH(payload);
    payload_empty    NUMBER := 0;
    keyed            BOOLEAN := key IS NOT NULL OR NVL(empty_key, 0) <> 0;
    counted          BOOLEAN := keyed AND NVL(revisions, 0) <> 0;
    given            NUMBER := NULLIF(revision, 0);
    last_revision    NUMBER;
    digest           VARCHAR2(64);
    key_hash         NUMBER;
    lane             NUMBER;
    due              TIMESTAMP(6);
    deadline         TIMESTAMP(6);
    fraction         VARCHAR2(32767);
    zone_text        VARCHAR2(32767);
    zone_hhmm        NUMBER;
    header_set       JSON_OBJECT_T;
    header_names     JSON_KEY_LIST;
    header           JSON_ELEMENT_T;
    header_name      VARCHAR2(32767);
    header_text      VARCHAR2(32767);
    problem          VARCHAR2(2000);
BEGIN
    problem := CASE
        WHEN topic IS NULL THEN 'topic is empty: say where the message goes'
        WHEN "TYPE" IS NULL THEN 'type is empty: say what happened'
        {check topic topic 255}
        {check key key 512}
        WHEN {is mangled key}
            THEN '{mangled key}'
        {check type "TYPE" 255}
        {check content_type content_type 255}
        WHEN key IS NOT NULL AND empty_key <> 0 THEN 'key is not empty, but empty_key is set: leave one of them out'
        WHEN max_payload < 0 THEN 'max_payload is ' || max_payload || ': give a number of bytes above 0'
        WHEN payload_size > most THEN 'payload has ' || payload_size || ' bytes, the limit is ' || most ||
            ': store it elsewhere and send a reference, or raise max_payload'
        WHEN id IS NOT NULL AND (NVL(LENGTH(hex_id), 0) <> 32 OR LTRIM(hex_id, '0123456789abcdef') IS NOT NULL) THEN 'id is not a UUID: pass it as text'
        WHEN given < 0 OR given <> TRUNC(given) THEN 'revision is ' || given || ': give a whole number above 0, or none'
        WHEN delay < 0 THEN 'delay is ' || delay || ': give a number of seconds, 0 or more'
        WHEN counted AND delay > 0 THEN 'delay cannot go with revisions and a key: leave the delay or the key out'
    END;
    IF problem IS NOT NULL THEN
        {refuse problem};
    END IF;
    IF delay > 0 THEN
        -- NUMTODSINTERVAL takes fewer than 2^31 seconds.
        due := now_utc + NUMTODSINTERVAL(LEAST(CEIL(delay * 1000000) / 1000000, 2147483647), 'SECOND');
    END IF;

    IF DBMS_LOB.GETLENGTH(headers) > 0 AND DBMS_LOB.SUBSTR(headers, 5, 1) <> 'null' THEN
        BEGIN
            header_set := JSON_OBJECT_T.parse(headers);
        EXCEPTION WHEN OTHERS THEN
            {refuse 'headers are not a JSON object: pass an object of strings'};
        END;
        header_names := header_set.get_keys();
        FOR i IN 1 .. header_set.get_size() LOOP
            header_name := header_names(i);
            IF header_name IS NULL THEN
                {refuse 'headers have an empty name: use visible ASCII characters other than the colon'};
            END IF;
            header := header_set.get(header_name);
            IF header IS NULL OR header.is_null() THEN
                header_set.remove(header_name);
            ELSIF NOT header.is_string() THEN
                {refuse 'headers have no string for "' || {shown} || '": convert the value to text'};
            END IF;
        END LOOP;
        -- The size is checked first, so that each value fits into a VARCHAR2.
        raw_headers := header_set.to_blob();
        IF DBMS_LOB.GETLENGTH(raw_headers) > 16384 THEN
            {refuse 'headers have ' || DBMS_LOB.GETLENGTH(raw_headers) || ' bytes as JSON, the limit is 16384: shorten them'};
        END IF;
        header_names := header_set.get_keys();
        FOR i IN 1 .. header_set.get_size() LOOP
            header_name := header_names(i);
            -- A pattern would depend on NLS_SORT.
            FOR j IN 1 .. LENGTH(header_name) LOOP
                IF ASCII(SUBSTR(header_name, j, 1)) NOT BETWEEN 33 AND 126 OR ASCII(SUBSTR(header_name, j, 1)) = 58 THEN
                    {refuse 'headers have the name "' || {shown} || '": use visible ASCII characters other than the colon'};
                END IF;
            END LOOP;
            header_text := header_set.get_string(header_name);
            IF INSTR(header_text, CHR(0)) + INSTR(header_text, CHR(10)) + INSTR(header_text, CHR(13)) > 0 THEN
                {refuse 'headers have a CR, LF or NUL in "' || {shown} || '": encode the value, for example as base64'};
            END IF;
        END LOOP;
        header_name := 'expirytime';
        header := header_set.get(header_name);
        IF header IS NOT NULL THEN
            header_text := UPPER(header_set.get_string(header_name));
            -- The pattern has no range, which would depend on NLS_SORT.
            IF REGEXP_LIKE(TRANSLATE(header_text, '123456789', '000000000'), '^0000-00-00[T ]00:00:00([.]0+)?(Z|[+-]00(:?00)?)$', 'c') THEN
                zone_text := LTRIM(SUBSTR(header_text, 20), '.0123456789');
                zone_hhmm := TO_NUMBER(SUBSTR(REPLACE(zone_text, ':') || '0000', 2, 4));
                fraction := SUBSTR(header_text, 20, LENGTH(header_text) - LENGTH(zone_text) - 19);
                BEGIN
                    deadline := TO_DATE(SUBSTR(header_text, 1, 10) || ' ' || SUBSTR(header_text, 12, 8), 'YYYY-MM-DD HH24:MI:SS', 'NLS_CALENDAR=GREGORIAN');
                    deadline := deadline + NUMTODSINTERVAL(TO_NUMBER(SUBSTR(fraction || '0000000', 2, 6)) / 1000000 +
                        CASE WHEN INSTR(zone_text, '-') = 1 THEN 60 ELSE -60 END * (TRUNC(zone_hhmm / 100) * 60 + MOD(zone_hhmm, 100)), 'SECOND');
                EXCEPTION WHEN OTHERS THEN
                    deadline := NULL;
                END;
            END IF;
            IF deadline IS NULL OR zone_hhmm >= 2400 OR MOD(zone_hhmm, 100) >= 60 THEN
                {refuse 'headers have an expirytime that is not a time with a zone: use RFC 3339, as in 2030-01-02T15:04:05Z'};
            ELSIF counted OR keyed AND given IS NOT NULL THEN
                {refuse 'headers have an expirytime, but the message has a revision, so its expiry would leave a gap: leave the expirytime or the key out'};
            ELSIF deadline <= due THEN
                {refuse 'headers have an expirytime that is not after the delay, so the message could never be published: move it, or shorten the delay'};
            END IF;
        END IF;
    END IF;

    -- STANDARD_HASH exists only in SQL. DBMS_CRYPTO would need a grant.
    IF LTRIM(hex_id, '0') IS NULL THEN
        -- A version 7 UUID. The hash spreads the bits of SYS_GUID, which is unique but not random.
        SELECT TO_CHAR(TRUNC({micros now_utc - unix_epoch} / 1000), 'FM0XXXXXXXXXXX'),
            RAWTOHEX(STANDARD_HASH(SYS_GUID(), 'SHA256'))
        INTO hex_id, digest FROM DUAL;
        hex_id := LOWER(hex_id || '7' || SUBSTR(digest, 1, 3) || '8' || SUBSTR(digest, 4, 15));
    END IF;
    raw_id := HEXTORAW(hex_id);
    IF NOT keyed THEN
        SELECT RAWTOHEX(STANDARD_HASH(raw_id, 'SHA256')) INTO digest FROM DUAL;
    ELSIF key IS NOT NULL THEN
        SELECT RAWTOHEX(STANDARD_HASH(raw_key, 'SHA256')) INTO digest FROM DUAL;
    ELSE
        digest := 'E3B0C44298FC1C14'; -- of no bytes
    END IF;
    key_hash := TO_NUMBER(SUBSTR(digest, 1, 16), 'XXXXXXXXXXXXXXXX');
    lane := MOD(key_hash, {lanes});
    IF NOT keyed THEN
        key_hash := NULL;
    ELSIF key_hash >= 9223372036854775808 THEN
        key_hash := key_hash - 18446744073709551616;
    END IF;
    IF payload_size = 0 THEN
        payload_empty := 1;
    ELSE
        content := payload;
    END IF;

    IF counted THEN
        BEGIN
            EXECUTE IMMEDIATE 'INSERT INTO ' || home || '{revision} (key_hash, key, revision) SELECT :1, :2, 0 FROM DUAL
                WHERE NOT EXISTS (SELECT 1 FROM ' || home || '{revision} WHERE key_hash = :3 AND (key = :4 OR key IS NULL AND :5 IS NULL))'
            USING key_hash, raw_key, key_hash, raw_key, raw_key;
        EXCEPTION WHEN DUP_VAL_ON_INDEX THEN
            NULL;
        END;
        BEGIN
            EXECUTE IMMEDIATE 'SELECT revision FROM ' || home || '{revision} WHERE key_hash = :1 AND (key = :2 OR key IS NULL AND :3 IS NULL) FOR UPDATE'
            INTO last_revision USING key_hash, raw_key, raw_key;
        EXCEPTION WHEN NO_DATA_FOUND THEN
            {refuse 'key was first used after this transaction''s snapshot: run the transaction again'};
        END;
        IF given <> last_revision + 1 THEN
            {refuse 'revision is ' || given || ', but the key''s next is ' || (last_revision + 1) || ': read the aggregate again and retry'};
        END IF;
        given := last_revision + 1;
    END IF;
    IF delay > 0 THEN
        EXECUTE IMMEDIATE 'INSERT INTO ' || home || '{parked} ({columns}, available_at, headers, payload)
            VALUES (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10, :11, :12)'
        USING {values}, due, raw_headers, content;
    ELSE
        EXECUTE IMMEDIATE 'INSERT INTO ' || home || '{ready} ({columns}, headers, payload)
            VALUES (:1, :2, :3, :4, :5, :6, :7, :8, :9, :10, :11)'
        USING {values}, raw_headers, content;
    END IF;
    -- The count rises last, so a duplicate id leaves no gap, even if the caller handles the error.
    IF counted THEN
        EXECUTE IMMEDIATE 'UPDATE ' || home || '{revision} SET revision = :1 WHERE key_hash = :2 AND (key = :3 OR key IS NULL AND :4 IS NULL)'
        USING given, key_hash, raw_key, raw_key;
    END IF;
    RETURN SUBSTR(hex_id, 1, 8) || '-' || SUBSTR(hex_id, 9, 4) || '-' || SUBSTR(hex_id, 13, 4) || '-' || SUBSTR(hex_id, 17, 4) || '-' || SUBSTR(hex_id, 21);
END;
/

-- routine: enqueue
CREATE OR REPLACE FUNCTION {name:enqueue}(topic VARCHAR2, key VARCHAR2, "TYPE" VARCHAR2, payload CLOB,
    {options})
RETURN VARCHAR2 AUTHID CURRENT_USER AS /* {mark} */
    content     BLOB;
    dest_offset INTEGER := 1;
    src_offset  INTEGER := 1;
    lang        INTEGER := 0;
    warned      INTEGER;
BEGIN
    IF payload IS NOT NULL THEN
        DBMS_LOB.CREATETEMPORARY(content, TRUE);
    END IF;
    IF DBMS_LOB.GETLENGTH(payload) > 0 THEN
        DBMS_LOB.CONVERTTOBLOB(content, payload, DBMS_LOB.LOBMAXSIZE, dest_offset, src_offset, NLS_CHARSET_ID('AL32UTF8'), lang, warned);
        IF warned <> 0 THEN
            {refuse 'payload has characters that cannot be converted to UTF-8: call the routine with _bytes'};
        END IF;
    END IF;
    RETURN {name:enqueue_bytes}(topic, key, "TYPE", content, id, headers, content_type, delay, revision, revisions, max_payload, empty_key);
END;
/

-- routine: cancel
CREATE OR REPLACE FUNCTION {name:cancel}(id VARCHAR2)
RETURN NUMBER AUTHID CURRENT_USER AS /* {mark} */
    home    VARCHAR2(200) := '"' || $$PLSQL_UNIT_OWNER || '".';
    hex_id  VARCHAR2(32767) := LOWER(REPLACE(id, '-'));
    raw_id  RAW(16);
    problem VARCHAR2(2000);
BEGIN
    problem := CASE
        WHEN id IS NULL THEN 'id is empty: pass the id that enqueue returned'
        WHEN NVL(LENGTH(hex_id), 0) <> 32 OR LTRIM(hex_id, '0123456789abcdef') IS NOT NULL THEN 'id is not a UUID: pass the id that enqueue returned'
        WHEN LTRIM(hex_id, '0') IS NULL THEN 'id is the zero UUID: pass the id that enqueue returned'
    END;
    IF problem IS NOT NULL THEN
        {refuse problem};
    END IF;
    raw_id := HEXTORAW(hex_id);
    EXECUTE IMMEDIATE 'DELETE /*+ DISABLE_PARALLEL_DML INDEX(p (id)) */ FROM ' || home || '{parked} p WHERE p.id = :1 AND p.state = 1' USING raw_id;
    RETURN SQL%ROWCOUNT;
END;
/

-- routine: inbox_record
CREATE OR REPLACE FUNCTION {name:inbox_record}(consumer VARCHAR2, message_id VARCHAR2)
RETURN NUMBER AUTHID CURRENT_USER AS /* {mark} */
    home           VARCHAR2(200) := '"' || $$PLSQL_UNIT_OWNER || '".';
    raw_consumer   RAW(32767) := {UTF-8 consumer};
    raw_message_id RAW(32767) := {UTF-8 message_id};
    problem        VARCHAR2(2000);
BEGIN
    problem := CASE
        WHEN consumer IS NULL THEN 'consumer is empty: name the consumer'
        {check consumer consumer 255}
        WHEN message_id IS NULL THEN 'message_id is empty: pass the id that the message came with'
        {check message_id message_id 255}
        WHEN message_id IN ({zero ids})
            THEN 'message_id is the zero UUID, so different messages would count as duplicates: pass the id that the message came with'
        WHEN message_id IN ({no ids}) OR {is mangled message_id}
            THEN '{mangled id}'
    END;
    IF problem IS NOT NULL THEN
        {refuse problem};
    END IF;
    EXECUTE IMMEDIATE 'INSERT INTO ' || home || '{inbox} (consumer, message_id) VALUES (:1, :2)' USING raw_consumer, raw_message_id;
    RETURN 1;
EXCEPTION WHEN DUP_VAL_ON_INDEX THEN
    RETURN 0;
END;
/
