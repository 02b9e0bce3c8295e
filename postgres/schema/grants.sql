-- The least privileges of four roles on one outbox. Run this after migrate, as the tables' owner.
-- The users or roles must exist. With the default names, which --role changes:
--
--     CREATE ROLE outbox_producer NOLOGIN;
--     CREATE ROLE outbox_relay    NOLOGIN;
--     CREATE ROLE outbox_operator NOLOGIN;
--     CREATE ROLE outbox_consumer NOLOGIN;
--
-- Roles belong to the whole server. To keep two outboxes apart, give each its own.

-- producer: services that enqueue, with the library or with a plain INSERT. It reads
-- meta and lane to check the schema at startup.
GRANT INSERT ON {ready}, {parked} TO outbox_producer;
GRANT SELECT ON {meta}, {lane} TO outbox_producer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON {revision} TO outbox_producer;
-- Only with Cancel.
GRANT SELECT (id, state), DELETE ON {parked} TO outbox_producer;

-- relay: publishes messages, and purges done. It needs UPDATE on one column of done to lock rows.
GRANT SELECT ON {meta}, {ready}, {parked}, {done}, {lane} TO outbox_relay;
GRANT INSERT, DELETE ON {ready} TO outbox_relay;
GRANT INSERT, UPDATE, DELETE ON {parked} TO outbox_relay;
GRANT INSERT, UPDATE (reason), DELETE ON {done} TO outbox_relay;
GRANT UPDATE ON {lane} TO outbox_relay;
GRANT UPDATE (purge_at) ON {meta} TO outbox_relay;
GRANT SELECT, USAGE ON SEQUENCE {sequence:seq_seq} TO outbox_relay;
GRANT SELECT ON SEQUENCE {sequence:parked_pos_seq} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {relay} TO outbox_relay;
GRANT SELECT ON {receiver} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {control} TO outbox_relay;

-- operator: status, parked, requeue, discard, replay, purge, erase, pause, audit, ui.
GRANT SELECT ON {meta}, {ready}, {parked}, {done}, {lane} TO outbox_operator;
GRANT SELECT ON {relay}, {receiver} TO outbox_operator;
-- Only for find.
GRANT SELECT ON {inbox} TO outbox_operator;
GRANT SELECT ON SEQUENCE {sequence:seq_seq}, {sequence:parked_pos_seq}, {sequence:audit_pos_seq} TO outbox_operator;
GRANT INSERT, DELETE ON {ready} TO outbox_operator;
GRANT INSERT, UPDATE, DELETE ON {parked} TO outbox_operator;
GRANT INSERT, UPDATE (reason, headers, payload), DELETE ON {done} TO outbox_operator;
GRANT UPDATE (owner) ON {lane} TO outbox_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON {control} TO outbox_operator;
-- Only to remove a subscriber.
GRANT DELETE ON {receiver} TO outbox_operator;
-- The audit log is append-only.
GRANT SELECT, INSERT ON {audit} TO outbox_operator;

-- consumer: the inbox, and its purge. Package consumer and `outbox receive` also need the relay role.
GRANT SELECT, INSERT, UPDATE (recorded_at), DELETE ON {inbox} TO outbox_consumer;
GRANT SELECT, INSERT, UPDATE, DELETE ON {receiver} TO outbox_consumer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON {progress} TO outbox_consumer;

-- reader: catch-up, verify, and a consumer that mends its losses. It can read the messages of every topic.
GRANT SELECT ON {meta}, {ready}, {parked}, {done}, {lane}, {control} TO outbox_reader;

-- subscriber: a consumer that reads this outbox directly. It can read the published messages of every
-- topic, and writes only its progress.
GRANT SELECT ON {meta}, {done}, {lane}, {control} TO outbox_subscriber;
GRANT SELECT, INSERT, UPDATE, DELETE ON {receiver} TO outbox_subscriber;
