# A pod without ports calls an HTTP Service and a TCP Service transparently.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster AnyHTTP~shop_api.default.dc1.internal.ID.consul:
  xds: {version: 63a94064ec8e, bytes: 3c495ecbc63f}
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
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_api.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 33, update_merge_window: 0s}
  alt_stat_name: AnyHTTP~shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    use_downstream_protocol_config:
      http_protocol_options:
        header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
        enable_trailers: true
      http2_protocol_options:
        max_concurrent_streams: 255
        initial_stream_window_size: 1048576
        initial_connection_window_size: 2147483647
        max_outbound_frames: 250000
        max_consecutive_inbound_frames_with_empty_payload: 1000
        max_inbound_priority_frames_per_stream: 10000
        override_stream_error_on_invalid_http_message: true
        max_header_field_size_kb: 256
    "@type": HttpProtocolOptions
Cluster original-destination:
  xds: {version: 8912e6acd8be, bytes: 03ae09286487}
  type: ORIGINAL_DST
  connect_timeout: 5s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pod_api-0~shop_api.default.dc1.internal.ID.consul:
  xds: {version: 81967daea8df, bytes: cc497cf901fb}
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
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: api-0.pod.shop_api.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: pod_api-0~shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: bb85a62a00e4, bytes: e438c9d7d63c}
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
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db-0.pod.shop_db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: pod_db-0~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pods_20000~shop_api.default.dc1.internal.ID.consul:
  xds: {version: c17a784b9a82, bytes: 227ed88ed1c1}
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
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_api.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  original_dst_lb_config.upstream_port_override: 20000
Cluster pods_20000~shop_db.default.dc1.internal.ID.consul:
  xds: {version: e59228014cac, bytes: 8a8553cc5af5}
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
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc1.internal.ID.consul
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
Cluster shop_db.default.dc1.internal.ID.consul:
  xds: {version: 3a97cc76c32d, bytes: de55bc599f7a}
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
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster syn_filter:
  xds: {version: 3e07d70e6e15, bytes: ccfc5e036940}
  type: STATIC
  connect_timeout: 1s
  health_checks:
  - timeout: 1s
    interval: 15s
    unhealthy_threshold: 1
    healthy_threshold: 1
    reuse_connection: false
    tcp_health_check: {}
    no_traffic_interval: 15s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: syn_filter
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.95.78.32, port_value: 20600}}]}]
ClusterLoadAssignment AnyHTTP~shop_api.default.dc1.internal.ID.consul:
  xds: {version: e3b6bcc8c269, bytes: e3b6bcc8c269}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.2, port_value: 20000}
        hostname: i--a8c296ac04fd.shop_api.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
ClusterLoadAssignment pod_api-0~shop_api.default.dc1.internal.ID.consul:
  xds: {version: 39bea17c0f8a, bytes: 39bea17c0f8a}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 3a6926f85ed7, bytes: 3a6926f85ed7}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.3, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment refused_addresses: {xds: {version: 01ef2b32345c, bytes: 01ef2b32345c}, endpoints: [{}]}
ClusterLoadAssignment restored_addresses: {xds: {version: be2cee669f41, bytes: be2cee669f41}, endpoints: [{}]}
ClusterLoadAssignment shop_db.default.dc1.internal.ID.consul:
  xds: {version: bf214caf16f0, bytes: bf214caf16f0}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.3, port_value: 20000}
        hostname: i--a4e32a86986d.shop_db.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
