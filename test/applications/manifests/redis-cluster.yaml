# Redis Cluster. The first pod creates the cluster, and no member announces its address.
apiVersion: v1
kind: Service
metadata: { name: redis }
spec:
  selector: { app.kubernetes.io/name: redis }
  ports:
    - { name: tcp-redis, port: 6379, targetPort: tcp-redis }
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
    - { name: tcp-redis-bus, port: 16379, targetPort: tcp-redis-bus }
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
  replicas: 6
  podManagementPolicy: Parallel
  selector: { matchLabels: { app.kubernetes.io/name: redis } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: redis }
    spec:
      serviceAccountName: redis
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              cd /data
              create() {
                for n in 0 1 2 3 4 5; do
                  until read -r ip _ < <(getent hosts redis-$n.redis-headless) && timeout 3 redis-cli -h $ip ping; do sleep 1; done
                  members+=($ip:6379)
                done
                redis-cli --cluster create "${members[@]}" --cluster-replicas 1 --cluster-yes
              }
              # Redis updates the addresses of its peers after a restart, but not its own.
              if [ -f nodes.conf ]; then sed -i "/myself/s/ [0-9.]*:6379/ $(hostname -i):6379/" nodes.conf
              elif [ $HOSTNAME = redis-0 ]; then create &
              fi
              exec redis-server --cluster-enabled yes --cluster-node-timeout 8000 --cluster-allow-replica-migration no \
                --protected-mode no --appendonly yes --appendfsync always --repl-diskless-sync-delay 0
          ports:
            - { name: tcp-redis, containerPort: 6379 }
            - { name: tcp-redis-bus, containerPort: 16379 }
          resources: { requests: { cpu: 20m } }
          # An exec probe takes much CPU time, so it runs only at the start.
          startupProbe:
            exec:
              command:
                - bash
                - -ec
                - |
                  state=$(redis-cli <<< $'cluster info\ninfo replication')
                  [[ $state == *cluster_state:ok* && $state != *master_link_status:down* ]]
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          readinessProbe:
            tcpSocket: { port: tcp-redis }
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
  writer: |
    #!/bin/sh
    exec /client/repeat /client/write
  write: |
    #!/bin/bash
    set -eo pipefail
    # A write survives a failover once the master's only replica has it.
    reply=$(printf 'set %s 1\nwait 1 5000\n' $1 | redis-cli -c -h redis | grep -v Redirected)
    echo "$reply"
    [ "$reply" = $'OK\n1' ]
  read: |
    #!/bin/bash
    set -eo pipefail
    masters=$(redis-cli -h redis cluster nodes | grep master | awk -F '[ :]' '{ print $2 }')
    for ip in $masters; do redis-cli -h $ip keys '*'; done
