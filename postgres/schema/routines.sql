-- The routines for programs in any language. Package internal/engines/sqlstore/sqlroutine describes the format of this file.

-- routine: enqueue_bytes
CREATE FUNCTION {name:enqueue_bytes}(topic text, key text, type text, payload bytea,
    {options})
RETURNS uuid LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
#variable_conflict use_column
-- {mark}
DECLARE
    problem text;
    stack   text;
    encoded text;
    hash    bigint;
    counted bigint;
    expires timestamptz;
BEGIN
    {check schema (text,text,text,}
    IF coalesce(topic, '') = '' THEN
        problem := 'topic is empty: say where the message goes';
    ELSIF coalesce(type, '') = '' THEN
        problem := 'type is empty: say what happened';
    ELSIF octet_length(topic) > 255 THEN
        problem := format('topic has %s bytes, the limit is 255', octet_length(topic));
    ELSIF octet_length(key) > 512 THEN
        problem := format('key has %s bytes, the limit is 512', octet_length(key));
    ELSIF key LIKE '[object %' OR (key LIKE '%.%' OR key LIKE '%+%') AND key ~ '{rounded}' THEN
        problem := '{mangled key}';
    ELSIF octet_length(type) > 255 THEN
        problem := format('type has %s bytes, the limit is 255', octet_length(type));
    ELSIF octet_length(content_type) > 255 THEN
        problem := format('content_type has %s bytes, the limit is 255', octet_length(content_type));
    ELSIF max_payload < 0 THEN
        problem := format('max_payload is %s: give a number of bytes above 0', max_payload);
    ELSIF octet_length(payload) > coalesce(nullif(max_payload, 0), 1048576) THEN
        problem := format('payload has %s bytes, the limit is %s: store it elsewhere and send a reference, or raise max_payload',
            octet_length(payload), coalesce(nullif(max_payload, 0), 1048576));
    ELSIF revision < 0 THEN
        problem := format('revision is %s: give a number above 0, or none', revision);
    ELSIF delay NOT BETWEEN interval '0' AND interval '2562048 hours' THEN
        problem := format('delay is %s: give an interval from 0 to 292 years', delay);
    ELSIF revisions AND key IS NOT NULL AND delay > interval '0' THEN
        problem := 'delay cannot go with revisions and a key: leave the delay or the key out';
    ELSIF jsonb_typeof(headers) NOT IN ('object', 'null') THEN
        problem := 'headers are not a JSON object: pass an object of strings';
    ELSIF jsonb_typeof(headers) = 'object' THEN
        SELECT '{' || string_agg(to_jsonb(h.name)::text || ':' || h.value::text, ',') || '}', min(CASE
            WHEN h.name !~ '^[!-9;-~]+$' THEN format('headers have the name %s: use visible ASCII characters other than the colon', to_jsonb(left(h.name, 65)))
            WHEN jsonb_typeof(h.value) <> 'string' THEN format('headers have no string for %s: convert the value to text', to_jsonb(left(h.name, 65)))
            WHEN h.value #>> '{}' LIKE ANY (ARRAY['%' || chr(13) || '%', '%' || chr(10) || '%']) THEN format('headers have a CR or LF in %s: encode the value, for example as base64', to_jsonb(left(h.name, 65)))
            END)
        INTO encoded, problem FROM jsonb_each(headers) AS h (name, value) WHERE h.value <> 'null';
        IF octet_length(encoded) > 16384 THEN
            problem := format('headers have %s bytes as JSON, the limit is 16384: shorten them', octet_length(encoded));
        ELSIF problem IS NULL AND headers ->> 'expirytime' IS NOT NULL THEN
            BEGIN
                expires := substring(headers ->> 'expirytime' FROM
                    '(?i)^[0-9]{4}-[0-9]{2}-[0-9]{2}T(?:[01][0-9]|2[0-3])(?::[0-5][0-9]){2}(?:[.][0-9]+)?(?:[+-][0-9]{2}:[0-9]{2}|Z)$');
            EXCEPTION WHEN data_exception THEN -- such as February 30
            END;
            IF expires IS NULL THEN
                problem := 'headers have an expirytime that is not an RFC 3339 time with a zone: write it like 2030-01-31T12:00:00Z';
            ELSIF key IS NOT NULL AND (revisions OR revision > 0) THEN
                problem := 'headers have an expirytime, but the message has a revision, so its expiry would leave a gap: leave the expirytime or the key out';
            ELSIF delay > interval '0' AND expires <= clock_timestamp() + delay THEN
                problem := 'headers have an expirytime that is not after the delay, so the message could never be published: move it, or shorten the delay';
            END IF;
        END IF;
    END IF;
    IF problem IS NOT NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'outbox: ' || problem;
    END IF;

    IF id IS NULL OR id = '00000000-0000-0000-0000-000000000000' THEN
        -- A version 7 UUID. With the time and the process in the hash, ids differ even after setseed.
        id := overlay(overlay(encode(substr(int8send((date_part('epoch', clock_timestamp()) * 1000)::bigint), 3) ||
            substr(sha256(float8send(random()) || timestamptz_send(clock_timestamp()) || int4send(pg_backend_pid())), 1, 10), 'hex')
            PLACING '7' FROM 13) PLACING '8' FROM 17);
    END IF;
    hash := ('x' || encode(sha256(coalesce(convert_to(key, 'UTF8'), uuid_send(id))), 'hex'))::bit(64)::bigint;

    IF revisions AND key IS NOT NULL THEN
        INSERT INTO {revision} AS r (key_hash, key, revision) VALUES (hash, key, 1)
        ON CONFLICT (key_hash, key) DO UPDATE SET revision = r.revision + 1 RETURNING r.revision INTO counted;
        IF revision NOT IN (0, counted) THEN
            RAISE invalid_parameter_value USING MESSAGE =
                format('outbox: revision is %s, but the key''s next is %s: read the aggregate again and retry', revision, counted);
        END IF;
        revision := counted;
    END IF;

    -- On Citus, SELECT makes the number durable before the row, and RETURNING keeps the SQLSTATE of an error.
    IF delay > interval '0' THEN
        INSERT INTO {parked} ({columns}, available_at)
        SELECT {values}, clock_timestamp() + delay RETURNING 1 INTO counted;
    ELSE
        INSERT INTO {ready} ({columns})
        SELECT {values} RETURNING 1 INTO counted;
    END IF;
    RETURN id;
END $$
/
-- The server would read the backslashes of an untyped string as the escapes of bytea. Such a string comes here instead.
CREATE FUNCTION {name:enqueue_bytes}(topic text, key text, type text, payload text,
    {options})
RETURNS uuid LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- {mark}
DECLARE
    stack text;
BEGIN
    {check schema (text,text,text,}
    IF payload IS NOT NULL THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'outbox: payload is not of type bytea: call the routine without _bytes for text, or cast a parameter that holds bytes, as in $4::bytea';
    END IF;
    RETURN {name:enqueue_bytes}(topic, key, type, NULL::bytea, {passed});
END $$
/

-- routine: enqueue
CREATE FUNCTION {name:enqueue}(topic text, key text, type text, payload text,
    {options})
RETURNS uuid LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- {mark}
DECLARE
    stack text;
BEGIN
    {check schema (text,text,text,}
    -- A driver writes a list as {"a","b"} or {a,b}, which would be published as JSON. An object has a colon after its first name.
    -- @ stands for a backslash, which would not survive pasting into a program's string.
    IF content_type IS NULL AND payload LIKE '{%' AND split_part(left(payload, 80), '"', 3) NOT LIKE ':%'
        AND payload ~ replace('^[{]("([^"@@]|@@.)*"[,}]|"[{]@@"|[{]["a-zA-Z0-9]|[^"{}:,@s]+[,}])', '@', chr(92)) THEN
        RAISE invalid_parameter_value USING MESSAGE = 'outbox: payload is an array literal, not JSON: serialize the list as JSON, or give a content_type';
    END IF;
    RETURN {name:enqueue_bytes}(topic, key, type, convert_to(payload, 'UTF8'), {passed});
END $$
/
CREATE FUNCTION {name:enqueue}(topic text, key text, type text, payload bytea,
    {options})
RETURNS uuid LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- {mark}
DECLARE
    stack text;
BEGIN
    {check schema (text,text,text,}
    RETURN {name:enqueue_bytes}(topic, key, type, payload, {passed});
END $$
/
CREATE FUNCTION {name:enqueue}(topic text, key text, type text, payload json,
    {options})
RETURNS uuid LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- {mark}
DECLARE
    stack text;
BEGIN
    {check schema (text,text,text,}
    RETURN {name:enqueue_bytes}(topic, key, type, convert_to(payload::text, 'UTF8'), {passed});
END $$
/
CREATE FUNCTION {name:enqueue}(topic text, key text, type text, payload jsonb,
    {options})
RETURNS uuid LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- {mark}
DECLARE
    stack text;
BEGIN
    {check schema (text,text,text,}
    RETURN {name:enqueue_bytes}(topic, key, type, convert_to(payload::text, 'UTF8'), {passed});
END $$
/

-- routine: cancel
CREATE FUNCTION {name:cancel}(id uuid)
RETURNS boolean LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- {mark}
DECLARE
    stack text;
BEGIN
    {check schema (uuid)}
    IF id IS NULL OR id = '00000000-0000-0000-0000-000000000000' THEN
        RAISE invalid_parameter_value USING MESSAGE = 'outbox: id is NULL or the zero UUID: pass the id that enqueue returned';
    END IF;
    -- A statement that waited for a transaction that rescheduled the message does not see the new row.
    FOR look IN 1..2 LOOP
        DELETE FROM {parked} AS p WHERE p.id = $1 AND p.state = 'scheduled';
        IF FOUND THEN
            RETURN true;
        END IF;
    END LOOP;
    RETURN false;
END $$
/

-- routine: inbox_record
CREATE FUNCTION {name:inbox_record}(consumer text, message_id text)
RETURNS boolean LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
#variable_conflict use_column
-- {mark}
DECLARE
    problem text;
    stack   text;
BEGIN
    {check schema (text,text)}
    IF coalesce(consumer, '') = '' THEN
        problem := 'consumer is empty: name the consumer';
    ELSIF octet_length(consumer) > 255 THEN
        problem := format('consumer has %s bytes, the limit is 255: shorten it', octet_length(consumer));
    ELSIF coalesce(message_id, '') = '' THEN
        problem := 'message_id is empty: pass the id that the message came with';
    ELSIF octet_length(message_id) > 255 THEN
        problem := format('message_id has %s bytes, the limit is 255: use its hash', octet_length(message_id));
    ELSIF message_id ~ '^((urn:uuid:|[{])?0{8}(-?0{4}){3}-?0{12}[}]?|A{22}(==)?)$' THEN
        problem := 'message_id is the zero UUID, so different messages would count as duplicates: pass the id that the message came with';
    ELSIF message_id IN ({no ids}) OR message_id LIKE '[object %' OR message_id ~ '{rounded}' THEN
        problem := '{mangled id}';
    END IF;
    IF problem IS NOT NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'outbox: ' || problem;
    END IF;
    INSERT INTO {inbox} (consumer, message_id) VALUES (consumer, message_id) ON CONFLICT (consumer, message_id) DO NOTHING;
    RETURN FOUND;
END $$
/
