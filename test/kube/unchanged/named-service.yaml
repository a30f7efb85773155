# A service that responds with its cluster's name, and can call others.
apiVersion: v1
kind: Service
metadata: { name: SERVICE }
spec:
  selector: { app.kubernetes.io/name: SERVICE }
  ports: [{ name: http, port: 80, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: SERVICE }
spec:
  selector: { matchLabels: { app.kubernetes.io/name: SERVICE } }
  template:
    metadata: { labels: { app.kubernetes.io/name: SERVICE } }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/server.ts, "8080"]
          env: [{ name: NAMESPACE, value: CLUSTER }]
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1 }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
