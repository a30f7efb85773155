# PostgreSQL with a standby, which clones the primary in an init container. Three Services select the primary's pod.
apiVersion: v1
kind: Service
metadata: { name: postgres }
spec:
  selector: { app.kubernetes.io/name: postgres, statefulset.kubernetes.io/pod-name: postgres-0 }
  ports: [{ name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }]
---
apiVersion: v1
kind: Service
metadata: { name: postgres-read }
spec:
  selector: { app.kubernetes.io/name: postgres }
  ports: [{ name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }]
---
apiVersion: v1
kind: Service
metadata: { name: postgres-hl }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: postgres }
  ports: [{ name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: postgres }
spec:
  serviceName: postgres-hl
  replicas: 2
  selector: { matchLabels: { app.kubernetes.io/name: postgres } }
  template:
    metadata: { labels: { app.kubernetes.io/name: postgres } }
    spec:
      securityContext: { runAsUser: 999, fsGroup: 999 }
      initContainers:
        - name: create
          image: DATABASE_IMAGE
          command:
            - bash
            - -ec
            - |
              [ ! -e /data/pg/PG_VERSION ] || exec chmod 700 /data/pg
              if [ "$HOSTNAME" = postgres-0 ]; then
                initdb --pgdata /data/pg --username postgres --no-sync
                printf 'host all all all trust\nhost replication all all trust\n' >> /data/pg/pg_hba.conf
              else
                until pg_basebackup --host postgres-0.postgres-hl --username postgres --pgdata /data/pg --write-recovery-conf --checkpoint fast --no-sync; do sleep 1; done
              fi
          volumeMounts: [{ name: data, mountPath: /data }]
      containers:
        - name: main
          image: DATABASE_IMAGE
          # SIGINT is PostgreSQL's fast shutdown, which the official image selects with STOPSIGNAL.
          command: [bash, -c, "postgres -D /data/pg -h '*' -k /tmp -F & trap 'kill -INT $!; wait' TERM; wait"]
          ports: [{ name: tcp-postgresql, containerPort: 5432 }]
          readinessProbe: { exec: { command: [pg_isready, --host, 127.0.0.1, --username, postgres] }, periodSeconds: 2, timeoutSeconds: 5 }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
