# A three-member etcd. Its members bind their pod IP, and must reach each other before any of them is ready.
apiVersion: v1
kind: Service
metadata: { name: etcd }
spec:
  selector: { app.kubernetes.io/name: etcd }
  ports: [{ name: client, port: 2379, targetPort: client }]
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
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: etcd }
spec:
  serviceName: etcd-headless
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app.kubernetes.io/name: etcd } }
  template:
    metadata: { labels: { app.kubernetes.io/name: etcd } }
    spec:
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: DATABASE_IMAGE
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/data/etcd
            - --listen-client-urls=http://$(POD_IP):2379
            - --listen-peer-urls=http://$(POD_IP):2380
            - --advertise-client-urls=http://$(POD_NAME).etcd-headless:2379
            - --initial-advertise-peer-urls=http://$(POD_NAME).etcd-headless:2380
            - --initial-cluster=etcd-0=http://etcd-0.etcd-headless:2380,etcd-1=http://etcd-1.etcd-headless:2380,etcd-2=http://etcd-2.etcd-headless:2380
            - --heartbeat-interval=250
            - --election-timeout=2500
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          readinessProbe: { httpGet: { path: "/health?serializable=false", port: client }, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 10 }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
