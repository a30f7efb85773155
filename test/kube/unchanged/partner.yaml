# A Service with one pod, which runs one of the test servers.
apiVersion: v1
kind: List
items:
  - apiVersion: v1
    kind: Service
    metadata: { name: SERVICE }
    spec:
      selector: { app: SERVICE }
      ports: [{ name: PROTOCOL, port: 80, targetPort: 8080 }]
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: SERVICE }
    spec:
      selector: { matchLabels: { app: SERVICE } }
      template:
        metadata: { labels: { app: SERVICE } }
        spec:
          containers:
            - name: main
              image: NODE_IMAGE
              command: [node, /app/PROGRAM, "8080"]
              env: [{ name: NAMESPACE, value: CLUSTER }]
              readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1 }
              volumeMounts: [{ name: app, mountPath: /app }]
          volumes: [{ name: app, configMap: { name: programs } }]
