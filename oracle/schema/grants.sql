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
GRANT INSERT ON {ready} TO outbox_producer;
GRANT INSERT ON {parked} TO outbox_producer;
GRANT SELECT ON {meta} TO outbox_producer;
GRANT SELECT ON {lane} TO outbox_producer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON {revision} TO outbox_producer;
-- Only with Cancel.
GRANT SELECT, DELETE ON {parked} TO outbox_producer;

-- relay: publishes messages, and purges done.
GRANT SELECT, UPDATE (purge_at) ON {meta} TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON {ready} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {parked} TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON {done} TO outbox_relay;
GRANT SELECT, UPDATE ON {lane} TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON {relay} TO outbox_relay;
GRANT SELECT ON {receiver} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {control} TO outbox_relay;

-- operator: status, parked, requeue, discard, replay, purge, pause, pace, audit, ui.
GRANT SELECT ON {meta} TO outbox_operator;
GRANT SELECT, INSERT, DELETE ON {ready} TO outbox_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON {parked} TO outbox_operator;
GRANT SELECT, INSERT, DELETE ON {done} TO outbox_operator;
-- Only for erase and undo.
GRANT UPDATE (reason, headers, payload, payload_empty) ON {done} TO outbox_operator;
GRANT SELECT ON {lane} TO outbox_operator;
GRANT SELECT ON {relay} TO outbox_operator;
GRANT SELECT ON {receiver} TO outbox_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON {control} TO outbox_operator;
-- Only for find.
GRANT SELECT ON {inbox} TO outbox_operator;
-- Only to remove a subscriber.
GRANT DELETE ON {receiver} TO outbox_operator;
-- The audit log is append-only.
GRANT SELECT, INSERT ON {audit} TO outbox_operator;

-- consumer: the inbox, and its purge. Package consumer and `outbox receive` also need the relay role.
GRANT SELECT, INSERT, DELETE ON {inbox} TO outbox_consumer;
GRANT SELECT, INSERT, DELETE ON {receiver} TO outbox_consumer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON {progress} TO outbox_consumer;

-- reader: catch-up, verify, and a consumer that mends its losses. It can read the messages of every topic.
GRANT SELECT ON {meta} TO outbox_reader;
GRANT SELECT ON {ready} TO outbox_reader;
GRANT SELECT ON {parked} TO outbox_reader;
GRANT SELECT ON {done} TO outbox_reader;
GRANT SELECT ON {lane} TO outbox_reader;
GRANT SELECT ON {control} TO outbox_reader;

-- subscriber: a consumer that reads this outbox directly. It can read the published messages of every
-- topic, and writes only its progress. Unlike SELECT, READ allows no lock.
GRANT READ ON {meta} TO outbox_subscriber;
GRANT READ ON {done} TO outbox_subscriber;
GRANT READ ON {lane} TO outbox_subscriber;
GRANT READ ON {control} TO outbox_subscriber;
GRANT SELECT, INSERT, UPDATE, DELETE ON {receiver} TO outbox_subscriber;
