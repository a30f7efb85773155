# Calls two databases and two HTTPS hosts in a loop, and verifies their certificates. Each call logs one line.
apiVersion: apps/v1
kind: Deployment
metadata: { name: orders }
spec:
  selector: { matchLabels: { app: orders } }
  template:
    metadata:
      labels: { app: orders }
    spec:
      terminationGracePeriodSeconds: 1
      volumes:
        - { name: ca, configMap: { name: outside-ca } }
      containers:
        - name: psql
          image: DATABASE_IMAGE
          env:
            - { name: PGUSER, value: postgres }
            - { name: PGSSLMODE, value: verify-full }
            - { name: PGSSLROOTCERT, value: /ca/ca.pem }
            - { name: PGCONNECT_TIMEOUT, value: "10" }
          volumeMounts: [{ name: ca, mountPath: /ca }]
          command:
            - bash
            - -c
            - |
              while sleep 0.3; do
                for name in db1 db2; do echo "$name $(psql -h $name.example.test -Atc 'show cluster_name' 2>&1 | head -n 1)"; done
              done
        - name: node
          image: NODE_IMAGE
          env: [{ name: NODE_EXTRA_CA_CERTS, value: /ca/ca.pem }]
          volumeMounts: [{ name: ca, mountPath: /ca }]
          command:
            - node
            - -e
            - |
              const call = (name) => https
                .get(`https://${name}.api.example.test`, { agent: false }, (response) => response.on('data', (body) => console.log(name, String(body))))
                .on('error', (error) => console.log(name, error.message))
              setInterval(() => ['a', 'b'].forEach(call), 300)
