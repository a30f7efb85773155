# A shop: the frontend calls the catalog by HTTP and the checkout by gRPC. The catalog migrates its database in an init container.
apiVersion: v1
kind: ServiceAccount
metadata: { name: shop-backend }
---
apiVersion: v1
kind: Service
metadata: { name: frontend }
spec:
  selector: { app: frontend }
  ports: [{ name: http, port: 80, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: frontend }
spec:
  selector: { matchLabels: { app: frontend } }
  template:
    metadata: { labels: { app: frontend } }
    spec:
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/server.ts, "8080"]
          env:
            - { name: NAMESPACE, value: frontend }
            - { name: UPSTREAMS, value: "http://catalog:3550 grpc://checkout.shop.svc.cluster.local:5050" }
          readinessProbe: { httpGet: { path: "/health?full=1", port: 8080 }, periodSeconds: 1, timeoutSeconds: 5 }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
---
apiVersion: v1
kind: Service
metadata: { name: catalog }
spec:
  selector: { app: catalog }
  ports: [{ name: http, port: 3550, targetPort: 8080, appProtocol: http }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop-catalog-v1 }
spec:
  selector: { matchLabels: { app: catalog } }
  template:
    metadata: { labels: { app: catalog } }
    spec:
      serviceAccountName: shop-backend
      automountServiceAccountToken: false
      initContainers:
        - name: migrate
          image: DATABASE_IMAGE
          command:
            - bash
            - -c
            - |
              until psql --host postgres --username postgres --command \
                "CREATE TABLE IF NOT EXISTS migrations (pod text); INSERT INTO migrations VALUES ('$HOSTNAME')"; do sleep 1; done
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/server.ts, "8080"]
          env: [{ name: NAMESPACE, value: catalog }]
          ports: [{ containerPort: 8080 }]
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1, timeoutSeconds: 5 }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
---
apiVersion: v1
kind: Service
metadata: { name: checkout }
spec:
  selector: { app: checkout }
  ports: [{ name: grpc, port: 5050, targetPort: 8080, appProtocol: grpc }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: checkout }
spec:
  selector: { matchLabels: { app: checkout } }
  template:
    metadata: { labels: { app: checkout } }
    spec:
      serviceAccountName: shop-backend
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          image: NODE_IMAGE
          command: [node, /app/grpc-server.ts]
          ports: [{ containerPort: 8080 }]
          readinessProbe: { grpc: { port: 8080 }, periodSeconds: 1, timeoutSeconds: 5 }
          volumeMounts: [{ name: app, mountPath: /app }]
      volumes: [{ name: app, configMap: { name: programs } }]
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: report }
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers:
            - name: main
              image: DATABASE_IMAGE
              command: [psql, --host, postgres, --username, postgres, --tuples-only, --command, "SELECT 'migrated by ' || pod FROM migrations"]
