# A service as releases without namespaces require it: annotated, and with a ServiceAccount of the same name.
apiVersion: v1
kind: ServiceAccount
metadata: { name: SERVICE_NAME }
---
apiVersion: v1
kind: Service
metadata: { name: SERVICE_NAME }
spec:
  selector: { app: SERVICE_NAME }
  ports:
    - { name: http, port: 80, targetPort: 8080 }
    - { name: admin, port: 9090 }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: SERVICE_NAME }
spec:
  selector: { matchLabels: { app: SERVICE_NAME } }
  template:
    metadata:
      labels: { app: SERVICE_NAME }
      annotations:
        consul.hashicorp.com/connect-inject: "true"
        consul.hashicorp.com/transparent-proxy-exclude-inbound-ports: "8000"
    spec:
      serviceAccountName: SERVICE_NAME
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/server.ts, "8080", "9090", "8000"]
          env:
            - { name: NAMESPACE, value: "RESPONSE" }
            - { name: UPSTREAMS, value: "CALLS" }
          ports: [{ containerPort: 8080 }, { containerPort: 9090 }]
          readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 1, timeoutSeconds: 5 }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
