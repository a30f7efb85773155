# Audit mode admits plaintext and all callers, and turns the SYN filter off.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster lane:1:dc1/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc1","*","open",[["dc1",[["*",["audit",[[true,"",[],[]]]]],["shop_*",null]]]]]'
    bytes: f295f61b7a4e
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:2:*/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["*",["audit",[[true,"",[],[]]]]],["shop_jobs",["rule",[[true,"",[],[]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 7444fb847d63
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:5:dc1/shop_db:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc1","shop_db","open",[["dc1",[["shop_db",["audit",[[true,"",[],[]]]]]]]]]'
    bytes: 5fbe6ad924e6
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /5}
    no_traffic_interval: 0.500s
Cluster lane:6:dc1/shop_*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc1","shop_*","open",[["dc1",[["shop_*",["audit",[[true,"",[],[]]]]],["shop_db",null],["shop_jobs",null],["shop_web",null]]]]]'
    bytes: 4f3dfd1201cd
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /6}
    no_traffic_interval: 0.500s
Cluster plaintext:
  xds: {version: cada103c3aac, bytes: 9cfb034f34dd}
  type: ORIGINAL_DST
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config:
    source_address: {address: 127.94.0.1, port_value: 0}
    socket_options: [{level: "1", name: "12", int_value: "4"}, {name: "24", int_value: "1"}, {level: "1", name: "25", buf_value: bG8=}]
    extra_source_addresses:
    - address: {address: ::1, port_value: 0}
      socket_options.socket_options: [{level: "1", name: "12", int_value: "4"}, {name: "24", int_value: "1"}]
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 6, keepalive_time: 30, keepalive_interval: 10}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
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
  xds: {version: 2b0aacb5d69e, bytes: a51f2b440cb6}
  same: type connect_timeout health_checks circuit_breakers
  load_assignment:
    cluster_name: syn_filter
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.96.78.32, port_value: 20600}}]}]
ClusterLoadAssignment pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 3a6926f85ed7, bytes: 3a6926f85ed7}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.3, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment shop_db.default.dc1.internal.ID.consul:
  xds: {version: bf214caf16f0, bytes: bf214caf16f0}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.3, port_value: 20000}
        hostname: i--a4e32a86986d.shop_db.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
