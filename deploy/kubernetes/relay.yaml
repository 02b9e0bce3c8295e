# Relays share the lanes, so you can scale them at any time. Replicas beyond the number
# of lanes stay idle.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: outbox-relay
  labels:
    app.kubernetes.io/name: outbox-relay
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: outbox-relay
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: outbox-relay
    spec:
      # A stopping relay claims nothing new, lets its publishes finish within the
      # --grace of 10s, settles, and releases its lanes. If it is killed first,
      # its lanes wait until the lease expires.
      terminationGracePeriodSeconds: 30
      # It talks to the database and the broker, not to Kubernetes.
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: outbox-relay
      containers:
        - name: relay
          image: ghcr.io/outbox-suite/outbox:latest
          # A new pod is alive but not ready until it has logged in at the database and the broker.
          args: ["relay", "--wait-for-database", "--http", ":9464", "--log-format", "json"]
          # OUTBOX_DSN, OUTBOX_PUBLISH, and what the broker's URL leaves out.
          envFrom:
            - secretRef:
                name: outbox-relay
          ports:
            - name: http
              containerPort: 9464
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 4
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
          resources:
            requests:
              cpu: 100m
              memory: 384Mi
            limits:
              memory: 512Mi
          # Go does not see the container's memory limit. These sizes hold for payloads of 1 MiB
          # with the default settings; see docs/operate/sizing.md.
          env:
            - name: GOMEMLIMIT
              value: 320MiB
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: outbox-relay
  labels:
    app.kubernetes.io/name: outbox-relay
spec:
  # Works with any number of replicas, including one.
  maxUnavailable: 1
  # A database outage makes every relay unready. That must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: outbox-relay
