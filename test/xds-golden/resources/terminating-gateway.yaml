# A terminating gateway that originates TLS to an external service.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster billing.default.dc1.internal.ID.consul:
  xds: {version: e07bc2d1ecef, bytes: 8e8b956f9a70}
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
        tls_params:
          tls_maximum_protocol_version: TLSv1_3
          cipher_suites:
          - ECDHE-ECDSA-AES128-GCM-SHA256
          - ECDHE-ECDSA-AES256-GCM-SHA384
          - ECDHE-ECDSA-CHACHA20-POLY1305
          - ECDHE-RSA-AES128-GCM-SHA256
          - ECDHE-RSA-AES256-GCM-SHA384
          - ECDHE-RSA-CHACHA20-POLY1305
          - ECDHE-ECDSA-AES128-SHA
          - ECDHE-ECDSA-AES256-SHA
          - ECDHE-RSA-AES128-SHA
          - ECDHE-RSA-AES256-SHA
          - ECDHE-RSA-AES128-SHA256
          - AES128-GCM-SHA256
          - AES256-GCM-SHA384
          - AES128-SHA
          - AES256-SHA
          ecdh_curves: [X25519, P-256, P-384, P-521]
          signature_algorithms:
          - ecdsa_secp256r1_sha256
          - ecdsa_secp384r1_sha384
          - ecdsa_secp521r1_sha512
          - ed25519
          - rsa_pss_rsae_sha256
          - rsa_pss_rsae_sha384
          - rsa_pss_rsae_sha512
          - rsa_pkcs1_sha256
          - rsa_pkcs1_sha384
          - rsa_pkcs1_sha512
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: DNS, matcher.exact: billing.test}]
          validation_context_sds_secret_config: {name: authority:billing, sds_config: {ads: {}, resource_api_version: V3}}
      sni: billing.test
      allow_renegotiation: true
      "@type": UpstreamTlsContext
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster held_checks:
  xds: {version: 725c7883465e, bytes: 06b289f7783d}
  type: STATIC
  circuit_breakers.thresholds: [{max_connections: 1, max_pending_requests: 1024, max_requests: 2147483647, max_retries: 2147483647}]
  metadata.typed_filter_metadata.envoy.stats_matcher: {reject_all: true, "@type": StatsMatcher}
  load_assignment:
    cluster_name: held_checks
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.164.102.187, port_value: 20700}}]}]
Cluster lane:1:dc1/*:billing:
  xds:
    version: '["lanes:tcp:billing.default.dc1.internal.ID.consul","billing",false,"T3Dg_Yy2YI9Zhq2N","dc1","*","open",[["dc1",[]]]]'
    bytes: 5c5d047cb506
  type: STATIC
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /1}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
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
          address.envoy_internal_address.server_listener_name: lanes:tcp:billing.default.dc1.internal.ID.consul:exit
          health_check_config.address.socket_address: {address: 127.164.102.187, port_value: 20700}
Cluster lane:2:*/*:billing:
  xds:
    version: '["lanes:tcp:billing.default.dc1.internal.ID.consul","billing",false,"T3Dg_Yy2YI9Zhq2N","*","*","open",[["*",[["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 4fcaef19ccad
  same: type per_connection_buffer_limit_bytes circuit_breakers metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /2}
    no_traffic_interval: 0.500s
Cluster lane:3:dc1/shop_web:billing:
  xds:
    version: '["lanes:tcp:billing.default.dc1.internal.ID.consul","billing",false,"T3Dg_Yy2YI9Zhq2N","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: 13cbc9b344fe
  same: type per_connection_buffer_limit_bytes circuit_breakers metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /3}
    no_traffic_interval: 0.500s
Cluster lanes:tcp:billing.default.dc1.internal.ID.consul:
  xds: {version: 2e224634dc12, bytes: dfcc588411d3}
  type: STATIC
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  alt_stat_name: lanes_entry
  load_assignment:
    cluster_name: lanes:tcp:billing.default.dc1.internal.ID.consul
    endpoints:
    - lb_endpoints: [{endpoint.address.envoy_internal_address.server_listener_name: lanes:tcp:billing.default.dc1.internal.ID.consul}]
ClusterLoadAssignment billing.default.dc1.internal.ID.consul:
  xds: {version: 2433bfd88a45, bytes: 2433bfd88a45}
  endpoints:
  - lb_endpoints:
    - endpoint.address.socket_address: {address: 198.51.100.1, port_value: 443}
      health_status: HEALTHY
      load_balancing_weight: 1
Listener default:10.1.9.1:8443:
  xds: {version: 9d05cb57be52~plain.c47521be09e57d22f1409a87.f5237db0831a, bytes: 544f730d09eb}
  address.socket_address: {address: 10.1.9.1, port_value: 8443}
  filter_chains:
  - filter_chain_match.server_names: [billing.default.dc1.internal.ID.consul]
    filters:
    - name: hanse_lane_caller
      typed_config:
        on_downstream_tls_handshake:
        - object_key: hanse.lane_caller
          format_string.text_format_source.inline_string: "%DOWNSTREAM_PEER_URI_SAN%"
          shared_with_upstream: ONCE
          factory_key: envoy.hashable_string
        "@type": Config
    - {name: connect_authz:billing, config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [RBAC]}}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.billing.default.default.dc1
        cluster: lanes:tcp:billing.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        upstream_connect_mode: ON_DOWNSTREAM_TLS_HANDSHAKE
        max_early_data_bytes: 16384
        "@type": TcpProxy
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:billing, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context: {}
            validation_context_sds_secret_config: {name: handshake:billing, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: billing.default.dc1.internal.ID.consul
    transport_socket_connect_timeout: 60s
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: (other)}
  listener_filters: [{name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}]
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
Listener lanes:tcp:billing.default.dc1.internal.ID.consul:
  xds: {version: 60f77b719f0a~plain.dd953030892f216127e7eabc.f3e2561fbae3, bytes: 15a0ed2e1617}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:1:dc1/*:billing, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:1:dc1/*:billing
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:2:*/*:billing, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:2:*/*:billing
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:3:dc1/shop_web:billing, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:3:dc1/shop_web:billing
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:3:dc1/shop_web:billing, typed_config: {value: lane:3:dc1/shop_web:billing, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:2:*/*:billing, typed_config: {value: lane:2:*/*:billing, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener lanes:tcp:billing.default.dc1.internal.ID.consul:exit:
  xds: {version: 599d56c628b0~plain.33211de2af2efe125568e1df.4a26e61bb488, bytes: 84d98b0b36bb}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: lanes_exit
        cluster: billing.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        "@type": TcpProxy
    name: (other)
  internal_listener: {}
  stat_prefix: lanes_exit
Listener open_connections:
  xds: {version: 374ac2e68b55~plain.97144bb11d1780f6f4a2d226.58f483ece66b, bytes: ac832bec168e}
  address.socket_address: {address: 127.164.102.187, port_value: 20700}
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
Secret authority:billing:
  xds: {version: 0cdd25eabf79, bytes: b078d05dde55}
  validation_context: {trusted_ca.filename: /tls/ca.crt, watched_directory.path: /tls}
Secret handshake:billing:
  xds: {version: 12bd7e20d518, bytes: d44d1c9329ff}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_web)$
Secret leaf:billing:
  xds: {version: 247c39864a90, bytes: 12aaa2336383}
  tls_certificate: {certificate_chain.inline_string: of billing, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
TypedExtensionConfig connect_authz:billing:
  xds: {version: fbb7682f09a4, bytes: 6f82613e492a}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}]
    stat_prefix: connect_authz
    "@type": RBAC
