# A team's namespace. Both workloads run as the default ServiceAccount.
apiVersion: apps/v1
kind: Deployment
metadata: { name: api }
spec:
  selector: { matchLabels: { app.kubernetes.io/name: api } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: api }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "9100" }
    spec:
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/server.ts, "9100", "8080", "9090"]
          env:
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: BIND_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          # The first port is not in the Service, and the admin port is not declared.
          ports:
            - { name: metrics, containerPort: 9100 }
            - { name: http, containerPort: 8080 }
          readinessProbe: { httpGet: { path: "/health?full=1", port: http }, periodSeconds: 1, timeoutSeconds: 5 }
          livenessProbe: { httpGet: { path: moved, port: http }, initialDelaySeconds: 10, timeoutSeconds: 5 }
          lifecycle: { preStop: { httpGet: { path: /drain, port: http } } }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
---
apiVersion: v1
kind: Service
metadata: { name: redis }
spec:
  selector: { app.kubernetes.io/name: redis }
  ports: [{ name: tcp-redis, port: 6379, targetPort: redis }]
---
apiVersion: v1
kind: Service
metadata: { name: redis-headless }
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: redis }
  ports: [{ name: tcp-redis, port: 6379, targetPort: redis }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: redis }
spec:
  serviceName: redis-headless
  replicas: 2
  podManagementPolicy: Parallel
  selector: { matchLabels: { app.kubernetes.io/name: redis } }
  template:
    metadata: { labels: { app.kubernetes.io/name: redis } }
    spec:
      containers:
        - name: main
          image: DATABASE_IMAGE
          command:
            - bash
            - -c
            - |
              [ "$HOSTNAME" = redis-0 ] || replica="--replicaof redis-0.redis-headless 6379"
              exec redis-server --dir /data --protected-mode no --repl-diskless-sync-delay 0 $replica
          ports: [{ name: redis, containerPort: 6379 }]
          readinessProbe: { tcpSocket: { port: redis }, periodSeconds: 1, timeoutSeconds: 5 }
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, emptyDir: {} }]
