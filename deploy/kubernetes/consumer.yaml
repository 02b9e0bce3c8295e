# Your own service with a consumer, such as examples/handlers. Set its image, and
# then run: kubectl apply --filename deploy/kubernetes/consumer.yaml
#
# Instances share the lanes, so you can scale them at any time, up to the number of
# lanes. Each has its own pool: the database must allow that many connections for
# every replica, and for one more during a rollout.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
  labels:
    app.kubernetes.io/name: billing
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: billing
  # Old and new versions may overlap. A type that an old pod does not know waits for a new one.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: billing
    spec:
      # At SIGTERM, running handlers get Relay.Grace, 10s by default. Allow at least twice that.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: billing
          image: billing:CHANGE-ME
          # Your own secret, with the addresses of the database and the broker.
          envFrom:
            - secretRef:
                name: billing
          ports:
            - name: http
              containerPort: 8080
          # The service answers with Consumer.Ready. A wrong login at the broker does not end
          # the process. It keeps the pod unready, so a rollout keeps the old pods.
          # If the service also takes requests, make this a startupProbe, as in docs/operate/kubernetes.md.
          # Never use it for liveness: a restart cures no outage.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 10
            timeoutSeconds: 7
          resources:
            requests:
              cpu: 100m
              memory: 384Mi
            limits:
              memory: 1024Mi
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
  name: billing
  labels:
    app.kubernetes.io/name: billing
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: billing
