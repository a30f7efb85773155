# The HTTP Service gets a route with retries, and a traffic split.
# Shows what differs from caller.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster canary.shop_api.default.dc1.internal.ID.consul:
  xds: {version: a298d37fffb8, bytes: 96476809cb0c}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:shop_web, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: canary.shop_api.default.dc1.internal.ID.consul
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: canary.shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options.enable_trailers: true
    "@type": HttpProtocolOptions
Cluster shop_api.default.dc1.internal.ID.consul:
  xds: {version: bf6961dc71ff, bytes: f425f363b1b1}
  same: type eds_cluster_config connect_timeout circuit_breakers upstream_bind_config transport_socket common_lb_config alt_stat_name upstream_connection_options
  outlier_detection: {}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options.enable_trailers: true
    "@type": HttpProtocolOptions
ClusterLoadAssignment canary.shop_api.default.dc1.internal.ID.consul: {xds: {version: d9865a7652ca, bytes: d9865a7652ca}}
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 0d524b7bb252~switching.f6943ad75c3debdd3f146009.34373e622477, bytes: 678cd3a7bdf4}
  same: address listener_filters traffic_direction access_log
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: upstream.shop_api.default.default.dc1
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: shop_api}
        http_filters:
        - {name: hanse_reconnect_b8c388fef008, typed_config.@type: Lua, disabled: true}
        - {name: envoy.filters.http.router, typed_config.@type: Router}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          enable_trailers: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options:
          max_concurrent_streams: 2147483647
          max_outbound_frames: 250000
          max_consecutive_inbound_frames_with_empty_payload: 1000
          max_inbound_priority_frames_per_stream: 10000
          override_stream_error_on_invalid_http_message: true
          max_header_field_size_kb: 256
          stream_reset_burst: "2147483647"
          stream_reset_rate: "2147483647"
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        delayed_close_timeout: 0s
        max_request_headers_kb: 1024
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
        request_headers_timeout: 0s
        "@type": HttpConnectionManager
    name: upstream~shop_api#v2
  - {same: upstream~shop_api?host=api-0}
  - {same: upstream~shop_db}
  - {same: upstream~shop_db?host=db-0}
  - {same: refused}
  - {same: named_destinations}
  - {same: named_destinations_tls}
  - {same: (default)}
  - {same: upstream~shop_api}
  filter_chain_matcher:
    matcher_tree:
      input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
      exact_match_map.map:
        240.0.0.2.action: {name: chain, typed_config: {value: upstream~shop_api#v2, "@type": StringValue}}
        240.0.0.4.action: {name: chain, typed_config: {value: upstream~shop_api?host=api-0, "@type": StringValue}}
        240.0.0.3.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
        240.0.0.5.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
        10.96.0.2.matcher:
          matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.8080.action: {name: chain, typed_config: {value: upstream~shop_api#v2, "@type": StringValue}}
          on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
        10.96.0.3.matcher:
          matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
          on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
    on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
RouteConfiguration shop_api:
  xds: {version: 8acb0f2e1d06, bytes: 993fe4fb3896}
  virtual_hosts:
  - name: shop_api
    domains: ["*"]
    routes:
    - match.prefix: /items
      route:
        weighted_clusters:
          clusters:
          - {name: shop_api.default.dc1.internal.ID.consul, weight: 9000}
          - {name: canary.shop_api.default.dc1.internal.ID.consul, weight: 1000}
          total_weight: 10000
        timeout: 3s
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 2
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
    - match.prefix: /
      route:
        weighted_clusters:
          clusters:
          - {name: shop_api.default.dc1.internal.ID.consul, weight: 9000}
          - {name: canary.shop_api.default.dc1.internal.ID.consul, weight: 1000}
          total_weight: 10000
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 3
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
  response_headers_to_remove: [x-hanse-refused]
  validate_clusters: true
