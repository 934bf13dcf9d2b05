# Workers that are replaced one by one without a lost request.
# Not tested on a cluster. A test replaces processes of worker.mjs in the same order under load.
apiVersion: v1
kind: Service
metadata: { name: workers }
spec:
  clusterIP: None # headless: the name stands for the addresses of all pods
  publishNotReadyAddresses: true # pods must find each other before they are ready
  selector: { app: workers }
  ports:
    - { name: mesh, port: 7001 }
    - { name: http, port: 9100 }
---
apiVersion: apps/v1
kind: StatefulSet # not a Deployment, so that the state folder of each pod outlives it
metadata: { name: workers }
spec:
  replicas: 5
  serviceName: workers
  podManagementPolicy: Parallel # a pod that cannot start does not hold up the others
  selector: { matchLabels: { app: workers } }
  updateStrategy: { type: RollingUpdate } # the next pod stops only when the last new one is ready
  volumeClaimTemplates:
    - metadata: { name: state }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
  template:
    metadata:
      labels: { app: workers }
      annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '9100' }
    spec:
      terminationGracePeriodSeconds: 30 # longer than the drain time of worker.mjs
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000 # may write to the volume
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: worker
          image: registry.example/worker
          env:
            - { name: SEED, value: 'workers:7001' }
            - { name: ZMQNET_STATE_DIR, value: /var/lib/zmqnet }
          volumeMounts: [{ name: state, mountPath: /var/lib/zmqnet }]
          ports: [{ containerPort: 7001 }, { containerPort: 9100 }]
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          # Only a node whose event loop is blocked for 30 s is restarted. Others may be in the same trouble.
          livenessProbe:
            httpGet: { path: /livez, port: 9100 }
            periodSeconds: 10
            timeoutSeconds: 5
          # The first pod of a new mesh is ready alone: the name of its seed has only its own address.
          readinessProbe:
            httpGet: { path: /readyz, port: 9100 }
            periodSeconds: 2
            timeoutSeconds: 2
