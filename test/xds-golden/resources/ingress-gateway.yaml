# An ingress gateway with an HTTP listener.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster shop_api.default.dc1.internal.ID.consul:
  xds: {version: 4da2af478e54, bytes: 4ad9a1f700e3}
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
        tls_certificate_sds_secret_configs: [{name: leaf:ingress-gateway, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_api.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 33, update_merge_window: 0s}
  alt_stat_name: shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
ClusterLoadAssignment shop_api.default.dc1.internal.ID.consul:
  xds: {version: c884e03a31b1, bytes: c884e03a31b1}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.2, port_value: 20000}
        hostname: i--a8c296ac04fd.shop_api.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
Listener http:10.1.9.1:8080:
  xds: {version: 2740181b6569~plain.298910487ccb3a75e2db46f9.f50c4a8f9709, bytes: b589aecd6407}
  address.socket_address: {address: 10.1.9.1, port_value: 8080}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: ingress_upstream_8080
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: "8080"}
        http_filters:
        - {name: hanse_reconnect_e9e3b9acccf1, typed_config.@type: Lua, disabled: true}
        - {name: envoy.filters.http.router, typed_config: {suppress_envoy_headers: true, "@type": Router}}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
          enable_trailers: true
          allow_custom_methods: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options: {max_concurrent_streams: 1024, initial_stream_window_size: 1048576, initial_connection_window_size: 2147483647}
        use_remote_address: true
        generate_request_id: false
        proxy_100_continue: true
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 300s
        delayed_close_timeout: 0s
        max_request_headers_kb: 60
        normalize_path: true
        preserve_external_request_id: true
        server_header_transformation: PASS_THROUGH
        common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 100}
        local_reply_config.mappers:
        - filter.status_code_filter.comparison: {op: GE, value.runtime_key: "-"}
          headers_to_add: [{header: {key: server, value: envoy}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}]
        request_headers_timeout: 60s
        early_header_mutation_extensions:
        - name: envoy.http.early_header_mutation.header_mutation
          typed_config:
            mutations: [{remove_on_match.key_matcher.safe_regex.regex: "x[-_]envoy[-_].*|x[-_]forwarded[-_].*|forwarded|x[-_]real[-_]ip"}]
            "@type": HeaderMutation
        "@type": HttpConnectionManager
    name: (other)
  socket_options:
  - {level: "1", name: "9", int_value: "1"}
  - {level: "6", name: "4", int_value: "60"}
  - {level: "6", name: "5", int_value: "15"}
  - {level: "6", name: "6", int_value: "4"}
  traffic_direction: OUTBOUND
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
RouteConfiguration 8080:
  xds: {version: 2ffa27592737, bytes: c8fde4117a18}
  virtual_hosts:
  - name: shop_api
    domains: [shop.test, shop.test:8080]
    routes:
    - match: {prefix: /, headers: [{name: :method, string_match.safe_regex.regex: GET|HEAD|OPTIONS|TRACE}]}
      route:
        cluster: shop_api.default.dc1.internal.ID.consul
        timeout: 0s
        retry_policy:
          retry_on: connect-failure,reset,refused-stream,retriable-headers
          num_retries: 11
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retry_back_off.base_interval: 0.010s
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
        idle_timeout: 0s
    - match.prefix: /
      route:
        cluster: shop_api.default.dc1.internal.ID.consul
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
  request_headers_to_remove:
  - x-forwarded-client_cert
  - x-forwarded_client-cert
  - x-forwarded_client_cert
  - x_forwarded-client-cert
  - x_forwarded-client_cert
  - x_forwarded_client-cert
  - x_forwarded_client_cert
  - x-envoy-external_address
  - x-envoy_external-address
  - x-envoy_external_address
  - x_envoy-external-address
  - x_envoy-external_address
  - x_envoy_external-address
  - x_envoy_external_address
  - x-hanse-refused
  ignore_port_in_host_matching: true
Secret leaf:ingress-gateway:
  xds: {version: 0bf3cbe995a7, bytes: 3ac5cbcd37dc}
  tls_certificate: {certificate_chain.inline_string: of ingress-gateway, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
