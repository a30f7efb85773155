# The only resources that mention the mesh.
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceIntentions
metadata: { name: api, namespace: team-a }
spec:
  destination: { name: api }
  sources: [{ name: "*", action: allow }]
---
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceIntentions
metadata: { name: api, namespace: team-b }
spec:
  destination: { name: api }
  sources:
    - { name: api, action: allow }
    - { name: client, namespace: team-a, action: allow }
---
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceIntentions
metadata: { name: redis, namespace: team-a }
spec:
  destination: { name: redis }
  sources: [{ name: "*", action: allow }]
---
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceIntentions
metadata: { name: redis, namespace: team-b }
spec:
  destination: { name: redis }
  sources:
    - { name: redis, action: allow }
    - { name: api, action: allow }
---
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceIntentions
metadata: { name: all, namespace: shop }
spec:
  destination: { name: "*" }
  sources:
    - { name: "*", action: allow }
    - { name: client, namespace: team-a, action: allow }
