# A pod with a flat name has a TCP port, and may call all Services by default.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster api.default.dc1.internal.ID.consul:
  xds: {version: 27f77afa3a6c, bytes: 4d706b889db3}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection.max_ejection_percent: 100
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: api.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 33, update_merge_window: 0s}
  alt_stat_name: api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
Cluster db.default.dc1.internal.ID.consul:
  xds: {version: f12f37c7628d, bytes: 2fb3d92acd7e}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection: {max_ejection_percent: 100, split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster held_checks:
  xds: {version: c6d02fc090d5, bytes: c84a3c6bfcb9}
  type: STATIC
  circuit_breakers.thresholds: [{max_connections: 1, max_pending_requests: 1024, max_requests: 2147483647, max_retries: 2147483647}]
  metadata.typed_filter_metadata.envoy.stats_matcher: {reject_all: true, "@type": StatsMatcher}
  load_assignment:
    cluster_name: held_checks
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.118.20.18, port_value: 20700}}]}]
Cluster lane:1:dc1/*:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","dc1","*","open",[["dc1",[["*",["default",[[true,"",[],[]]]]],["default_*",null]]]]]'
    bytes: 5ed6ad5833e8
  type: STATIC
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /1}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.1.0.3, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
  metadata.typed_filter_metadata.envoy.stats_matcher:
    inclusion_list.patterns:
    - {suffix: .upstream_cx_total}
    - {suffix: .upstream_cx_active}
    - {suffix: .upstream_cx_connect_fail}
    - {suffix: .upstream_cx_connect_timeout}
    "@type": StatsMatcher
  alt_stat_name: lanes
  close_connections_on_host_health_failure: true
  ignore_health_on_host_removal: true
  load_assignment:
    cluster_name: lanes
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 127.0.0.1, port_value: 5432}
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.3, port_value: 5432}}]
Cluster lane:2:*/*:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","*","*","open",[["*",[["*",["default",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: c9ebbf8626ab
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /2}
    no_traffic_interval: 0.500s
Cluster lane:3:dc1/default_*:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","dc1","default_*","open",[["dc1",[["default_*",["default",[[true,"",[],[]]]]],["api",null],["db",null],["web",null]]]]]'
    bytes: 47cbd4d23ea1
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /3}
    no_traffic_interval: 0.500s
Cluster lane:4:dc1/api:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","dc1","api","open",[["dc1",[["api",["default",[[true,"",[],[]]]]]]]]]'
    bytes: 4dd7635c2a20
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /4}
    no_traffic_interval: 0.500s
Cluster lane:5:dc1/db:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","dc1","db","open",[["dc1",[["db",["default",[[true,"",[],[]]]]]]]]]'
    bytes: e5adc23d6e03
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /5}
    no_traffic_interval: 0.500s
Cluster lane:6:dc1/web:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","dc1","web","open",[["dc1",[["web",["default",[[true,"",[],[]]]]]]]]]'
    bytes: d2849658f6b5
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /6}
    no_traffic_interval: 0.500s
Cluster lanes:tcp:local_app_db_5432_tcp:
  xds: {version: f781a71982c9, bytes: f94e4f8e6d4f}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  alt_stat_name: local_app_db_5432_tcp
  load_assignment:
    cluster_name: lanes:tcp:local_app_db_5432_tcp
    endpoints:
    - lb_endpoints:
      - {endpoint: {address.envoy_internal_address.server_listener_name: lanes:tcp:local_app_db_5432_tcp, hostname: 127.0.0.1:5432}}
Cluster local_app_db_5432_tcp:
  xds: {version: b9445813812b, bytes: b730c0793780}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.1.0.3, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
  load_assignment:
    cluster_name: local_app_db_5432_tcp
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 127.0.0.1, port_value: 5432}
          additional_addresses: [{address.socket_address: {address: 10.1.0.3, port_value: 5432}}]
Cluster original-destination:
  xds: {version: 8912e6acd8be, bytes: 03ae09286487}
  type: ORIGINAL_DST
  connect_timeout: 5s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pods_20000~api.default.dc1.internal.ID.consul:
  xds: {version: b96cbc92e8dc, bytes: e9de5fcca665}
  type: ORIGINAL_DST
  connect_timeout: 20s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: api.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  original_dst_lb_config.upstream_port_override: 20000
