# A service that joins by the JWT of its account. Replace RULE_AUDIENCE and RULE_CLUSTER with the values of its join rule.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: { pod-security.kubernetes.io/enforce: restricted }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: api, namespace: shop }
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: api, namespace: shop }
spec:
  selector:
    matchLabels: { app: api }
  template:
    metadata:
      labels: { app: api }
    spec:
      serviceAccountName: api
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: api
          image: registry.example/leastwise:1
          command: [node, service.mjs]
          env:
            - { name: MANAGER, value: "manager.leastwise.svc:4242" }
            - { name: CLUSTER, value: "RULE_CLUSTER" }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: identity, mountPath: /data }
            - { name: join, mountPath: /run/join, readOnly: true }
      volumes:
        # A pod gets one node, so its identity has to outlast a restart of the container or of its machine.
        # A directory in memory would be empty after a reboot.
        - name: identity
          emptyDir: {}
        - name: join
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: { path: token, audience: "RULE_AUDIENCE" }
