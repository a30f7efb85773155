# Redis with a Sentinel in each pod. A starting pod gets the master from the Sentinels, and announces no address.
apiVersion: v1
kind: Service
metadata: { name: redis }
spec:
  selector: { app.kubernetes.io/name: redis }
  ports:
    - { name: tcp-redis, port: 6379, targetPort: tcp-redis }
    - { name: tcp-sentinel, port: 26379, targetPort: tcp-sentinel }
---
apiVersion: v1
kind: Service
metadata: { name: redis-headless }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: redis }
  ports:
    - { name: tcp-redis, port: 6379, targetPort: tcp-redis }
    - { name: tcp-sentinel, port: 26379, targetPort: tcp-sentinel }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: redis }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: redis }
spec:
  serviceName: redis-headless
  replicas: 3
  # Sentinel looks for new replicas every ten seconds.
  minReadySeconds: 10
  selector: { matchLabels: { app.kubernetes.io/name: redis } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: redis }
    spec:
      serviceAccountName: redis
      securityContext: { runAsUser: 999, fsGroup: 999 }
      initContainers:
        - name: configure
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              cd /data
              if [ $HOSTNAME = redis-0 ] && [ ! -e master ]; then master=$(hostname -i); else
                until master=$(timeout 3 redis-cli -h redis -p 26379 sentinel get-master-addr-by-name mymaster | sed -n 1p) &&
                  timeout 3 redis-cli -h "$master" role | grep -x master; do sleep 1; done
              fi
              echo $master > master
              cat > sentinel.conf << END
              sentinel myid $(sha1sum <<< $HOSTNAME | cut -c 1-40)
              sentinel monitor mymaster $master 6379 2
              sentinel down-after-milliseconds mymaster 8000
              sentinel failover-timeout mymaster 18000
              END
          resources: { requests: { cpu: 20m } }
          volumeMounts: [{ name: data, mountPath: /data }]
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              cd /data
              [ $(< master) = $(hostname -i) ] || set -- --replicaof $(< master) 6379
              exec redis-server --protected-mode no --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 "$@"
          ports:
            - { name: tcp-redis, containerPort: 6379 }
          resources: { requests: { cpu: 20m } }
          # An exec probe takes much CPU time, so it runs only at the start.
          startupProbe:
            exec:
              command:
                - bash
                - -ec
                - |
                  redis-cli info replication | grep -E 'role:master|master_link_status:up'
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          readinessProbe:
            tcpSocket: { port: tcp-redis }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }]
        - name: sentinel
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              exec redis-server /data/sentinel.conf --sentinel
          ports:
            - { name: tcp-sentinel, containerPort: 26379 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            tcpSocket: { port: tcp-sentinel }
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
  master: |
    #!/bin/bash
    set -eo pipefail
    redis-cli -h redis -p 26379 sentinel get-master-addr-by-name mymaster | sed -n 1p
  writer: |
    #!/bin/sh
    exec /client/repeat /client/write
  write: |
    #!/bin/bash
    set -eo pipefail
    master=$(/client/master)
    # Sentinel promotes the replica with the most data, so one replica's acknowledgement is enough.
    reply=$(printf 'set %s 1\nwait 1 5000\n' $1 | redis-cli -h $master)
    echo "$reply"
    [[ $reply == OK?[12] ]]
  read: |
    #!/bin/bash
    set -eo pipefail
    master=$(/client/master)
    redis-cli -h $master keys '*'
