# Three RabbitMQ nodes. The client keeps its connection, and publishes to a quorum queue with publisher confirms.
apiVersion: v1
kind: Service
metadata: { name: rabbitmq }
spec:
  selector: { app.kubernetes.io/name: rabbitmq }
  ports:
    - { name: amqp, port: 5672, targetPort: amqp }
    - { name: epmd, port: 4369, targetPort: epmd }
    - { name: dist, port: 25672, targetPort: dist }
---
apiVersion: v1
kind: Service
metadata: { name: rabbitmq-headless }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: rabbitmq }
  ports:
    - { name: amqp, port: 5672, targetPort: amqp }
    - { name: epmd, port: 4369, targetPort: epmd }
    - { name: dist, port: 25672, targetPort: dist }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: rabbitmq }
data:
  rabbitmq.conf: |
    default_user = user
    default_pass = example
    cluster_partition_handling = autoheal
    cluster_formation.peer_discovery_backend = classic_config
    cluster_formation.classic_config.nodes.1 = rabbit@rabbitmq-0.rabbitmq-headless.rabbitmq.svc.cluster.local
    cluster_formation.classic_config.nodes.2 = rabbit@rabbitmq-1.rabbitmq-headless.rabbitmq.svc.cluster.local
    cluster_formation.classic_config.nodes.3 = rabbit@rabbitmq-2.rabbitmq-headless.rabbitmq.svc.cluster.local
  enabled_plugins: "[]."
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: rabbitmq }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: rabbitmq }
spec:
  serviceName: rabbitmq-headless
  replicas: 3
  selector: { matchLabels: { app.kubernetes.io/name: rabbitmq } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: rabbitmq }
    spec:
      serviceAccountName: rabbitmq
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              (umask 077; echo example > ~/.erlang.cookie)
              # A node that cannot resolve the first one would form a cluster of its own.
              [ $HOSTNAME = rabbitmq-0 ] || until timeout 3 bash -c ': < /dev/tcp/rabbitmq-0.rabbitmq-headless/5672'; do sleep 1; done
              # While cluster DNS still has the pod's old IP, the node can hang at boot, also without the mesh.
              [ ! -d /data/mnesia ] || sleep 30
              exec rabbitmq-server
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: RABBITMQ_NODENAME, value: rabbit@$(POD_NAME).rabbitmq-headless.rabbitmq.svc.cluster.local }
            - { name: RABBITMQ_USE_LONGNAME, value: "true" }
            - { name: RABBITMQ_CONFIG_FILE, value: /config/rabbitmq.conf }
            - { name: RABBITMQ_ENABLED_PLUGINS_FILE, value: /config/enabled_plugins }
            - { name: RABBITMQ_MNESIA_BASE, value: /data/mnesia }
            - { name: RABBITMQ_LOG_BASE, value: /tmp }
            - { name: RABBITMQ_LOGS, value: "-" }
            - { name: ERL_FLAGS, value: "+S 1:1 +Q 65536 +sbwt none +sbwtdcpu none +sbwtdio none" }
          ports:
            - { name: amqp, containerPort: 5672 }
            - { name: epmd, containerPort: 4369 }
            - { name: dist, containerPort: 25672 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            tcpSocket: { port: amqp }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }, { name: config, mountPath: /config }]
      volumes: [{ name: config, configMap: { name: rabbitmq } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: client }
data:
  connection.py: |
    import os, pika
    def connect():
        user = os.environ.get("AMQP_USER", "user")
        return pika.BlockingConnection(pika.URLParameters(f"amqp://{user}:example@rabbitmq"))
  declare: |
    #!/usr/bin/python3 -u
    from connection import connect
    with connect() as connection:
        connection.channel().queue_declare("writes", durable=True, arguments={"x-queue-type": "quorum"})
  writer: |
    #!/usr/bin/python3 -u
    from connection import connect
    from repeat import repeat
    channel = None
    def write(key):
        global channel
        if channel is None or not channel.is_open:
            channel = connect().channel()
            channel.confirm_delivery()
        channel.basic_publish("", "writes", key, mandatory=True)
    repeat(write)
  read: |
    #!/usr/bin/python3 -u
    import uuid
    from connection import connect
    # Reads up to a marker of its own. No message is acknowledged, so all return to the queue.
    marker = uuid.uuid4().hex
    with connect() as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=65535)
        channel.basic_publish("", "writes", marker)
        for _, _, body in channel.consume("writes"):
            if body.decode() == marker:
                break
            print(body.decode())
