# Prometheus alert rules for Hanse. They need only the servers' metrics: see docs/operations/monitoring.md.
groups:
  - name: hanse-traffic
    rules:
      - alert: HanseServiceErrors
        expr: |
          sum by (destination, destination_namespace, destination_datacenter) (rate(hanse_traffic_errors_total[5m]))
            / (sum by (destination, destination_namespace, destination_datacenter) (rate(hanse_traffic_requests_total[5m])) > 0.1)
            > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.destination }} in {{ $labels.destination_datacenter }} fail"
      - alert: HanseServiceSlow
        expr: |
          histogram_quantile(0.99, sum by (le, destination, destination_namespace, destination_datacenter) (rate(hanse_traffic_request_duration_seconds_bucket[5m]))) > 1
            and sum by (destination, destination_namespace, destination_datacenter) (rate(hanse_traffic_requests_total[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile of the latency of {{ $labels.destination }} in {{ $labels.destination_datacenter }} is {{ $value | humanizeDuration }}"
      - alert: HanseConnectionsFailing
        expr: |
          sum by (destination, destination_namespace, destination_datacenter) (rate(hanse_traffic_failed_connections_total[5m]))
            > 0.05 * sum by (destination, destination_namespace, destination_datacenter) (rate(hanse_traffic_connections_total[5m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Connections to {{ $labels.destination }} in {{ $labels.destination_datacenter }} fail"
      # The caller's proxy and the destination's proxy may both report the same denial, so use the larger count.
      # The rate window (5m) is shorter than `for` (10m), so that a single denial does not fire the alert.
      - alert: HanseCallsDenied
        expr: |
          max without (reporter) (
            sum by (source, source_datacenter, destination, destination_namespace, destination_datacenter, reporter) (rate(hanse_traffic_denied_total[5m]))
          ) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Intentions deny calls from {{ $labels.source }} in {{ $labels.source_datacenter }} to {{ $labels.destination }} in {{ $labels.destination_datacenter }}"
      - alert: HanseTrafficDropped
        expr: rate(hanse_traffic_dropped_samples[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops traffic samples ({{ $labels.reason }}), so its figures are incomplete"

  # These rules assume one Prometheus per cluster.
  - name: hanse-servers
    rules:
      - alert: HanseNoLeader
        expr: max(consul_server_isLeader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The servers have no leader"
      - alert: HanseDatacenterUnreachable
        expr: hanse_federation_reachable == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The datacenter {{ $labels.datacenter }} is unreachable"
      - alert: HanseDatacenterStateUnknown
        expr: hanse_federation_unknown == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The reachability or replication lag of {{ $labels.datacenter }} is unknown"
      - alert: HanseSecondaryDegraded
        expr: hanse_federation_degraded == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A secondary cannot reach or replicate from the primary"
      - alert: HanseReplicationBehind
        expr: hanse_replication_lag_seconds > 300
        labels: { severity: warning }
        annotations:
          summary: "Replication is behind"
      - alert: HanseFederationProblems
        expr: hanse_federation_problems > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "hanse federation status reports a problem"
      - alert: HanseServiceCertificateExpires
        expr: hanse_mesh_runway_seconds < 6 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A service certificate was not renewed (with the default LeafCertTTL)"
      - alert: HanseEnvoyRejectedConfig
        expr: hanse_proxies_refusals > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Envoy rejected its configuration (NACK)"
      - alert: HanseProxiesOutdated
        expr: max by (state) (hanse_proxies_outdated) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Proxies lack recent changes, such as new denies"
      - alert: HanseControllerOutdated
        expr: max by (state) (hanse_kubernetes_controllers{state=~"stale|expired|conflict"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A Kubernetes controller is absent, cannot watch its cluster, or has a copy"
      - alert: HanseStoreFailing
        expr: increase(hanse_store_failed[5m]) > 0 or (hanse_store_failed unless hanse_store_failed offset 5m)
        labels: { severity: critical }
        annotations:
          summary: "Store operations are failing"
      - alert: HanseBackupLate
        expr: hanse_backup_late == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A scheduled backup is overdue"
      - alert: HanseLocalCAExpiring
        expr: hanse_certificate_expiry{kind=~".* CA", kind!="server CA"} < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A CA in the TLS settings expires within 90 days"
      - alert: HanseDiskLow
        expr: hanse_disk_free_bytes < 2^30 and hanse_disk_free_bytes < 0.1 * hanse_disk_size_bytes
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A server's disk is nearly full"
      - alert: HanseStoreFilling
        expr: hanse_store_used_bytes > 0.8 * hanse_store_limit_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The store nears its limit or etcd's quota"
      - alert: HanseStoreFull
        expr: hanse_store_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The store is full and rejects writes"
      - alert: HanseRootCAExpiring
        expr: consul_mesh_active_root_ca_expiry < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The root CA expires within 90 days"
      - alert: HanseSigningCAExpiring
        expr: consul_mesh_active_signing_ca_expiry < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The signing CA expires within 30 days"
      - alert: HanseServerCertificateExpiring
        expr: consul_agent_tls_cert_expiry < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A server certificate expires within 30 days"