Cluster pods_20000~db.default.dc1.internal.ID.consul:
  xds: {version: 1a507527fbd4, bytes: 434f8375fc19}
  type: ORIGINAL_DST
  connect_timeout: 20s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  original_dst_lb_config.upstream_port_override: 20000
Cluster pods_20000~web.default.dc1.internal.ID.consul:
  xds: {version: 83c534ba33ff, bytes: dd4213f46caf}
  type: ORIGINAL_DST
  connect_timeout: 20s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/web}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: web.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  original_dst_lb_config.upstream_port_override: 20000
Cluster refused_addresses:
  xds: {version: ea07c9d4a00e, bytes: 47aa1f8af6dc}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 1s
  health_checks:
  - timeout: 1s
    interval: 3s
    unhealthy_threshold: 1
    healthy_threshold: 1
    reuse_connection: false
    tcp_health_check: {}
    no_traffic_interval: 3s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "1", name: "12", int_value: "5"}]
  ignore_health_on_host_removal: true
Cluster restored_addresses:
  xds: {version: 59ca8613dda4, bytes: dd7f86b57e73}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 1s
  health_checks:
  - timeout: 1s
    interval: 86400s
    unhealthy_threshold: 1
    healthy_threshold: 1
    reuse_connection: false
    tcp_health_check: {}
    no_traffic_interval: 86400s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "1", name: "12", int_value: "3"}]
  ignore_health_on_host_removal: true
Cluster web.default.dc1.internal.ID.consul:
  xds: {version: 095c8c78e57d, bytes: bf2324587b10}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection: {max_ejection_percent: 100, split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/web}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: web.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: web.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
ClusterLoadAssignment api.default.dc1.internal.ID.consul:
  xds: {version: 5593f42e9b35, bytes: 5593f42e9b35}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.2, port_value: 20000}
        hostname: i--a8c296ac04fd.api.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
ClusterLoadAssignment db.default.dc1.internal.ID.consul:
  xds: {version: d7a084b61e9a, bytes: d7a084b61e9a}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.3, port_value: 20000}
        hostname: i--a4e32a86986d.db.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
ClusterLoadAssignment refused_addresses: {xds: {version: 01ef2b32345c, bytes: 01ef2b32345c}, endpoints: [{}]}
ClusterLoadAssignment restored_addresses: {xds: {version: be2cee669f41, bytes: be2cee669f41}, endpoints: [{}]}
ClusterLoadAssignment web.default.dc1.internal.ID.consul:
  xds: {version: 6b200845242b, bytes: 6b200845242b}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.1, port_value: 20000}
        hostname: i--46aa6c663381.web.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
