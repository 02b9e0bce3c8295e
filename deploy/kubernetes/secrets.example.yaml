# The form of the two secrets: every key is a variable that `outbox help environment` lists or
# the docs name. Keep the real ones where you keep secrets.
apiVersion: v1
kind: Secret
metadata:
  name: outbox-migrate
type: Opaque
stringData:
  OUTBOX_DSN: postgres://outbox_owner:CHANGE-ME@postgres.example:5432/shop?sslmode=verify-full
---
apiVersion: v1
kind: Secret
metadata:
  name: outbox-relay
type: Opaque
stringData:
  OUTBOX_DSN: postgres://outbox_relay_1:CHANGE-ME@postgres.example:5432/shop?sslmode=verify-full
  OUTBOX_PUBLISH: nats://nats.example:4222
  OUTBOX_NATS_USER: outbox
  OUTBOX_NATS_PASSWORD: CHANGE-ME
