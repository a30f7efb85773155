# The frontend of a shop, behind a load balancer. It calls api for each request.
apiVersion: v1
kind: Service
metadata: { name: frontend, namespace: shop }
spec:
  type: LoadBalancer
  selector: { app: frontend }
  ports: [{ name: http, port: 80, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: frontend, namespace: shop }
spec:
  selector: { matchLabels: { app: frontend } }
  template:
    metadata: { labels: { app: frontend } }
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: frontend
          image: busybox:1.36
          command:
            - sh
            - -c
            - |
              mkdir -p /www/cgi-bin && cd /www
              printf '#!/bin/sh\necho Content-Type: text/plain; echo; wget -qO- http://api 2>&1' > cgi-bin/index.cgi
              chmod +x cgi-bin/index.cgi && exec httpd -f -p 8080
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 }
