# A Service without pods, and a PostgreSQL server that trusts loopback. It is the only server with an annotation for the mesh,
# with which the sidecar connects to it on loopback.
apiVersion: v1
kind: Service
metadata: { name: down }
spec:
  selector: { app.kubernetes.io/name: down }
  ports:
    - { name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }
---
apiVersion: v1
kind: Service
metadata: { name: annotated }
spec:
  selector: { app.kubernetes.io/name: annotated }
  ports:
    - { name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: annotated }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: annotated }
spec:
  serviceName: annotated
  selector: { matchLabels: { app.kubernetes.io/name: annotated } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: annotated }
      annotations: { consul.hashicorp.com/connect-service-port: "5432" }
    spec:
      serviceAccountName: annotated
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              if [ ! -e $PGDATA/PG_VERSION ]; then
                initdb --username postgres --pwfile <(echo $PGPASSWORD) --no-sync
                echo 'host all all all scram-sha-256' >> $PGDATA/pg_hba.conf
              fi
              chmod 700 $PGDATA
              exec postgres -h '*' -k /tmp
          envFrom: [{ configMapRef: { name: settings } }]
          ports:
            - { name: tcp-postgresql, containerPort: 5432 }
          resources: { requests: { cpu: 20m } }
          # An exec probe takes much CPU time, so it runs only at the start.
          startupProbe:
            exec: { command: [pg_isready, --host, 127.0.0.1] }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          readinessProbe:
            tcpSocket: { port: tcp-postgresql }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
