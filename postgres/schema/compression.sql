
-- Large payloads cost far less with lz4 than with the default, pglz. A server before
-- version 14, or built without lz4, does without. Partitions of done inherit the setting.
-- The block is one line, because migration tools end a statement at a line's last semicolon.
DO $do$ BEGIN EXECUTE $lz4$ALTER TABLE {ready} ALTER payload SET COMPRESSION lz4; ALTER TABLE {parked} ALTER payload SET COMPRESSION lz4; ALTER TABLE {done} ALTER payload SET COMPRESSION lz4$lz4$; EXCEPTION WHEN syntax_error OR feature_not_supported THEN NULL; END $do$;
