# Three etcd members, which authenticate each other with the certificates in the Secret etcd-peers.
apiVersion: v1
kind: Service
metadata: { name: etcd }
spec:
  selector: { app.kubernetes.io/name: etcd }
  ports:
    - { name: client, port: 2379, targetPort: client }
---
apiVersion: v1
kind: Service
metadata: { name: etcd-headless }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: etcd }
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: etcd }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: etcd }
spec:
  serviceName: etcd-headless
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app.kubernetes.io/name: etcd } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: etcd }
    spec:
      serviceAccountName: etcd
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              domain=etcd-headless.etcd.svc.cluster.local
              exec etcd --name $HOSTNAME --data-dir /data/etcd --heartbeat-interval 250 --election-timeout 2500 \
                --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$HOSTNAME.$domain:2379 \
                --listen-peer-urls https://0.0.0.0:2380 --initial-advertise-peer-urls https://$HOSTNAME.$domain:2380 \
                --initial-cluster etcd-0=https://etcd-0.$domain:2380,etcd-1=https://etcd-1.$domain:2380,etcd-2=https://etcd-2.$domain:2380 \
                --peer-client-cert-auth --peer-trusted-ca-file /certs/ca.crt --peer-cert-file /certs/$HOSTNAME.crt --peer-key-file /certs/$HOSTNAME.key
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            httpGet: { path: /health, port: client }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }, { name: certs, mountPath: /certs }]
      volumes: [{ name: certs, secret: { secretName: etcd-peers } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: settings }
data:
  ETCDCTL_ENDPOINTS: http://etcd:2379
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
    etcdctl put writes/$1 $1 2>&1 | tail -n 1
  read: |
    #!/bin/bash
    set -eo pipefail
    etcdctl get --prefix writes/ --print-value-only
