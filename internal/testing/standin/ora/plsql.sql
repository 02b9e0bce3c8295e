-- Oracle's stored functions, and the packages that the dialect's functions call.
--
-- PostgreSQL's text cannot hold NUL, so the noncharacter U+FDD0 stands for it.

CREATE SCHEMA utl_i18n;
CREATE SCHEMA json_object_t;
GRANT USAGE ON SCHEMA utl_i18n, json_object_t TO PUBLIC;

-- Text. An empty result is NULL.

CREATE FUNCTION chr(int) RETURNS text IMMUTABLE RETURN pg_catalog.chr(CASE $1 WHEN 0 THEN x'fdd0'::int ELSE $1 END);
CREATE FUNCTION instr(text, text) RETURNS int IMMUTABLE RETURN strpos($1, $2);
CREATE FUNCTION ltrim(text, text) RETURNS text IMMUTABLE RETURN nullif(pg_catalog.ltrim($1, $2), '');
CREATE FUNCTION replace(text, text) RETURNS text IMMUTABLE RETURN nullif(replace($1, $2, ''), '');
-- For formats such as FM0XXX only.
CREATE FUNCTION to_char(numeric, text) RETURNS text IMMUTABLE RETURN lpad(upper(to_hex($1::bigint)), length($2) - 2, '0');
CREATE FUNCTION to_number(text) RETURNS numeric IMMUTABLE RETURN $1::numeric;
-- For ISO dates only. A field that is out of range is an error.
CREATE FUNCTION to_date(text, text, nls text) RETURNS timestamp LANGUAGE plpgsql AS $$
BEGIN
    IF to_char($1::timestamp, $2) <> $1 THEN
        RAISE 'not a valid date';
    END IF;
    RETURN $1::timestamp;
END $$;
CREATE FUNCTION nls_charset_id(text) RETURNS int IMMUTABLE RETURN CASE $1 WHEN 'AL32UTF8' THEN 873 END;
CREATE FUNCTION utl_raw.length(bytea) RETURNS numeric IMMUTABLE RETURN length($1);
CREATE FUNCTION utl_i18n.string_to_raw(text, text) RETURNS bytea STABLE
RETURN CASE $2 WHEN 'AL32UTF8' THEN decode(replace(encode(convert_to($1, 'UTF8'), 'escape'), '\357\267\220', '\000'), 'escape') END;

-- LOBs, which can be empty.

CREATE FUNCTION empty_clob() RETURNS text IMMUTABLE RETURN '';
CREATE FUNCTION empty_blob() RETURNS bytea IMMUTABLE RETURN ''::bytea;
CREATE FUNCTION dbms_lob.getlength(text) RETURNS numeric IMMUTABLE RETURN length($1);
CREATE FUNCTION dbms_lob.substr(text, amount int, start int) RETURNS text IMMUTABLE RETURN nullif(substr($1, $3, $2), '');
CREATE PROCEDURE dbms_lob.createtemporary(lob INOUT bytea, cache boolean) LANGUAGE plpgsql AS $$ BEGIN lob := ''; END $$;

CREATE PROCEDURE dbms_lob.converttoblob(dest INOUT bytea, src text, amount numeric, dest_offset INOUT int, src_offset INOUT int,
    csid int, lang INOUT int, warning OUT int) LANGUAGE plpgsql AS $$
BEGIN
    ASSERT dest IS NOT NULL AND src <> '' AND (dest_offset, src_offset, csid, lang) = (1, 1, 873, 0);
    dest := utl_i18n.string_to_raw(src, 'AL32UTF8');
    warning := 0;
END $$;

-- JSON. Unlike Oracle's parser, this one is strict.

CREATE FUNCTION json_object_t.parse(text) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    parsed jsonb := regexp_replace($1, '(?<!\\)((?:\\\\)*)\\u0000', '\1\\ufdd0', 'g');
BEGIN
    IF jsonb_typeof(parsed) <> 'object' THEN
        RAISE 'invalid JSON type';
    END IF;
    RETURN parsed;
