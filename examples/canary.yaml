# Sends a fifth of the calls for api to the Service api-canary.
apiVersion: consul.hashicorp.com/v1alpha1
kind: ServiceSplitter
metadata: { name: api, namespace: shop }
spec:
  splits:
    - { service: api, weight: 80 }
    - { service: api-canary, weight: 20 }
