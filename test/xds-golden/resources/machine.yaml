# A TCP service on a machine, with an explicit HTTP upstream. It allows a namespace, except for one service.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster held_checks:
  xds: {version: 3bf839264556, bytes: c15d3a0e2591}
  type: STATIC
  circuit_breakers.thresholds: [{max_connections: 1, max_pending_requests: 1024, max_requests: 2147483647, max_retries: 2147483647}]
  metadata.typed_filter_metadata.envoy.stats_matcher: {reject_all: true, "@type": StatsMatcher}
  load_assignment:
    cluster_name: held_checks
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.120.139.50, port_value: 20700}}]}]
Cluster lane:1:dc1/*:ledger:
  xds:
    version: '["lanes:tcp:local_app","ledger",false,"n9GbdBGU41POo8jG","dc1","*","open",[["dc1",[]]]]'
    bytes: 37db1ef2cf95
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
  upstream_bind_config: {source_address: {address: 10.0.0.1, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          address.socket_address: {address: 127.0.0.1, port_value: 8080}
          health_check_config.address.socket_address: {address: 127.120.139.50, port_value: 20700}
Cluster lane:2:*/*:ledger:
  xds:
    version: '["lanes:tcp:local_app","ledger",false,"n9GbdBGU41POo8jG","*","*","open",[["*",[["shop_*",["rule",[[true,"",[],[]]]]],["shop_jobs",null]]],["dc1",[]]]]'
    bytes: f09f19a1a326
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /2}
    no_traffic_interval: 0.500s
Cluster lane:3:dc1/shop_*:ledger:
  xds:
    version: '["lanes:tcp:local_app","ledger",false,"n9GbdBGU41POo8jG","dc1","shop_*","open",[["dc1",[["shop_*",["rule",[[true,"",[],[]]]]],["shop_jobs",null]]]]]'
    bytes: a85987442b74
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /3}
    no_traffic_interval: 0.500s
Cluster lanes:tcp:local_app:
  xds: {version: 980823bf401d, bytes: a8400a4343fe}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  alt_stat_name: local_app
  load_assignment:
    cluster_name: lanes:tcp:local_app
    endpoints:
    - lb_endpoints: [{endpoint: {address.envoy_internal_address.server_listener_name: lanes:tcp:local_app, hostname: 127.0.0.1:8080}}]
Cluster local_app:
  xds: {version: b14fb3ac5758, bytes: 3132bcd0f791}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.0.0.1, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
  load_assignment:
    cluster_name: local_app
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.0.0.1, port_value: 8080}}]}]
Cluster rates.default.dc1.internal.ID.consul:
  xds: {version: cdbbc399e734, bytes: 351149c753d0}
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
        tls_certificate_sds_secret_configs: [{name: leaf:ledger, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/rates}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: rates.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 33, update_merge_window: 0s}
  alt_stat_name: rates.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
ClusterLoadAssignment rates.default.dc1.internal.ID.consul:
  xds: {version: f32be9e6d7b3, bytes: f32be9e6d7b3}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.0.0.2, port_value: 21000}
        hostname: i--7ebae9f0ece4.rates.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
Listener lanes:tcp:local_app:
  xds: {version: 2229fc46703d~plain.ed276447664c19a7554c8957.004c172ba0d1, bytes: b5a107b87208}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:1:dc1/*:ledger, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:1:dc1/*:ledger
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:2:*/*:ledger, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:2:*/*:ledger
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:3:dc1/shop_*:ledger, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:3:dc1/shop_*:ledger
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_[^/]*))"}
      on_match.action: {name: lane:3:dc1/shop_*:ledger, typed_config: {value: lane:3:dc1/shop_*:ledger, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_[^/]*))"}
      on_match.action: {name: lane:2:*/*:ledger, typed_config: {value: lane:2:*/*:ledger, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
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
Listener open_connections:
  xds: {version: 852fcb4df23b~plain.c930ba58ee2f9ee8391c4b7f.172926272fea, bytes: 5962b0468de2}
  address.socket_address: {address: 127.120.139.50, port_value: 20700}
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
Listener public_listener:10.0.0.1:21000:
  xds: {version: a75946c658eb~plain.6021d709eece463cc2e0e758.942e1389fd64, bytes: 3b26acfa6c95}
  address.socket_address: {address: 10.0.0.1, port_value: 21000}
  filter_chains:
  - filters:
    - name: hanse_lane_caller
      typed_config:
        on_downstream_tls_handshake:
        - object_key: hanse.lane_caller
          format_string.text_format_source.inline_string: "%DOWNSTREAM_PEER_URI_SAN%"
          shared_with_upstream: ONCE
          factory_key: envoy.hashable_string
        "@type": Config
    - {name: connect_authz:ledger, config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [RBAC]}}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: public_listener
        cluster: lanes:tcp:local_app
        idle_timeout: 0s
        upstream_connect_mode: ON_DOWNSTREAM_TLS_HANDSHAKE
        max_early_data_bytes: 16384
        "@type": TcpProxy
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:ledger, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context: {}
            validation_context_sds_secret_config: {name: handshake:ledger, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: "0"
    transport_socket_connect_timeout: 60s
  listener_filters:
  - name: permissive_mtls
    config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [OriginalDst, LocalRateLimit]}
  - name: envoy.filters.listener.tls_inspector
    typed_config.@type: TlsInspector
    filter_disabled.not_match.destination_port_range: {start: 21000, end: 21001}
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
Listener rates:127.0.0.1:9000:
  xds: {version: 9d54491a37ef~plain.4a6245b366aa7b114b76c4b5.1684ed414c64, bytes: c34f31c0f926}
  address.socket_address: {address: 127.0.0.1, port_value: 9000}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: upstream.rates.default.default.dc1
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: rates}
        http_filters:
        - {name: hanse_reconnect_0db902b542fb, typed_config.@type: Lua, disabled: true}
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
    name: (other)
  traffic_direction: OUTBOUND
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
RouteConfiguration rates:
  xds: {version: 84d65791cd2a, bytes: e62dc3df1395}
  virtual_hosts:
  - name: rates.default.default.dc1
    domains: ["*"]
    routes:
    - match.prefix: /
      route:
        cluster: rates.default.dc1.internal.ID.consul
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
Secret handshake:ledger:
  xds: {version: 25b8fe2b1e16, bytes: 789630ba850d}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_(?:|[^jJ/][^/]*|[jJ](?:|[^oO/][^/]*|[oO](?:|[^bB/][^/]*|[bB](?:|[^sS/][^/]*|[sS](?:[^/][^/]*))))))$
Secret leaf:ledger:
  xds: {version: "2484e3020560", bytes: 5893c5b3db0d}
  tls_certificate: {certificate_chain.inline_string: of ledger, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
TypedExtensionConfig connect_authz:ledger:
  xds: {version: bae7eab21a85, bytes: 5901af6a1ee3}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals:
      - and_ids.ids:
        - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_[^/]*)$"}
        - {not_id.authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}
    stat_prefix: connect_authz
    "@type": RBAC
TypedExtensionConfig permissive_mtls:
  xds: {version: e1239b5c40ec, bytes: 8db695d1490c}
  typed_config:
    stat_prefix: unused
    token_bucket: {max_tokens: 1, fill_interval: 3600s}
    runtime_enabled: {default_value: false, runtime_key: hanse.unused}
    "@type": LocalRateLimit