END $$;

CREATE FUNCTION json_object_t.get_keys(jsonb) RETURNS text[] RETURN (SELECT array_agg(nullif(k, '')) FROM jsonb_object_keys($1) k);
CREATE FUNCTION json_object_t.get_size(jsonb) RETURNS int RETURN (SELECT count(*) FROM jsonb_object_keys($1));
CREATE FUNCTION json_object_t.get(jsonb, text) RETURNS jsonb RETURN $1 -> $2;
CREATE FUNCTION json_object_t.get_string(jsonb, text) RETURNS text RETURN nullif($1 ->> $2, '');
CREATE FUNCTION json_object_t.is_null(jsonb) RETURNS boolean RETURN jsonb_typeof($1) = 'null';
CREATE FUNCTION json_object_t.is_string(jsonb) RETURNS boolean RETURN jsonb_typeof($1) = 'string';
CREATE FUNCTION json_object_t.to_blob(jsonb) RETURNS bytea
RETURN (SELECT convert_to(concat('{', string_agg(concat(to_jsonb(key), ':', value), ','), '}'), 'UTF8') FROM jsonb_each($1));

-- Statements.

CREATE PROCEDURE raise_application_error(int, text) LANGUAGE plpgsql AS $$ BEGIN RAISE USING MESSAGE = $2; END $$;

-- dynamic translates the text of EXECUTE IMMEDIATE.
CREATE FUNCTION dynamic(text) RETURNS text IMMUTABLE
RETURN regexp_replace(regexp_replace($1, '([ (]):(\d)', '\1$\2', 'g'), '^GRANT EXECUTE ON', '\& FUNCTION');

-- The dictionary. A function's comment holds its PL/SQL. One that does not compile is still created, and raises the
-- compiler's error.

CREATE PROCEDURE create_function(name text, signature text, body text, source text) LANGUAGE plpgsql AS $$
DECLARE
    part text[] := parse_ident(name);
    owner text := coalesce(part[cardinality(part) - 1], current_schema());
    head text := format('CREATE OR REPLACE FUNCTION %s%s LANGUAGE plpgsql AS ', name, signature);
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext(name));
    BEGIN
        EXECUTE head || quote_literal(replace(replace(body, 'PLSQL_UNIT_SCHEMA', quote_ident(owner)), '$' || '$PLSQL_UNIT_OWNER', quote_literal(owner)));
    EXCEPTION WHEN syntax_error OR undefined_object THEN
        EXECUTE head || quote_literal(format('BEGIN RAISE USING MESSAGE = %L; END', 'PLS-00103: ' || SQLERRM));
    END;
    EXECUTE format('REVOKE ALL ON FUNCTION %1$s FROM PUBLIC; COMMENT ON FUNCTION %1$s IS %2$L', name, source);
END $$;

CREATE VIEW functions AS
SELECT p.oid, n.nspname AS owner, p.proname AS name, 'FUNCTION' AS type, p.prosrc
FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace WHERE has_function_privilege(p.oid, 'EXECUTE');

CREATE VIEW all_objects AS
SELECT owner, name AS object_name, 1 AS namespace FROM functions UNION ALL SELECT owner, table_name, 1 FROM all_tables;

CREATE VIEW all_source AS
SELECT owner, name, type, line, text FROM functions, string_to_table(obj_description(oid, 'pg_proc'), E'\n') WITH ORDINALITY s (text, line);

-- As on Oracle, a second row says only that the statement was ignored, and its text sorts first.
CREATE VIEW all_errors AS
SELECT owner, name, type, 'ERROR' AS attribute, 1 AS line, sequence, text
FROM functions, LATERAL (VALUES (1, substring(prosrc FROM 'PLS-.*')), (2, 'PL/SQL: Statement ignored')) AS e (sequence, text)
WHERE prosrc LIKE 'BEGIN RAISE %';

GRANT SELECT ON all_objects, all_source, all_errors TO PUBLIC;
