# A shop file, for `outbox relay --config`. Settings are the flags of `outbox relay`
# and `outbox receive`.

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

  billing:                            # a consumer in any language
    dsn: sqlite:billing.db
    prefix: billing                   # also its name at the broker
    from: nats://localhost:4222?stream=ORDERS   # or from-env, or from-file
    producers: {orders: [orders]}     # and their topics: it mends a loss from them
    publish: http://localhost:8080/events#allow=127.0.0.1

  stock:                              # a subscriber, which needs no broker
    dsn: sqlite:stock.db
    prefix: stock
    from: orders#topics=orders,refunds          # an entry, or a DSN; see outbox subscribers
    publish: http://localhost:8081/events#allow=127.0.0.1

  shipping:                           # a consumer in Go, for status, find and the page
    dsn: sqlite:shipping.db
    prefix: shipping
    publish: none                     # it runs its own relay
