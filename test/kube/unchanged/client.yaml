# A client without a Service.
apiVersion: apps/v1
kind: Deployment
metadata: { name: client }
spec:
  selector: { matchLabels: { app.kubernetes.io/name: client } }
  template:
    metadata: { labels: { app.kubernetes.io/name: client } }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: main
          image: NODE_IMAGE
          command: [sleep, infinity]
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
