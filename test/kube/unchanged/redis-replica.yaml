# A replica of team-a's Redis, for the second cluster.
apiVersion: v1
kind: Service
metadata: { name: redis-primary }
spec:
  type: ExternalName
  externalName: redis-0.redis.virtual.team-a.ns.dc1.dc.consul
---
apiVersion: v1
kind: Service
metadata: { name: redis-replica }
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: redis-replica }
  ports: [{ name: tcp-redis, port: 6379 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: redis-replica }
spec:
  serviceName: redis-replica
  selector: { matchLabels: { app.kubernetes.io/name: redis-replica } }
  template:
    metadata: { labels: { app.kubernetes.io/name: redis-replica } }
    spec:
      containers:
        - name: main
          image: DATABASE_IMAGE
          command: [redis-server, --dir, /data, --protected-mode, "no", --replicaof, redis-primary, "6379"]
          readinessProbe: { exec: { command: [redis-cli, ping] }, periodSeconds: 2, timeoutSeconds: 5 }
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, emptyDir: {} }]
