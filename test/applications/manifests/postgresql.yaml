# One PostgreSQL server for each cluster. The test adds ROLE and PEER_HOST to the settings, and then scales the StatefulSet up.
apiVersion: v1
kind: ConfigMap
metadata: { name: settings }
data:
  PGDATA: /data/pg
  PGUSER: postgres
  PGPASSWORD: example
  PGCONNECT_TIMEOUT: "8"
---
apiVersion: v1
kind: Service
metadata: { name: postgresql }
spec:
  selector: { app.kubernetes.io/name: postgresql }
  ports:
    - { name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }
---
apiVersion: v1
kind: Service
metadata: { name: postgresql-headless }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: postgresql }
  ports:
    - { name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }
---
apiVersion: v1
kind: Service
metadata: { name: postgresql-external }
spec:
  type: LoadBalancer
  selector: { app.kubernetes.io/name: postgresql }
  ports:
    - { name: tcp-postgresql, port: 5432, targetPort: tcp-postgresql }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: postgresql }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: postgresql }
spec:
  serviceName: postgresql-headless
  replicas: 0
  selector: { matchLabels: { app.kubernetes.io/name: postgresql } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: postgresql }
    spec:
      serviceAccountName: postgresql
      securityContext: { runAsUser: 999, fsGroup: 999 }
      initContainers:
        - name: create
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              [ ! -e $PGDATA/PG_VERSION ] || exec chmod 700 $PGDATA
              if [ $ROLE = primary ]; then
                # As in the official image, loopback is trusted, and other addresses need a password.
                initdb --username postgres --pwfile <(echo $PGPASSWORD) --no-sync
                printf 'host %s all all scram-sha-256\n' all replication >> $PGDATA/pg_hba.conf
                postgres --single postgres <<< 'create table writes (id bigint primary key)'
              else
                until pg_basebackup --host $PEER_HOST --pgdata $PGDATA --checkpoint fast --no-sync; do sleep 1; done
                touch $PGDATA/standby.signal
              fi
          envFrom: [{ configMapRef: { name: settings } }]
          resources: { requests: { cpu: 20m } }
          volumeMounts: [{ name: data, mountPath: /data }]
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              # SIGINT is the fast shutdown, which the official image selects with STOPSIGNAL.
              trap 'kill -INT $!; wait' TERM
              postgres -h '*' -k /tmp -c wal_keep_size=256 -c synchronous_standby_names='ANY 1 (*)' -c primary_conninfo="host=$PEER_HOST" & wait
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
---
apiVersion: v1
kind: ConfigMap
metadata: { name: client }
data:
  sql: |
    #!/bin/sh
    exec psql "host=postgresql,$PEER_HOST target_session_attrs=read-write" -Atc "$1"
  writer: |
    #!/bin/sh
    exec /client/repeat /client/write
  write: |
    #!/bin/sh
    exec /client/sql "insert into writes values ($1)"
  read: |
    #!/bin/sh
    exec /client/sql 'select id from writes'
