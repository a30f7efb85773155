apiVersion: v1
kind: ServiceAccount
metadata: { name: WORKLOAD }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: WORKLOAD }
spec:
  replicas: REPLICAS
  selector: { matchLabels: { app: WORKLOAD } }
  template:
    metadata:
      labels: { app: WORKLOAD }
      annotations: { consul.hashicorp.com/connect-inject: "INJECT" }
    spec:
      serviceAccountName: WORKLOAD
      terminationGracePeriodSeconds: 0
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/PROGRAM]
          readinessProbe: { tcpSocket: { port: READY_PORT }, periodSeconds: 2, timeoutSeconds: 5 }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
