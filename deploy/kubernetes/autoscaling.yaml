# Scales the consumer of consumer.yaml with KEDA 2.14 or later, down to zero instances. docs/consume/monitoring.md#autoscaling
# explains it, and has the triggers for other brokers and engines. KEDA has not run this file.
#
# Start the consumer once, so that its tables and its durable exist. Then remove replicas from
# its Deployment, and run: kubectl apply --filename deploy/kubernetes/autoscaling.yaml
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: billing
spec:
  scaleTargetRef:
    name: billing
  # At zero instances, outbox health exits with 3, and outbox status shows the consumer as stalled.
  # OutboxRelayAbsent fires if Prometheus scrapes no other relay; remove the alert in that case.
  # KEDA starts nothing while any trigger fails, so alert on keda_scaled_object_errors_total.
  minReplicaCount: 0
  # The number of lanes. Further instances would handle nothing.
  maxReplicaCount: 8
  advanced:
    scalingModifiers:
      # Any sum above 0 starts the first instance. daily is 2 during its run.
      # Otherwise it is 0, or 1 before KEDA 2.18.
      formula: "broker + stored + (daily == 2 ? 1 : 0)"
      # Unhandled messages per instance.
      target: "1000"
      metricType: AverageValue
  triggers:
    - name: broker
      type: nats-jetstream
      metadata:
        natsServerMonitoringEndpoint: nats.example:8222
        account: $G
        stream: ORDERS
        consumer: billing
    - name: stored
      type: postgresql
      metadata:
        query: >-
          SELECT (SELECT count(*) FROM (SELECT lane FROM billing LIMIT 100000) r)
          + (SELECT count(*) FROM (SELECT lane FROM billing_parked LIMIT 100000) p)
      authenticationRef:
        name: billing-scaler
    # Only a running instance purges old rows, and notices a loss or a restore.
    # It purges the inbox only after its first hour. If you shorten this run, schedule outbox purge --inbox.
    - name: daily
      type: cron
      metadata:
        timezone: Etc/UTC
        start: 0 3 * * *
        end: 30 4 * * *
        # Only a signal to the formula, which starts one instance.
        desiredReplicas: "2"
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: billing-scaler
spec:
  # Your own secret, with the DSN of a user who may run the query.
  secretTargetRef:
    - parameter: connection
      name: billing-scaler
      key: dsn
