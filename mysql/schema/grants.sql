-- The minimum privileges of four roles on one outbox. Run this after migrating, as a user
-- who may grant them. Give users their roles and activate them with SET DEFAULT ROLE.
-- The users or roles must exist. With the default names, which --role changes:
--
--     CREATE ROLE outbox_producer, outbox_relay, outbox_operator, outbox_consumer;
--
-- Migrating needs CREATE, ALTER, INDEX, SELECT, INSERT and UPDATE on the database,
-- and CREATE ROUTINE for the optional routines.

-- producer: enqueues with the library or a plain INSERT. It reads meta and lane to check
-- the schema at startup.
GRANT INSERT ON {ready} TO outbox_producer;
GRANT INSERT ON {parked} TO outbox_producer;
GRANT SELECT ON {meta} TO outbox_producer;
GRANT SELECT ON {lane} TO outbox_producer;
-- Only with revisions.
GRANT SELECT, INSERT, UPDATE ON {revision} TO outbox_producer;
-- Only with Cancel.
GRANT SELECT (pos, id, state), DELETE ON {parked} TO outbox_producer;

-- relay: publishes messages, and purges done.
GRANT SELECT, UPDATE (purge_at) ON {meta} TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON {ready} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {parked} TO outbox_relay;
GRANT SELECT, INSERT, DELETE ON {done} TO outbox_relay;
GRANT SELECT, UPDATE ON {lane} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {relay} TO outbox_relay;
GRANT SELECT ON {receiver} TO outbox_relay;
GRANT SELECT, INSERT, UPDATE, DELETE ON {control} TO outbox_relay;

-- operator: status, parked, requeue, discard, replay, purge, erase, pause, pace, audit, ui.
GRANT SELECT ON {meta} TO outbox_operator;
GRANT SELECT, INSERT, DELETE ON {ready} TO outbox_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON {parked} TO outbox_operator;
GRANT SELECT, INSERT, DELETE, UPDATE (reason, headers, payload) ON {done} TO outbox_operator;
GRANT SELECT, UPDATE (owner) ON {lane} TO outbox_operator;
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
GRANT SELECT, INSERT, UPDATE, DELETE ON {receiver} TO outbox_consumer;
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
-- topic, and writes only its progress.
GRANT SELECT ON {meta} TO outbox_subscriber;
GRANT SELECT ON {done} TO outbox_subscriber;
GRANT SELECT ON {lane} TO outbox_subscriber;
GRANT SELECT ON {control} TO outbox_subscriber;
GRANT SELECT, INSERT, UPDATE, DELETE ON {receiver} TO outbox_subscriber;
