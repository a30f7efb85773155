# One port passes the SYN filter and accepts plaintext, except from a denied pod.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects:
- closes Cluster lane:2:*/*:shop_db:5432
- closes Cluster lane:4:dc1/shop_web:shop_db:5432
- drains chain lane:2:*/*:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- drains chain lane:4:dc1/shop_web:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- removes Cluster lane:2:*/*:shop_db:5432
- removes Cluster lane:4:dc1/shop_web:shop_db:5432
Cluster lane:2:*/*:shop_db:5432: absent
Cluster lane:4:dc1/shop_web:shop_db:5432: absent
Cluster lane:5:*/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["shop_jobs",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: d063b2230474
  type: STATIC
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /5}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      passthrough_metadata: [{kind.cluster: {}, name: caller_ip}]
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  metadata:
    filter_metadata.caller_ip: {port: "5432", cluster: lanes:tcp:local_app_shop_db_5432_tcp:caller_ip}
    typed_filter_metadata.envoy.stats_matcher:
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
          address.envoy_internal_address.server_listener_name: caller_ip
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
  transport_socket_matches:
  - name: plain
    match.plain: true
    transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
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
Cluster syn_filter:
  xds: {version: c114e1bef36f, bytes: 049f6ef87753}
  same: type connect_timeout health_checks circuit_breakers
  load_assignment:
    cluster_name: syn_filter
    endpoints:
    - lb_endpoints:
      - {endpoint.address.socket_address: {address: 127.95.21.56, port_value: 20600}}
      - {endpoint.address.socket_address: {address: 127.95.78.32, port_value: 20600}}
Listener lanes:tcp:local_app_shop_db_5432_tcp:
  xds: {version: aac6b71e05c6~plain.5f8c37d259c7b31bb1b9209f.8de4e75d9440, bytes: ac141c7eac04}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:shop_db:5432}
  - {same: lane:3:dc1/shop_jobs:shop_db:5432}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:*/*:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:*/*:shop_db:5432
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: lane:3:dc1/shop_jobs:shop_db:5432, typed_config: {value: lane:3:dc1/shop_jobs:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: lane:5:*/*:shop_db:5432, typed_config: {value: lane:5:*/*:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: 39aede8794ef~plain.3d52dd3fa82a6f18538f8a4a.759a315f456a, bytes: 27a7563c1164}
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
  - {same: plaintext:refused}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.and_matcher.predicate:
      - single_predicate:
          input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
          value_match.safe_regex: {google_re2: {}, regex: 10\.1\.0\.3}
      - {not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}}
      - {single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "5432"}}
      - single_predicate:
          input: {name: SourceIP, typed_config.@type: SourceIPInput}
          custom_match:
            name: envoy.matching.matchers.ip
            typed_config: {cidr_ranges: [{address_prefix: 10.1.0.1, prefix_len: 32}], stat_prefix: plaintext_public_listener, "@type": Ip}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    - predicate.and_matcher.predicate:
      - single_predicate:
          input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
          value_match.safe_regex: {google_re2: {}, regex: 10\.1\.0\.3}
      - {not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}}
      - single_predicate:
          input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
          value_match.safe_regex: {google_re2: {}, regex: "5432"}
      on_match.matcher.matcher_tree:
        input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
        exact_match_map.map.5432.action: {name: plaintext:5432, typed_config: {value: plaintext:5432, "@type": StringValue}}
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
  xds: {version: 9abbae091fbc, bytes: af3f30d1fcf4}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_jobs)$
TypedExtensionConfig connect_authz:shop_db:5432:
  xds: {version: fac28d92a1b8, bytes: db65d5044609}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}]
    stat_prefix: connect_authz
    "@type": RBAC