Listener caller_ip:
  xds: {version: 17bfa02a4d4c~plain.020eb247374e0c8bb34044d7.fd75476f8214, bytes: dcacc1f5d9ff}
  filter_chains:
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: 10.1.0.1:%DYNAMIC_METADATA(caller_ip:port)%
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
  xds: {version: 29c1fd94430c~plain.3a2ad94f86b97c9d971eae6d.bc21f76bb292, bytes: 05b825a697cd}
  address.pipe.path: "@hanse-destinations-bc5c4128be09ada4"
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
  xds: {version: 8ea27d389e94~plain.901c76d723eef36ba19731e0.e2eb4081757e, bytes: caf564ee0c6a}
  address.pipe.path: "@hanse-destinations-fd41fe84b49dffbf"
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
  xds: {version: 8a274f8736b4~plain.cb2d9c6fcc716eaa3a695b3f.305953b46104, bytes: 435f763a3e64}
  address.pipe.path: "@hanse-destinations-5123d3a50414e90c"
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
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: fbb56a1db052~plain.58c10c709ffc0b105205d72e.62250989264a, bytes: 455de758a399}
  address.socket_address: {address: 127.0.0.1, port_value: 15001}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: upstream.shop_api.default.default.dc1
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: shop_api?protocol=http}
        http_filters:
        - {name: hanse_reconnect_c96486fced55, typed_config.@type: Lua, disabled: true}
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
    name: upstream~shop_api?protocol=http
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_api.default.default.dc1
        cluster: pod_api-0~shop_api.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_api?host=api-0
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc1
        cluster: shop_db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc1
        cluster: pod_db-0~shop_db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db?host=db-0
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
          240.0.0.3.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
          10.96.0.2.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.8080.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.3.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.2.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
                8080.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.4.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.5.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_api?host=api-0, "@type": StringValue}}
                8080.action: {name: chain, typed_config: {value: upstream~shop_api?host=api-0, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.6.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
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
Listener public_listener:10.1.0.1:20000:
  xds: {version: 681ee965e22f~plain.65974ff15a3ffedb9f49e75c.ff754879fc38, bytes: bf5951db0bdc}
  address.socket_address: {address: 10.1.0.1, port_value: 20000}
  filter_chains:
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: plaintext_refused
        cluster: (refused)
        access_log:
        - name: hanse_denials
          typed_config:
            common_config:
              log_name: denials
              grpc_service.envoy_grpc.cluster_name: local_agent
              transport_api_version: V3
              custom_tags: [{tag: plaintext, literal.value: refused}]
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: plaintext:refused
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
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
RouteConfiguration shop_api?protocol=http:
  xds: {version: 8d5b3fdec86d, bytes: cb52de4cd42b}
  virtual_hosts:
  - name: shop_api.default.default.dc1
    domains: ["*"]
    routes:
    - match.prefix: /
      route:
        cluster: AnyHTTP~shop_api.default.dc1.internal.ID.consul
        timeout: 0s
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 11
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retry_back_off.base_interval: 0.010s
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
        idle_timeout: 0s
  response_headers_to_remove: [x-hanse-refused]
  validate_clusters: true
  request_headers_to_remove: [x-envoy-external-address, x-hanse-refused]
Secret leaf:(self):
  xds: {version: 51982c269a11, bytes: ab3a7672154c}
  tls_certificate: {certificate_chain.inline_string: of shop_web, private_key.inline_string: the key of the service}
Secret leaf:shop_web:
  xds: {version: e2d1f381b038, bytes: 4ada9231df4d}
  tls_certificate: {certificate_chain.inline_string: of shop_web, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
TypedExtensionConfig addresses~0: {xds: {version: d89413f4466d, bytes: de0d0d493680}, typed_config.@type: Config}
TypedExtensionConfig addresses~1: {xds: {version: 790b20d9f15f, bytes: 8d70fa038683}, typed_config.@type: Config}
TypedExtensionConfig addresses~2:
  xds: {version: 33758efb93cd, bytes: 73c37fa8316f}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.2:8080"] ? ["pods_20000~shop_api.default.dc1.internal.ID.consul"][{"10.1.0.2:8080":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig addresses~3:
  xds: {version: 03c245542128, bytes: b41f990afb5b}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.3:5432"] ? ["pods_20000~shop_db.default.dc1.internal.ID.consul"][{"10.1.0.3:5432":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig addresses~4: {xds: {version: f2f271ccbb28, bytes: c0d2369f9b7a}, typed_config.@type: Config}
TypedExtensionConfig addresses~5: {xds: {version: ad5d64509c01, bytes: 20ca1fa9251c}, typed_config.@type: Config}
TypedExtensionConfig addresses~6: {xds: {version: 1ec5f6f9040a, bytes: 04e94e0fbeaa}, typed_config.@type: Config}
TypedExtensionConfig addresses~7: {xds: {version: 715538ea0d22, bytes: 8a62b717766e}, typed_config.@type: Config}
TypedExtensionConfig addresses~8: {xds: {version: d0f89356ab11, bytes: "226091523808"}, typed_config.@type: Config}
TypedExtensionConfig addresses~9: {xds: {version: 39771504c726, bytes: c8ddefb5cf33}, typed_config.@type: Config}
TypedExtensionConfig permissive_mtls: {xds: {version: 1092f6531ef3, bytes: 07f4c77cb38b}, typed_config.@type: OriginalDst}
TypedExtensionConfig server_names:
  xds: {version: 0669a16f1a88, bytes: 5f25d73a9fa3}
  typed_config:
    stat_prefix: unused
    token_bucket: {max_tokens: 1, fill_interval: 3600s}
    runtime_enabled: {default_value: false, runtime_key: hanse.unused}
    "@type": LocalRateLimit