Listener lanes:tcp:local_app_shop_db_5432_tcp:
  xds: {version: 9b3b505f1d11~plain.50a292f983f420347786149a.4d7aaa8882f9, bytes: 3751476bad35}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:shop_db:5432}
  - {same: lane:2:*/*:shop_db:5432}
  - {same: lane:3:dc1/shop_jobs:shop_db:5432}
  - {same: lane:4:dc1/shop_web:shop_db:5432}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:dc1/shop_db:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:dc1/shop_db:shop_db:5432
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:6:dc1/shop_*:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:6:dc1/shop_*:shop_db:5432
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:4:dc1/shop_web:shop_db:5432, typed_config: {value: lane:4:dc1/shop_web:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: lane:3:dc1/shop_jobs:shop_db:5432, typed_config: {value: lane:3:dc1/shop_jobs:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_db))"}
      on_match.action: {name: lane:5:dc1/shop_db:shop_db:5432, typed_config: {value: lane:5:dc1/shop_db:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_[^/]*))"}
      on_match.action: {name: lane:6:dc1/shop_*:shop_db:5432, typed_config: {value: lane:6:dc1/shop_*:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: lane:1:dc1/*:shop_db:5432, typed_config: {value: lane:1:dc1/*:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: lane:2:*/*:shop_db:5432, typed_config: {value: lane:2:*/*:shop_db:5432, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: d949ae9ce1c5~plain.ed6c2777f2136b1bbad0ae45.b96c32d5e9bb, bytes: 6971f5299b04}
  same: address listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log
  filter_chains:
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
  - {same: denied}
  - {same: addresses~0}
  - {same: addresses~1}
  - {same: addresses~2}
  - {same: addresses~3}
  - {same: addresses~4}
  - {same: addresses~5}
  - {same: addresses~6}
  - {same: addresses~7}
  - {same: addresses~8}
  - {same: addresses~9}
  - {same: named_destinations}
  - {same: named_destinations_tls}
  - {same: named_destinations_any}
  - {same: (default)}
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
          10.96.0.3.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.1.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.3.matcher:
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
Listener public_listener:10.1.0.3:20000:
  xds: {version: 427d776f1657~plain.39052b4bd9c27a6c86addea1.57ea2d6abc69, bytes: 94be1ccc9749}
  same: address listener_filters socket_options traffic_direction access_log
  filter_chains:
  - {same: local_app_shop_db_5432_tcp}
  - {same: closed}
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%:%DOWNSTREAM_LOCAL_PORT%"
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "[%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%]:%DOWNSTREAM_LOCAL_PORT%"
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: plaintext_public_listener
        cluster: plaintext
        access_log:
        - name: hanse_denials
          filter.log_type_filter.types: [TcpUpstreamConnected, TcpPeriodic]
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        access_log_options: {access_log_flush_interval: 30s, flush_access_log_on_connected: true}
        "@type": TcpProxy
    name: plaintext:5432
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%:%DOWNSTREAM_LOCAL_PORT%"
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "[%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%]:%DOWNSTREAM_LOCAL_PORT%"
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: plaintext_public_listener
        cluster: plaintext
        access_log:
        - name: hanse_denials
          filter.log_type_filter.types: [TcpUpstreamConnected, TcpPeriodic]
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        access_log_options: {access_log_flush_interval: 30s, flush_access_log_on_connected: true}
        "@type": TcpProxy
    name: plaintext:other
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%:%DOWNSTREAM_LOCAL_PORT%"
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "[%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%]:%DOWNSTREAM_LOCAL_PORT%"
        "@type": Config
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: plaintext_public_listener
        route_config:
          name: plaintext
          virtual_hosts:
          - name: plaintext
            domains: ["*"]
            routes:
            - match.prefix: /
              route:
                cluster: plaintext
                timeout: 0s
                retry_policy:
                  retry_on: reset
                  num_retries: 1
                  retriable_request_headers: [{name: :method, string_match.safe_regex.regex: GET|HEAD|OPTIONS|TRACE}]
                idle_timeout: 0s
              name: plaintext
          request_headers_to_remove:
          - x-envoy-external-address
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
        http_filters: [{name: envoy.filters.http.router, typed_config: {suppress_envoy_headers: true, "@type": Router}}]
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
          initial_stream_window_size: 4194304
          initial_connection_window_size: 2147483647
          max_outbound_frames: 250000
          max_consecutive_inbound_frames_with_empty_payload: 1000
          max_inbound_priority_frames_per_stream: 10000
          override_stream_error_on_invalid_http_message: true
          connection_keepalive: {interval: 30s, timeout: 300s}
          max_header_field_size_kb: 256
          stream_reset_burst: "2147483647"
          stream_reset_rate: "2147483647"
        access_log:
        - name: hanse_denials
          filter.log_type_filter.types: [DownstreamStart, DownstreamPeriodic]
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": HttpGrpcAccessLogConfig
        generate_request_id: false
        proxy_100_continue: true
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        server_header_transformation: PASS_THROUGH
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000, max_requests_per_connection: 1}
        local_reply_config.mappers:
        - filter.response_flag_filter.flags: [UF]
          headers_to_add:
          - {header: {key: x-hanse-refused, value: "%UPSTREAM_WIRE_BYTES_SENT%"}}
          - {header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}
        - filter.response_flag_filter.flags: [UR]
          headers_to_add:
          - header: {key: x-hanse-refused, value: "%CEL(response.code_details.contains('remote_refused_stream_reset') ? 'stream' : '')%"}
          - {header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}
        - filter.status_code_filter.comparison: {op: GE, value.runtime_key: "-"}
          headers_to_add: [{header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}]
        request_headers_timeout: 0s
        access_log_options: {access_log_flush_interval: 30s, flush_access_log_on_new_request: true}
        "@type": HttpConnectionManager
    name: plaintext:mesh
  - {same: plaintext:refused}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.and_matcher.predicate:
      - single_predicate:
          input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
          value_match.safe_regex: {google_re2: {}, regex: 10\.1\.0\.3}
      - {not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}}
      on_match.matcher:
        matcher_tree:
          input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
          exact_match_map.map.5432.action: {name: plaintext:5432, typed_config: {value: plaintext:5432, "@type": StringValue}}
        on_no_match.action: {name: plaintext:other, typed_config: {value: plaintext:other, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+|db-0\\.pod)\\.)?shop_db\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    - predicate.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "5432"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
Secret handshake:shop_db:5432:
  xds: {version: 9a73d062fdd4, bytes: 557eeaf6e282}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names: [{san_type: URI, matcher.prefix: spiffe://ID.consul/ns/default/dc/}]
TypedExtensionConfig addresses~3:
  xds: {version: 03c245542128, bytes: b41f990afb5b}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.3:5432"] ? ["pods_20000~shop_db.default.dc1.internal.ID.consul"][{"10.1.0.3:5432":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig connect_authz:shop_db:5432:
  xds: {version: 95ff8cd3f60d, bytes: d138126e0296}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals:
      - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}
      - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}
      - and_ids.ids:
        - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/[^/]+$"}
        - {not_id.authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}
        - {not_id.authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}
    stat_prefix: connect_authz
    "@type": RBAC
