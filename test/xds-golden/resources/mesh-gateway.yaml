# A mesh gateway with a local service, a server and a remote datacenter.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster a1.server.dc1.consul:
  xds: {version: ad1808f6563d, bytes: 33a06cea8b24}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster api-0.pod.shop_api.default.dc1.internal.ID.consul:
  xds: {version: a886f58247e4, bytes: acad7131fd2c}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster dc2.internal.ID.consul:
  xds: {version: bf0c1e2aeb08, bytes: 2a53ca267eb5}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 2.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {consecutive_5xx: 2, interval: 1s, base_ejection_time: 1s, max_ejection_percent: 100, max_ejection_time: 30s}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config.update_merge_window: 0s
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 5, keepalive_time: 3, keepalive_interval: 1}
Cluster http.port.api-0.pod.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 742109a5a454, bytes: 8265c628e9b5}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster http.port.i--*.shop_api.default.dc1.internal.ID.consul:
  xds: {version: aa2a21f0321c, bytes: bacee54c07c8}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  lb_policy: RING_HASH
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  ring_hash_lb_config.minimum_ring_size: "64"
  metadata.typed_filter_metadata.envoy.stats_matcher:
    inclusion_list.patterns:
    - {suffix: .upstream_cx_total}
    - {suffix: .upstream_cx_active}
    - {suffix: .upstream_cx_connect_fail}
    - {suffix: .upstream_cx_none_healthy}
    - {suffix: .upstream_cx_rx_bytes_total}
    - {suffix: .upstream_cx_tx_bytes_total}
    "@type": StatsMatcher
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: http.port.shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster http.port.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 66a9a0409d09, bytes: 73da6d1076ae}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster i--*.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 69b5a5ad075d, bytes: e328ae59afc1}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  lb_policy: RING_HASH
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  ring_hash_lb_config.minimum_ring_size: "64"
  metadata.typed_filter_metadata.envoy.stats_matcher:
    inclusion_list.patterns:
    - {suffix: .upstream_cx_total}
    - {suffix: .upstream_cx_active}
    - {suffix: .upstream_cx_connect_fail}
    - {suffix: .upstream_cx_none_healthy}
    - {suffix: .upstream_cx_rx_bytes_total}
    - {suffix: .upstream_cx_tx_bytes_total}
    "@type": StatsMatcher
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster server.dc1.consul:
  xds: {version: ef6c62715d79, bytes: 40fb7a609a9a}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster server.dc2.consul:
  xds: {version: 9f29852d0bb8, bytes: 088b697e6c12}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 2.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {consecutive_5xx: 2, interval: 1s, base_ejection_time: 1s, max_ejection_percent: 100, max_ejection_time: 30s}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config.update_merge_window: 0s
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 5, keepalive_time: 3, keepalive_interval: 1}
Cluster shop_api.default.dc1.internal.ID.consul:
  xds: {version: 2e6c2928a626, bytes: 47d4719fb1d8}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
ClusterLoadAssignment a1.server.dc1.consul:
  xds: {version: 6bc1b8fa8c20, bytes: 6bc1b8fa8c20}
  endpoints:
  - lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.8.1, port_value: 8300}, health_status: HEALTHY, load_balancing_weight: 1}]
ClusterLoadAssignment api-0.pod.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 81bfa9730f07, bytes: 81bfa9730f07}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment dc2.internal.ID.consul:
  xds: {version: 633435fed37c, bytes: 633435fed37c}
  endpoints:
  - lb_endpoints: [{endpoint.address.socket_address: {address: 192.0.2.2, port_value: 443}, health_status: HEALTHY, load_balancing_weight: 1}]
ClusterLoadAssignment http.port.api-0.pod.shop_api.default.dc1.internal.ID.consul:
  xds: {version: f4de11e767bb, bytes: f4de11e767bb}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment http.port.i--*.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 47a841f7b395, bytes: 47a841f7b395}
  endpoints:
  - lb_endpoints:
    - endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}
      health_status: HEALTHY
      metadata.filter_metadata.envoy.lb.hash_key: a8c296ac04fd
