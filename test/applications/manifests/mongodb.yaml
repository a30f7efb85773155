# A MongoDB replica set. The client keeps its connections, and writes with the write concern `majority`.
apiVersion: v1
kind: Service
metadata: { name: mongodb-headless }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: mongodb }
  ports:
    - { name: mongodb, port: 27017, targetPort: mongodb }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: mongodb }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: mongodb }
spec:
  serviceName: mongodb-headless
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector: { matchLabels: { app.kubernetes.io/name: mongodb } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: mongodb }
    spec:
      serviceAccountName: mongodb
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              exec mongod --replSet rs0 --bind_ip_all --dbpath /data --oplogSize 100 --wiredTigerCacheSizeGB 0.25 --quiet \
                --setParameter shutdownTimeoutMillisForSignaledShutdown=3000
          ports:
            - { name: mongodb, containerPort: 27017 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            tcpSocket: { port: mongodb }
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
  connection.py: |
    from pymongo import MongoClient
    HOSTS = [f"mongodb-{n}.mongodb-headless.mongodb.svc.cluster.local" for n in range(3)]
    TIMEOUTS = dict(serverSelectionTimeoutMS=10000, connectTimeoutMS=10000, socketTimeoutMS=20000)
    def member(host):
        return MongoClient(host, directConnection=True, **TIMEOUTS)
    def replica_set(w="majority"):
        return MongoClient(HOSTS, replicaSet="rs0", w=w, **TIMEOUTS)
  initiate: |
    #!/usr/bin/python3 -u
    from connection import HOSTS, member
    admin = member(HOSTS[0]).admin
    if "setName" not in admin.command("hello"):
        admin.command("replSetInitiate", {"_id": "rs0", "members": [{"_id": n, "host": host} for n, host in enumerate(HOSTS)]})
  writer: |
    #!/usr/bin/python3 -u
    from connection import replica_set
    from repeat import repeat
    writes = replica_set().example.writes
    repeat(lambda key: writes.insert_one({"_id": key}))
  read: |
    #!/usr/bin/python3 -u
    from connection import replica_set
    for write in replica_set().example.writes.find():
        print(write["_id"])
