apiVersion: v1
kind: Service
metadata: { name: SERVICE }
spec:
  selector: { app: WORKLOAD }
  ports: [{ port: 80, targetPort: TARGET_PORT, appProtocol: PROTOCOL }]
