# A client in the mesh, and the intention that lets it call hello-server. Apply it in the primary.
apiVersion: v1
kind: Namespace
metadata:
  name: hello
  labels: { consul.hashicorp.com/connect-inject: "true" }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: client, namespace: hello }
spec:
  selector: { matchLabels: { app: client } }
  template:
    metadata: { labels: { app: client } }
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: client
          image: busybox:1.36
          command: [sleep, infinity]
---
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceIntentions
metadata: { name: server, namespace: hello }
spec:
  destination: { name: server }
  sources: [{ name: client, action: allow }]
