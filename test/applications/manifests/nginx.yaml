# nginx in front of a primary and a backup server, which store files. The proxy keeps nginx's defaults: HTTP/1.0, and the
# upstream's name as the Host header.
apiVersion: v1
kind: ConfigMap
metadata: { name: nginx }
data:
  paths.conf: |
    access_log off;
    client_body_temp_path /tmp/client_body;
    proxy_temp_path /tmp/proxy;
    fastcgi_temp_path /tmp/fastcgi;
    uwsgi_temp_path /tmp/uwsgi;
    scgi_temp_path /tmp/scgi;
  proxy.conf: |
    events {}
    http {
      include /config/paths.conf;
      upstream store { server primary; server backup backup; }
      upstream degraded { server down max_fails=0; server backup backup; }
      server {
        listen 8080;
        proxy_set_header X-Real-IP $remote_addr;
        location / { proxy_pass http://store; }
        location /down/ { proxy_pass http://degraded/; }
        location /primary/ { proxy_pass http://primary/; }
        location /backup/ { proxy_pass http://backup/; }
      }
    }
  store.conf: |
    events {}
    http {
      include /config/paths.conf;
      server {
        listen 8080;
        location /writes/ { root /data; dav_methods PUT; autoindex on; }
        location /name { return 200 "$hostname\n"; }
        location /caller { return 200 "$remote_addr for $http_x_real_ip\n"; }
      }
    }
---
apiVersion: v1
kind: Service
metadata: { name: down }
spec:
  selector: { app.kubernetes.io/name: down }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: v1
kind: Service
metadata: { name: primary }
spec:
  selector: { app.kubernetes.io/name: primary }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: primary }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: primary }
spec:
  serviceName: primary
  selector: { matchLabels: { app.kubernetes.io/name: primary } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: primary }
    spec:
      serviceAccountName: primary
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              mkdir -p /data/writes
              exec nginx -e stderr -c /config/store.conf -g 'daemon off; pid /tmp/nginx.pid;'
          ports:
            - { name: http, containerPort: 8080 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            tcpSocket: { port: http }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }, { name: config, mountPath: /config }]
      volumes: [{ name: config, configMap: { name: nginx } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Service
metadata: { name: backup }
spec:
  selector: { app.kubernetes.io/name: backup }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: backup }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: backup }
spec:
  serviceName: backup
  selector: { matchLabels: { app.kubernetes.io/name: backup } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: backup }
    spec:
      serviceAccountName: backup
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              mkdir -p /data/writes
              exec nginx -e stderr -c /config/store.conf -g 'daemon off; pid /tmp/nginx.pid;'
          ports:
            - { name: http, containerPort: 8080 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            tcpSocket: { port: http }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }, { name: config, mountPath: /config }]
      volumes: [{ name: config, configMap: { name: nginx } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Service
metadata: { name: nginx }
spec:
  selector: { app.kubernetes.io/name: nginx }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: nginx }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: nginx }
spec:
  serviceName: nginx
  selector: { matchLabels: { app.kubernetes.io/name: nginx } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: nginx }
    spec:
      serviceAccountName: nginx
      securityContext: { runAsUser: 999, fsGroup: 999 }
      containers:
        - name: main
          image: IMAGE
          command:
            - bash
            - -ec
            - |
              exec nginx -e stderr -c /config/proxy.conf -g 'daemon off; pid /tmp/nginx.pid;'
          ports:
            - { name: http, containerPort: 8080 }
          resources: { requests: { cpu: 20m } }
          readinessProbe:
            tcpSocket: { port: http }
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 5
          volumeMounts: [{ name: data, mountPath: /data }, { name: config, mountPath: /config }]
      volumes: [{ name: config, configMap: { name: nginx } }]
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
    curl --silent --show-error --fail --request PUT --data $1 http://nginx/writes/$1
  read: |
    #!/bin/bash
    set -eo pipefail
    curl --silent --show-error --fail --fail-early http://nginx/{primary,backup}/writes/ | grep -oP 'href="\K\d+'
