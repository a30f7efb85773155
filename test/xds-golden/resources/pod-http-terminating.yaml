# The pod is being deleted.
# Shows what differs from pod-http.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster pod_terminating:
  xds: {version: f7649e66b9fd, bytes: b9c5ff8754ec}
  type: STATIC
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment: {cluster_name: pod_terminating, endpoints: [{}]}