ClusterLoadAssignment http.port.shop_api.default.dc1.internal.ID.consul:
  xds: {version: da6723982d7b, bytes: da6723982d7b}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment i--*.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 54bee0a65ae1, bytes: 54bee0a65ae1}
  endpoints:
  - lb_endpoints:
    - endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}
      health_status: HEALTHY
      metadata.filter_metadata.envoy.lb.hash_key: a8c296ac04fd
ClusterLoadAssignment server.dc1.consul:
  xds: {version: 88b2fc2edc43, bytes: 88b2fc2edc43}
  endpoints:
  - lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.8.1, port_value: 8300}, health_status: HEALTHY, load_balancing_weight: 1}]
ClusterLoadAssignment server.dc2.consul:
  xds: {version: 8bf1af945970, bytes: 8bf1af945970}
  endpoints:
  - lb_endpoints: [{endpoint.address.socket_address: {address: 192.0.2.2, port_value: 443}, health_status: HEALTHY, load_balancing_weight: 1}]
ClusterLoadAssignment shop_api.default.dc1.internal.ID.consul:
  xds: {version: bdd199c23a10, bytes: bdd199c23a10}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
Listener default:10.1.9.1:8443:
  xds: {version: 84a26b375114~plain.aa48770975fb99fa6bafe04d.74a0ef59409b, bytes: 5f2afe38b314}
  address.socket_address: {address: 10.1.9.1, port_value: 8443}
  filter_chains:
  - filter_chain_match.server_names: ["*.dc2.internal.ID.consul"]
    filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: mesh_gateway_remote.default.dc2
        cluster: dc2.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        "@type": TcpProxy
    name: "*.dc2.internal.ID.consul"
  - filter_chain_match.server_names: ["*.server.dc2.consul", server.dc2.consul]
    filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: mesh_gateway_remote.default.dc2
        cluster: server.dc2.consul
        max_connect_attempts: 4
        idle_timeout: 300s
        "@type": TcpProxy
    name: "*.server.dc2.consul"
  - filter_chain_match.server_names: ["*.server.dc1.consul", server.dc1.consul]
    filters:
    - {name: envoy.filters.network.sni_cluster, typed_config.@type: SniCluster}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: mesh_gateway_local_server.default.dc1
        cluster: ""
        max_connect_attempts: 4
        idle_timeout: 300s
        "@type": TcpProxy
    name: "*.server.dc1.consul"
  - filter_chain_match.server_names: [local_agent, self_admin, self_ready, hanse_login, prometheus_backend, tunnel_agent]
    filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}]
    name: local_agent
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.tcp_proxy.cluster
          format_string.text_format_source.inline_string: "%CEL(connection.requested_server_name.contains('--') && connection.requested_server_name.matches('^((?:[a-z0-9-]+[.]port[.])?i--)([0-9a-f]{12})([.-].*)$') ? re.extract(connection.requested_server_name, '^((?:[a-z0-9-]+[.]port[.])?i--)([0-9a-f]{12})([.-].*)$', r'\\1*\\3') : connection.requested_server_name)%"
        - object_key: hanse.instance
          format_string.text_format_source.inline_string: "%CEL(connection.requested_server_name.contains('--') && connection.requested_server_name.matches('^((?:[a-z0-9-]+[.]port[.])?i--)([0-9a-f]{12})([.-].*)$') ? re.extract(connection.requested_server_name, '^((?:[a-z0-9-]+[.]port[.])?i--)([0-9a-f]{12})([.-].*)$', r'\\2_0') : connection.requested_server_name)%"
          factory_key: envoy.hashable_string
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: mesh_gateway_local.default
        cluster: ""
        max_connect_attempts: 4
        idle_timeout: 0s
        hash_policy: [{filter_state.key: hanse.instance}]
        "@type": TcpProxy
    name: (other)
  listener_filters: [{name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}]
  socket_options:
  - {level: "1", name: "9", int_value: "1"}
  - {level: "6", name: "4", int_value: "10"}
  - {level: "6", name: "5", int_value: "3"}
  - {level: "6", name: "6", int_value: "4"}
