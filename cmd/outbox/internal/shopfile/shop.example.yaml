# A shop file, for `outbox relay --config`. Settings are the flags of `outbox relay`.

defaults:                             # for every outbox that does not set its own
  publish: nats://localhost:4222      # or publish-env, or publish-file
  retention: 72h

outboxes:
  orders:
    dsn-env: ORDERS_DSN               # the variable that holds the DSN
    source: /orders                   # tells its events from the others
    workers: 8

  tenants:                            # tenants/tenant_1, tenants/tenant_2, ...
    dsn-env: TENANTS_DSN              # or dsn-file: /run/secrets/tenants
    schema: "tenant_*"
    source: /tenants/{schema}

  reports:
    dsn: sqlite:reports.db            # relative to this file
    publish: file:reports.ndjson
    sleep: 1m                         # no statement after a minute without work
    wake-every: 1h
