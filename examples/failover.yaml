# Sends calls for api to the other cluster when the caller's own has no ready pod.
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceResolver
metadata: { name: api, namespace: shop }
spec:
  failover:
    "*": { datacenters: [dc1, dc2] }
