# The backend of a shop, which responds with the name of its pod.
apiVersion: v1
kind: Service
metadata: { name: api, namespace: shop }
spec:
  selector: { app: api, version: blue }
  ports: [{ name: http, port: 80, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: api-blue, namespace: shop }
spec:
  selector: { matchLabels: { app: api, version: blue } }
  template:
    metadata: { labels: { app: api, version: blue } }
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: api
          image: busybox:1.36
          command: [sh, -c, "mkdir /www; echo hello from $HOSTNAME > /www/index.html; exec httpd -f -p 8080 -h /www"]
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 }
