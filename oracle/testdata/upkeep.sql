-- grants --
-- The least privileges of four roles on one outbox. Run this after migrate, as a user who may grant them.
-- The users or roles must exist. With the default names, which --role changes:
--
--     CREATE ROLE outbox_producer;
--     CREATE ROLE outbox_relay;
--     CREATE ROLE outbox_operator;
--     CREATE ROLE outbox_consumer;
--
-- Each user needs CREATE SESSION besides, and, where it was revoked from PUBLIC, a relay
-- EXECUTE on SYS.DBMS_LOB, for the sizes of payloads. An identity column needs no privilege on its
-- sequence, and SELECT is enough for SELECT ... FOR UPDATE.
--
-- To migrate takes CREATE TABLE, CREATE SEQUENCE and a quota in the user's own schema,
-- and CREATE ANY TABLE, CREATE ANY INDEX, CREATE ANY SEQUENCE, SELECT ANY TABLE, INSERT
-- ANY TABLE, UPDATE ANY TABLE, ALTER ANY TABLE and SELECT ANY SEQUENCE in another. The
-- optional routines take CREATE PROCEDURE, or CREATE ANY PROCEDURE in another schema.
--
-- To let relays and operators notice a counter that is behind, also grant them SELECT on
-- the sequences that ALL_TAB_IDENTITY_COLS lists for these tables.

-- producer: services that enqueue, with the library or with a plain INSERT. It reads
-- meta and lane to check the schema at startup.
GRANT INSERT ON "Odd x"."ORDER" TO outbox_producer;
GRANT INSERT ON "Odd x"."ORDER_PARKED" TO outbox_producer;
GRANT SELECT ON "Odd x"."ORDER_META" TO outbox_producer;
GRANT SELECT ON "Odd x"."ORDER_LANE" TO outbox_producer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON "Odd x"."ORDER_REVISION" TO outbox_producer;
-- Only with Cancel.
GRANT SELECT, DELETE ON "Odd x"."ORDER_PARKED" TO outbox_producer;

-- relay: publishes messages, and purges done.
GRANT SELECT, UPDATE (purge_at) ON "Odd x"."ORDER_META" TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER" TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON "Odd x"."ORDER_PARKED" TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER_DONE" TO outbox_relay;
GRANT SELECT, UPDATE ON "Odd x"."ORDER_LANE" TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER_RELAY" TO outbox_relay;
GRANT SELECT ON "Odd x"."ORDER_RECEIVER" TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON "Odd x"."ORDER_CONTROL" TO outbox_relay;

-- operator: status, parked, requeue, discard, replay, purge, pause, pace, audit, ui.
GRANT SELECT ON "Odd x"."ORDER_META" TO outbox_operator;
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER" TO outbox_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON "Odd x"."ORDER_PARKED" TO outbox_operator;
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER_DONE" TO outbox_operator;
-- Only for erase and undo.
GRANT UPDATE (reason, headers, payload, payload_empty) ON "Odd x"."ORDER_DONE" TO outbox_operator;
GRANT SELECT ON "Odd x"."ORDER_LANE" TO outbox_operator;
GRANT SELECT ON "Odd x"."ORDER_RELAY" TO outbox_operator;
GRANT SELECT ON "Odd x"."ORDER_RECEIVER" TO outbox_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON "Odd x"."ORDER_CONTROL" TO outbox_operator;
-- Only for find.
GRANT SELECT ON "Odd x"."ORDER_INBOX" TO outbox_operator;
-- Only to remove a subscriber.
GRANT DELETE ON "Odd x"."ORDER_RECEIVER" TO outbox_operator;
-- The audit log is append-only.
GRANT SELECT, INSERT ON "Odd x"."ORDER_AUDIT" TO outbox_operator;

-- consumer: the inbox, and its purge. Package consumer and `outbox receive` also need the relay role.
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER_INBOX" TO outbox_consumer;
GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER_RECEIVER" TO outbox_consumer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON "Odd x"."ORDER_PROGRESS" TO outbox_consumer;

-- reader: catch-up, verify, and a consumer that mends its losses. It can read the messages of every topic.
GRANT SELECT ON "Odd x"."ORDER_META" TO "BILLING";
GRANT SELECT ON "Odd x"."ORDER" TO "BILLING";
GRANT SELECT ON "Odd x"."ORDER_PARKED" TO "BILLING";
GRANT SELECT ON "Odd x"."ORDER_DONE" TO "BILLING";
GRANT SELECT ON "Odd x"."ORDER_LANE" TO "BILLING";
GRANT SELECT ON "Odd x"."ORDER_CONTROL" TO "BILLING";

-- subscriber: a consumer that reads this outbox directly. It can read the published messages of every
-- topic, and writes only its progress. Unlike SELECT, READ allows no lock.
GRANT READ ON "Odd x"."ORDER_META" TO "WAREHOUSE";
GRANT READ ON "Odd x"."ORDER_DONE" TO "WAREHOUSE";
GRANT READ ON "Odd x"."ORDER_LANE" TO "WAREHOUSE";
GRANT READ ON "Odd x"."ORDER_CONTROL" TO "WAREHOUSE";
GRANT SELECT, INSERT, UPDATE, DELETE ON "Odd x"."ORDER_RECEIVER" TO "WAREHOUSE";

-- reads --
SELECT s.value FROM v$mystat s JOIN v$statname n ON n.statistic# = s.statistic#
WHERE n.name = 'session logical reads'

-- listRoutines --
SELECT o.object_name,
    (SELECT MAX(s.text) FROM all_source s WHERE s.owner = o.owner AND s.name = o.object_name AND s.type = 'FUNCTION' AND s.text LIKE '%outbox routine, %'),
    (SELECT COUNT(*) FROM all_errors e WHERE e.owner = o.owner AND e.name = o.object_name AND e.type = 'FUNCTION' AND e.attribute = 'ERROR')
FROM all_objects o
WHERE o.namespace = 1 AND o.owner = NVL(:1, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) AND o.object_name IN (:2, :3, :4, :5)

-- compileErrors --
SELECT e.line, e.text FROM all_errors e
WHERE e.owner = NVL(:1, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) AND e.name = :2 AND e.type = 'FUNCTION' AND e.attribute = 'ERROR'
ORDER BY e.sequence

-- draw --
SELECT "SEQUENCE".NEXTVAL FROM DUAL

-- increment --
ALTER TABLE "Odd x"."ORDER" MODIFY (seq GENERATED ALWAYS AS IDENTITY (INCREMENT BY 9 ORDER))

-- allocate --
ALTER TABLE "Odd x"."ORDER" ALLOCATE EXTENT