Listener caller_ip:
  xds: {version: e004f5482a49~plain.96519cd96c5a347606690ebc.58c5471a967b, bytes: 4774b1c3d52a}
  filter_chains:
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: 127.0.0.1:%DYNAMIC_METADATA(caller_ip:port)%
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "%FILTER_STATE(hanse.caller_ip:PLAIN)%:%DYNAMIC_METADATA(caller_ip:port)%"
        "@type": Config
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - {object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: "%DYNAMIC_METADATA(caller_ip:cluster)%"}
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: caller_ip, cluster: (per connection), idle_timeout: 0s, "@type": TcpProxy}
    name: (other)
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
Listener lanes:tcp:local_app_db_5432_tcp:
  xds: {version: e060bc65e409~plain.2b40b7bfab8dcac760768b10.810d741e8e76, bytes: 49174363a4c5}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:1:dc1/*:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:1:dc1/*:db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:2:*/*:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:2:*/*:db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:3:dc1/default_*:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:3:dc1/default_*:db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:4:dc1/api:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:4:dc1/api:db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:dc1/db:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:dc1/db:db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:6:dc1/web:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:6:dc1/web:db
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:web))"}
      on_match.action: {name: lane:6:dc1/web:db, typed_config: {value: lane:6:dc1/web:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:db))"}
      on_match.action: {name: lane:5:dc1/db:db, typed_config: {value: lane:5:dc1/db:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:api))"}
      on_match.action: {name: lane:4:dc1/api:db, typed_config: {value: lane:4:dc1/api:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex:
          google_re2: {}
          regex: spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:[^/_]+|default_[^/]*|(?:-[^/_]*|[^/_]*-|[^/_]*[^a-zA-Z0-9/_-][^/_]*|[a-zA-Z0-9-]{64,})?_[^/]*))
      on_match.action: {name: lane:3:dc1/default_*:db, typed_config: {value: lane:3:dc1/default_*:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: lane:1:dc1/*:db, typed_config: {value: lane:1:dc1/*:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: lane:2:*/*:db, typed_config: {value: lane:2:*/*:db, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener mesh_gateways:
  xds: {version: 876a3c7c74a8~plain.708d60153b595921ea04da0b.b0bbeaef7c6c, bytes: d993a3d2bd79}
  filter_chains:
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.tcp_proxy.cluster
          format_string.text_format_source.inline_string: "%DYNAMIC_METADATA(hanse_mesh_gateways:cluster)%"
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: mesh_gateways, cluster: "", max_connect_attempts: 4, idle_timeout: 0s, "@type": TcpProxy}
    name: (other)
  internal_listener: {}
  stat_prefix: mesh_gateways
Listener named_destinations:
  xds: {version: 63f6a793fefc~plain.3660786263a0e958678ee488.61829858c6a2, bytes: f836ea104cb4}
  address.pipe.path: "@hanse-destinations-c807b971e5ba6462"
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters:
  - {name: envoy.filters.listener.proxy_protocol, typed_config.@type: ProxyProtocol}
  - {name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}
  - {name: envoy.filters.listener.http_inspector, typed_config.@type: HttpInspector}
  traffic_direction: OUTBOUND
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  stat_prefix: named_destinations
  enable_reuse_port: false
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener named_destinations_any:
  xds: {version: c41eec77b54b~plain.a5b35960c096045e0a0b94e7.2bd3e1054227, bytes: 8b511b9a6921}
  address.pipe.path: "@hanse-destinations-79f9553472cc1eaa"
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters:
  - {name: envoy.filters.listener.proxy_protocol, typed_config.@type: ProxyProtocol}
  - {name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}
  listener_filters_timeout: 1s
  traffic_direction: OUTBOUND
  continue_on_listener_filters_timeout: true
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  stat_prefix: named_destinations_any
  enable_reuse_port: false
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener named_destinations_tls:
  xds: {version: d0884723ae4b~plain.76a74de884d46856bff8e69a.54e519b8559a, bytes: 6bcb43cea4f5}
  address.pipe.path: "@hanse-destinations-5f95332a9d0b0179"
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters:
  - {name: envoy.filters.listener.proxy_protocol, typed_config.@type: ProxyProtocol}
  - {name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}
  traffic_direction: OUTBOUND
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  stat_prefix: named_destinations_tls
  enable_reuse_port: false
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener open_connections:
  xds: {version: bc6a81d9be05~plain.c368c47c3071ae5cfce44f31.9d9df2615a23, bytes: 1ee647920adb}
  address.socket_address: {address: 127.118.20.18, port_value: 20700}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: open_connections
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: open_connections}
        http_filters:
        - {name: hanse_reconnect_b6073da3fed4, typed_config.@type: Lua, disabled: true}
        - name: envoy.filters.http.lua
          typed_config:
            default_source_code.inline_string: |-
              local lanes, count = {}, 0
              function envoy_on_request(handle)
                if not handle:metadata():get("hold") then return end
                local client = handle:streamInfo():downstreamDirectRemoteAddress()
                local lane = tonumber(handle:headers():get(":path"):sub(2)) or 0
                if lanes[client] ~= lane then
                  if count >= 2048 then lanes, count = {}, 0 end
                  lanes[client], count = lane, count + 1
                  return
                end
                local request = {[":method"] = "GET", [":path"] = "/queue", [":authority"] = "held_checks"}
                pcall(handle.httpCall, handle, "held_checks", request, nil, 120000)
              end
            "@type": Lua
        - {name: envoy.filters.http.fault, typed_config.@type: HTTPFault}
        - {name: envoy.filters.http.router, typed_config.@type: Router}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          enable_trailers: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options.max_concurrent_streams: 2147483647
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
        request_headers_timeout: 0s
        "@type": HttpConnectionManager
    name: (other)
  metadata.filter_metadata.hanse.cluster: held_checks
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 26190ef05604~plain.f52eeddff47b3626ccda2704.52af43bee678, bytes: cf5bc19d98b9}
  address.socket_address: {address: 127.0.0.1, port_value: 15001}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: upstream.api.default.default.dc1
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: api}
        http_filters:
        - {name: hanse_reconnect_209ba37ff790, typed_config.@type: Lua, disabled: true}
        - {name: envoy.filters.http.router, typed_config: {suppress_envoy_headers: true, "@type": Router}}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
          enable_trailers: true
          allow_custom_methods: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options:
          max_concurrent_streams: 2147483647
          initial_stream_window_size: 1048576
          initial_connection_window_size: 2147483647
          max_outbound_frames: 250000
          max_consecutive_inbound_frames_with_empty_payload: 1000
          max_inbound_priority_frames_per_stream: 10000
          override_stream_error_on_invalid_http_message: true
          max_header_field_size_kb: 256
          stream_reset_burst: "2147483647"
          stream_reset_rate: "2147483647"
        generate_request_id: false
        proxy_100_continue: true
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        delayed_close_timeout: 0s
        max_request_headers_kb: 1024
        server_header_transformation: PASS_THROUGH
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
        local_reply_config.mappers:
        - filter.status_code_filter.comparison: {op: GE, value.runtime_key: "-"}
          headers_to_add: [{header: {key: server, value: envoy}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}]
        request_headers_timeout: 0s
        "@type": HttpConnectionManager
    name: upstream~api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.db.default.default.dc1
        cluster: db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.web.default.default.dc1
        cluster: web.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~web
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: refused}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: denied
        cluster: (denied)
        access_log:
        - name: hanse_denials
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: denied
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~0
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~0
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~1
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~1
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~2
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~3
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~3
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~4
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~4
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~5
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~5
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~6
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~6
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~7
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~7
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~8
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~8
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~9
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~9
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: named_destinations, cluster: named_destinations, idle_timeout: 0s, "@type": TcpProxy}
    name: named_destinations
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: named_destinations_tls, cluster: named_destinations_tls, idle_timeout: 0s, "@type": TcpProxy}
    name: named_destinations_tls
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: named_destinations_any, cluster: named_destinations_any, idle_timeout: 0s, "@type": TcpProxy}
    name: named_destinations_any
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters:
  - {name: envoy.filters.listener.original_dst, typed_config.@type: OriginalDst}
  - name: server_names
    filter_disabled.not_match.or_match.rules:
    - {destination_port_range: {start: 443, end: 444}}
    - {destination_port_range: {start: 465, end: 466}}
    - {destination_port_range: {start: 636, end: 637}}
    - {destination_port_range: {start: 853, end: 854}}
    - {destination_port_range: {start: 993, end: 994}}
    - {destination_port_range: {start: 995, end: 996}}
    - {destination_port_range: {start: 5671, end: 5672}}
    - {destination_port_range: {start: 6380, end: 6381}}
    - {destination_port_range: {start: 6443, end: 6444}}
    - {destination_port_range: {start: 8443, end: 8444}}
    - {destination_port_range: {start: 8883, end: 8884}}
    - {destination_port_range: {start: 9093, end: 9094}}
    - {destination_port_range: {start: 9094, end: 9095}}
    - {destination_port_range: {start: 9243, end: 9244}}
    - {destination_port_range: {start: 27017, end: 27018}}
    config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [TlsInspector, LocalRateLimit]}
  listener_filters_timeout: 1s
  traffic_direction: OUTBOUND
  continue_on_listener_filters_timeout: true
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.and_matcher.predicate:
      - {single_predicate: {input: {name: SourceType, typed_config.@type: SourceTypeInput}, value_match.exact: local}}
      - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.prefix: "127."}}
      - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.exact: ::1}}
      on_match.action: {name: chain, typed_config: {value: (default), "@type": StringValue}}
    on_no_match.matcher:
      matcher_tree:
        input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
        exact_match_map.map:
          240.0.0.2.action: {name: chain, typed_config: {value: upstream~api, "@type": StringValue}}
          240.0.0.3.action: {name: chain, typed_config: {value: upstream~db, "@type": StringValue}}
          240.0.0.1.action: {name: chain, typed_config: {value: upstream~web, "@type": StringValue}}
          10.96.0.1.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.80.action: {name: chain, typed_config: {value: upstream~web, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.2.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.8080.action: {name: chain, typed_config: {value: upstream~api, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.3.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
      on_no_match.matcher:
        matcher_list.matchers:
        - predicate.single_predicate:
            input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
            custom_match:
              name: envoy.matching.matchers.ip
              typed_config:
                cidr_ranges: [{address_prefix: 240.0.0.0, prefix_len: 23}, {address_prefix: "fd68:616e:7365::", prefix_len: 96}]
                stat_prefix: destination
                "@type": Ip
          on_match.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
        on_no_match.matcher:
          matcher_list.matchers:
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*0[.:a-f]*"}
            on_match.action: {name: addresses~0, typed_config: {value: addresses~0, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*1[.:a-f]*"}
            on_match.action: {name: addresses~1, typed_config: {value: addresses~1, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*2[.:a-f]*"}
            on_match.action: {name: addresses~2, typed_config: {value: addresses~2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*3[.:a-f]*"}
            on_match.action: {name: addresses~3, typed_config: {value: addresses~3, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*4[.:a-f]*"}
            on_match.action: {name: addresses~4, typed_config: {value: addresses~4, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*5[.:a-f]*"}
            on_match.action: {name: addresses~5, typed_config: {value: addresses~5, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*6[.:a-f]*"}
            on_match.action: {name: addresses~6, typed_config: {value: addresses~6, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*7[.:a-f]*"}
            on_match.action: {name: addresses~7, typed_config: {value: addresses~7, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*8[.:a-f]*"}
            on_match.action: {name: addresses~8, typed_config: {value: addresses~8, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: .*}
            on_match.action: {name: addresses~9, typed_config: {value: addresses~9, "@type": StringValue}}
          on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: bb01ec066210~plain.76524cb5383431d13c8cdc61.d4f8341a7aec, bytes: 8ac709101529}
  address.socket_address: {address: 10.1.0.3, port_value: 20000}
  filter_chains:
  - filters:
    - name: hanse_lane_caller
      typed_config:
        on_downstream_tls_handshake:
        - object_key: hanse.lane_caller
          format_string.text_format_source.inline_string: "%DOWNSTREAM_PEER_URI_SAN%"
          shared_with_upstream: ONCE
          factory_key: envoy.hashable_string
        - object_key: hanse.caller_ip
          format_string.text_format_source.inline_string: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"
          shared_with_upstream: TRANSITIVE
          factory_key: envoy.hashable_string
        "@type": Config
    - {name: connect_authz:db, config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [RBAC]}}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: public_listener
        cluster: lanes:tcp:local_app_db_5432_tcp
        idle_timeout: 0s
        upstream_connect_mode: ON_DOWNSTREAM_TLS_HANDSHAKE
        max_early_data_bytes: 16384
        "@type": TcpProxy
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context: {}
            validation_context_sds_secret_config: {name: handshake:db, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_db_5432_tcp
    transport_socket_connect_timeout: 60s
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  listener_filters:
  - name: permissive_mtls
    config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [OriginalDst, LocalRateLimit]}
  - name: envoy.filters.listener.tls_inspector
    typed_config.@type: TlsInspector
    filter_disabled.not_match.destination_port_range: {start: 20000, end: 20001}
  socket_options:
  - {level: "1", name: "9", int_value: "1"}
  - {level: "6", name: "4", int_value: "10"}
  - {level: "6", name: "5", int_value: "3"}
  - {level: "6", name: "6", int_value: "4"}
  traffic_direction: INBOUND
  access_log:
  - name: hanse_denials
    filter.extension_filter:
      name: envoy.access_loggers.extension_filters.cel
      typed_config:
        expression: connection.transport_failure_reason.contains('CERTIFICATE_VERIFY_FAILED') || connection.termination_details.startsWith('rbac_access_denied')
        "@type": ExpressionFilter
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+)\\.)?db\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_db_5432_tcp, typed_config: {value: local_app_db_5432_tcp, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: local_app_db_5432_tcp, typed_config: {value: local_app_db_5432_tcp, "@type": StringValue}}
RouteConfiguration api:
  xds: {version: cf57347ca415, bytes: b306983c849c}
  virtual_hosts:
  - name: api.default.default.dc1
    domains: ["*"]
    routes:
    - match.prefix: /
      route:
        cluster: api.default.dc1.internal.ID.consul
        timeout: 0s
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 11
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retry_back_off.base_interval: 0.010s
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
  response_headers_to_remove: [x-hanse-refused]
  validate_clusters: true
  request_headers_to_remove: [x-envoy-external-address, x-hanse-refused]
RouteConfiguration open_connections:
  xds: {version: aecf085cea34, bytes: 837b3b207561}
  virtual_hosts:
  - {name: lanes, domains: ["*"], routes: [{match.prefix: /, direct_response.status: 200}]}
  - name: held_checks
    domains: [held_checks]
    routes:
    - match.path: /queue
      direct_response.status: 200
      typed_per_filter_config.envoy.filters.http.fault: {delay: {fixed_delay: 4s, percentage.numerator: 100}, "@type": HTTPFault}
    - {match.prefix: /, metadata.filter_metadata.envoy.filters.http.lua.hold: true, direct_response.status: 200}
Secret handshake:db:
  xds: {version: e5fe0133eaf8, bytes: 24c9f25cf373}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names: [{san_type: URI, matcher.prefix: spiffe://ID.consul/ns/default/dc/}]
Secret leaf:db:
  xds: {version: 7c48b8c76bd9, bytes: 8af1e3455bb8}
  tls_certificate: {certificate_chain.inline_string: of db, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
TypedExtensionConfig addresses~0: {xds: {version: d89413f4466d, bytes: de0d0d493680}, typed_config.@type: Config}
TypedExtensionConfig addresses~1:
  xds: {version: c6e81181031b, bytes: c62d164fe074}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.1:80"] ? ["pods_20000~web.default.dc1.internal.ID.consul"][{"10.1.0.1:80":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig addresses~2:
  xds: {version: 5ba85f0738cf, bytes: fd1871733828}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.2:8080"] ? ["pods_20000~api.default.dc1.internal.ID.consul"][{"10.1.0.2:8080":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig addresses~3:
  xds: {version: dffdc8f63553, bytes: fd56087587f4}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.3:5432"] ? ["pods_20000~db.default.dc1.internal.ID.consul"][{"10.1.0.3:5432":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig addresses~4: {xds: {version: f2f271ccbb28, bytes: c0d2369f9b7a}, typed_config.@type: Config}
TypedExtensionConfig addresses~5: {xds: {version: ad5d64509c01, bytes: 20ca1fa9251c}, typed_config.@type: Config}
TypedExtensionConfig addresses~6: {xds: {version: 1ec5f6f9040a, bytes: 04e94e0fbeaa}, typed_config.@type: Config}
TypedExtensionConfig addresses~7: {xds: {version: 715538ea0d22, bytes: 8a62b717766e}, typed_config.@type: Config}
TypedExtensionConfig addresses~8: {xds: {version: d0f89356ab11, bytes: "226091523808"}, typed_config.@type: Config}
TypedExtensionConfig addresses~9: {xds: {version: 39771504c726, bytes: c8ddefb5cf33}, typed_config.@type: Config}
TypedExtensionConfig connect_authz:db:
  xds: {version: d871326ef5fe, bytes: 47feeeb83868}
  typed_config: {rules.action: DENY, stat_prefix: connect_authz, "@type": RBAC}
TypedExtensionConfig permissive_mtls:
  xds: {version: e1239b5c40ec, bytes: 8db695d1490c}
  typed_config:
    stat_prefix: unused
    token_bucket: {max_tokens: 1, fill_interval: 3600s}
    runtime_enabled: {default_value: false, runtime_key: hanse.unused}
    "@type": LocalRateLimit
TypedExtensionConfig server_names:
  xds: {version: 0669a16f1a88, bytes: 5f25d73a9fa3}
  typed_config:
    stat_prefix: unused
    token_bucket: {max_tokens: 1, fill_interval: 3600s}
    runtime_enabled: {default_value: false, runtime_key: hanse.unused}
    "@type": LocalRateLimit
