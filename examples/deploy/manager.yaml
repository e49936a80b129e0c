# Two replicas of a manager on PostgreSQL. The steps are in manager/examples/recipes/kubernetes.md.
apiVersion: v1
kind: Namespace
metadata:
  name: leastwise
  labels: { pod-security.kubernetes.io/enforce: restricted }
---
# It needs no role. The manager uses its token only to fetch the public keys of the API server.
apiVersion: v1
kind: ServiceAccount
metadata: { name: manager, namespace: leastwise }
---
apiVersion: v1
kind: Service
metadata: { name: manager, namespace: leastwise }
spec:
  selector: { app: manager }
  ports: [{ port: 4242 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: manager, namespace: leastwise }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: manager }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: manager, namespace: leastwise }
spec:
  replicas: 2
  selector:
    matchLabels: { app: manager }
  template:
    metadata:
      labels: { app: manager }
    spec:
      serviceAccountName: manager
      # Prefers different machines, and still runs on a single one.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: manager }
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: manager
          image: registry.example/leastwise:1
          args: [--postgres, --advertise, "manager.leastwise.svc:4242", --json]
          env:
            - { name: LEASTWISE_POSTGRES_URL_FILE, value: /run/manager/postgres-url }
            - { name: LEASTWISE_UNLOCK_KEY_FILE, value: /run/manager/unlock-key }
          ports: [{ containerPort: 4242 }]
          # There is no liveness probe: a manager that cannot go on ends by itself.
          readinessProbe:
            exec: { command: [node, ready.mjs] }
            timeoutSeconds: 10
          resources:
            requests: { cpu: 100m, memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: socket, mountPath: /data }
            - { name: credentials, mountPath: /run/manager, readOnly: true }
      volumes:
        - name: socket
          emptyDir: { medium: Memory }
        - name: credentials
          secret: { secretName: manager, defaultMode: 0400 }
