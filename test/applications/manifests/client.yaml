# The client of every program. Its journal is on a volume, so that it survives the client's own restarts.
apiVersion: v1
kind: ConfigMap
metadata: { name: repeat }
data:
  repeat: |
    #!/bin/bash
    while sleep 0.3; do
      id=$((${EPOCHREALTIME/./} / 1000))
      if output=$(timeout 10 "$1" $id 2>&1); then echo ok $id; else echo "failed $id status $?: ${output//$'\n'/ }"; fi
    done
  repeat.py: |
    import time
    def repeat(write):
        while True:
            time.sleep(0.3)
            key = str(time.time_ns() // 1000000)
            try:
                write(key)
                print(f"ok {key}\n", end="")
            except Exception as error:
                print(f"failed {key} {error!r}\n", end="")
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: client }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: client }
spec:
  serviceName: client
  selector: { matchLabels: { app.kubernetes.io/name: client } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: client }
    spec:
      serviceAccountName: client
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              trap exit TERM
              /client/writer >> /data/journal & wait
          envFrom: [{ configMapRef: { name: settings, optional: true } }]
          resources: { requests: { cpu: 20m } }
          volumeMounts: [{ name: data, mountPath: /data }, { name: client, mountPath: /client }]
      volumes:
        - name: client
          projected: { defaultMode: 0555, sources: [{ configMap: { name: client } }, { configMap: { name: repeat } }] }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
# This pod is no part of the application, and stays outside the mesh. It shows whether the mesh is enforced.
apiVersion: v1
kind: Pod
metadata: { name: outsider, annotations: { consul.hashicorp.com/connect-inject: "false" } }
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: main
      image: IMAGE
      command: [sleep, infinity]
      envFrom: [{ configMapRef: { name: settings, optional: true } }]
      volumeMounts: [{ name: client, mountPath: /client }]
  volumes:
    - name: client
      projected: { defaultMode: 0555, sources: [{ configMap: { name: client } }, { configMap: { name: repeat } }] }
