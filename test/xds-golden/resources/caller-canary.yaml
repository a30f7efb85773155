# The HTTP Service gets a route with retries, and a traffic split.
# Shows what differs from caller.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster AnyHTTP~shop_api.default.dc1.internal.ID.consul: absent
Cluster canary.shop_api.default.dc1.internal.ID.consul:
  xds: {version: 52f00d7df167, bytes: a3e0d29a4207}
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
      sni: canary.shop_api.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 33, update_merge_window: 0s}
  alt_stat_name: canary.shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
Cluster shop_api.default.dc1.internal.ID.consul:
  xds: {version: dbbc17941c89, bytes: 9ca5f2d0b61a}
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
  alt_stat_name: shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
ClusterLoadAssignment AnyHTTP~shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment canary.shop_api.default.dc1.internal.ID.consul: {xds: {version: d9865a7652ca, bytes: d9865a7652ca}}
ClusterLoadAssignment shop_api.default.dc1.internal.ID.consul:
  xds: {version: c884e03a31b1, bytes: c884e03a31b1}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.2, port_value: 20000}
        hostname: i--a8c296ac04fd.shop_api.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
RouteConfiguration shop_api?protocol=http:
  xds: {version: d5b253633f8c, bytes: 87c86d1ed54c}
  same: response_headers_to_remove validate_clusters request_headers_to_remove
  virtual_hosts:
  - name: shop_api
    domains: ["*"]
    routes:
    - match.prefix: /items
      route:
        weighted_clusters.clusters:
        - {name: shop_api.default.dc1.internal.ID.consul, weight: 9000}
        - {name: canary.shop_api.default.dc1.internal.ID.consul, weight: 0}
        - {name: shop_api.default.dc1.internal.ID.consul, weight: 1000}
        timeout: 3s
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 2
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
        idle_timeout: 0s
    - match.prefix: /
      route:
        weighted_clusters.clusters:
        - {name: shop_api.default.dc1.internal.ID.consul, weight: 9000}
        - {name: canary.shop_api.default.dc1.internal.ID.consul, weight: 0}
        - {name: shop_api.default.dc1.internal.ID.consul, weight: 1000}
        timeout: 0s
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 11
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retry_back_off.base_interval: 0.010s
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
        idle_timeout: 0s
