-- SQL Server's procedures, and the functions that the dialect's procedures call.
--
-- PostgreSQL's text cannot hold NUL, so the noncharacter U+FDD0 stands for it.

CREATE FUNCTION sys.nchar(int) RETURNS text IMMUTABLE RETURN chr(CASE $1 WHEN 0 THEN x'fdd0'::int ELSE $1 END);
CREATE FUNCTION sys.datalength(text) RETURNS int IMMUTABLE RETURN 2 * (length($1) + regexp_count($1, '[\U00010000-\U0010ffff]'));
CREATE FUNCTION sys.charindex(text, text) RETURNS int IMMUTABLE RETURN strpos($2, $1);
-- For patterns of the form %[...]% only.
CREATE FUNCTION sys.patindex(text, text) RETURNS int IMMUTABLE RETURN regexp_instr($2, btrim($1, '%'));
CREATE FUNCTION sys.quotename(text) RETURNS text IMMUTABLE RETURN '[' || replace($1, ']', ']]') || ']';
CREATE FUNCTION sys.ceiling(float8) RETURNS bigint IMMUTABLE RETURN ceiling($1);
CREATE FUNCTION sys.crypt_gen_random(int) RETURNS bytea RETURN substr(sha256(uuid_send(gen_random_uuid())), 1, $1);

-- try_cast converts to the type of its second argument. Unlike PostgreSQL, SQL Server knows no hour 24 and no second 60.
CREATE FUNCTION sys.try_cast(text, anyelement, OUT result anyelement) LANGUAGE plpgsql AS $$
BEGIN
    result := CASE WHEN $1 !~ '[T ]24:|:60' THEN $1 END;
EXCEPTION WHEN data_exception THEN
    result := NULL;
END $$;

-- JSON.

CREATE FUNCTION sys.string_escape(text, text) RETURNS text STABLE
RETURN replace(replace(left(substr(to_json($1)::text, 2), -1), '/', '\/'), sys.nchar(0), '\u0000');

CREATE FUNCTION sys.parse(text) RETURNS json IMMUTABLE RETURN regexp_replace($1, '(?<!\\)((?:\\\\)*)\\u0000', '\1\\ufdd0', 'g')::json;

CREATE FUNCTION sys.isjson(text) RETURNS int LANGUAGE plpgsql STRICT AS $$
BEGIN
    RETURN (json_typeof(sys.parse($1)) IN ('object', 'array'))::int;
EXCEPTION WHEN invalid_text_representation THEN
    RETURN 0;
END $$;

-- members is OPENJSON without WITH, for an object.
CREATE FUNCTION sys.members(text) RETURNS TABLE (key text, value text, type int) LANGUAGE sql AS $$
    SELECT left(m.key, 4000), m.value #>> '{}', array_position('{"null",string,number,boolean,array,object}', json_typeof(m.value)) - 1
    FROM json_each(sys.parse($1)) m $$;

-- The session. A procedure's search path is its own schema, and XACT_ABORT is always ON when it begins.

CREATE FUNCTION sys.procid() RETURNS name STABLE RETURN current_schema();
CREATE FUNCTION sys.object_schema_name(name) RETURNS name IMMUTABLE RETURN $1;
CREATE FUNCTION sys.options() RETURNS int IMMUTABLE RETURN 16384;
-- In a transaction, the stand-in has set standin.trancount.
CREATE FUNCTION sys.trancount() RETURNS int STABLE RETURN coalesce(nullif(current_setting('standin.trancount', true), ''), '0')::int;
CREATE FUNCTION sys.error_number(text) RETURNS int IMMUTABLE RETURN CASE $1 WHEN '23505' THEN 2601 ELSE 102 END;

-- The catalog. A procedure's comment holds its T-SQL. Reading that needs VIEW DEFINITION, which readers records.

CREATE TABLE sys.readers (object_id bigint, reader name);

CREATE FUNCTION sys.object_definition(bigint) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT obj_description(oid, 'pg_proc') FROM pg_proc
    WHERE oid = $1::oid AND (pg_has_role(proowner, 'MEMBER') OR ($1, current_user) IN (TABLE sys.readers)) $$;

CREATE VIEW sys.objects AS
    SELECT oid::bigint AS object_id, proname AS name, pronamespace::bigint AS schema_id, 'P' AS type FROM pg_proc
    WHERE has_function_privilege(oid, 'EXECUTE') OR (oid::bigint, current_user) IN (TABLE sys.readers)
    UNION ALL SELECT oid::bigint, relname, relnamespace::bigint, 'U' FROM pg_class WHERE relkind = 'r';

CREATE PROCEDURE sys.create_procedure(name text, parameters text, body text, source text) LANGUAGE plpgsql AS $$
DECLARE
    part text[] := parse_ident(name);
BEGIN
    EXECUTE format('CREATE OR REPLACE FUNCTION %s(%s) LANGUAGE plpgsql SET search_path = %I AS %L',
        name, parameters, coalesce(part[cardinality(part) - 1], current_schema()), body);
    EXECUTE format('REVOKE ALL ON FUNCTION %1$s FROM PUBLIC; COMMENT ON FUNCTION %1$s IS %2$L', name, source);
END $$;

CREATE PROCEDURE sys.grant_procedure(condition boolean, name text, grantee text, executes boolean) LANGUAGE plpgsql AS $$
BEGIN
    IF condition THEN
        INSERT INTO sys.readers VALUES (btrim(name)::regproc::oid, (parse_ident(grantee))[1]);
    END IF;
    IF condition AND executes THEN
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', name, grantee);
    END IF;
END $$;

GRANT SELECT ON sys.readers, sys.objects TO PUBLIC;
