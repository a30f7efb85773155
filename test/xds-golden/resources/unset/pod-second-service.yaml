# A second Service selects the pod, and has its own identity.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster lane:5:*/*:shop_primary:
  xds:
    version: '["lanes:tcp:local_app_shop_primary_5432_tcp","shop_primary",false,"u_2PNjFUPhqL660T","*","*","open",[["*",[]]]]'
    bytes: 87a53ff9bd16
  type: STATIC
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /5}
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
          address.socket_address: {address: 10.1.0.3, port_value: 5432}
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
Cluster lanes:tcp:local_app_shop_primary_5432_tcp:
  xds: {version: 1b4362f9825a, bytes: 7dea729270fe}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  alt_stat_name: local_app_shop_primary_5432_tcp
  load_assignment:
    cluster_name: lanes:tcp:local_app_shop_primary_5432_tcp
    endpoints:
    - lb_endpoints:
      - endpoint: {address.envoy_internal_address.server_listener_name: lanes:tcp:local_app_shop_primary_5432_tcp, hostname: 10.1.0.3:5432}
Cluster local_app_shop_primary_5432_tcp:
  xds: {version: 1edaddd318c6, bytes: 78bccefd8a57}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: local_app_shop_primary_5432_tcp
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.0.3, port_value: 5432}}]}]
Listener lanes:tcp:local_app_shop_primary_5432_tcp:
  xds: {version: 698a138af742~plain.4511517910385b213532680e.bc754754cc25, bytes: d3a5c3cb7a3f}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:*/*:shop_primary, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:*/*:shop_primary
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: c233181d26d3~plain.dc09af3e1f26cda5f2bac8dc.ab3d39a2deef, bytes: e4ed2d6dc2e9}
  same: address listener_filters socket_options traffic_direction access_log
  filter_chains:
  - {same: local_app_shop_db_5432_tcp}
  - {same: closed}
  - filters:
    - name: hanse_lane_caller
      typed_config:
        on_downstream_tls_handshake:
        - object_key: hanse.lane_caller
          format_string.text_format_source.inline_string: "%DOWNSTREAM_PEER_URI_SAN%"
          shared_with_upstream: ONCE
          factory_key: envoy.hashable_string
        "@type": Config
    - name: connect_authz:shop_primary
      config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [RBAC]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: public_listener
        cluster: lanes:tcp:local_app_shop_primary_5432_tcp
        idle_timeout: 0s
        upstream_connect_mode: ON_DOWNSTREAM_TLS_HANDSHAKE
        max_early_data_bytes: 16384
        "@type": TcpProxy
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:shop_primary, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context: {}
            validation_context_sds_secret_config: {name: handshake:shop_primary, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_shop_primary_5432_tcp
    transport_socket_connect_timeout: 60s
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+|db-0\\.pod)\\.)?shop_primary\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_shop_primary_5432_tcp, typed_config: {value: local_app_shop_primary_5432_tcp, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+|db-0\\.pod)\\.)?shop_db\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
Secret handshake:shop_primary:
  xds: {version: 90d8a5acc1ac, bytes: 015181ca6da8}
  validation_context: {trusted_ca.inline_string: root certificate, match_typed_subject_alt_names: [{san_type: URI, matcher.exact: nobody}]}
Secret leaf:shop_primary:
  xds: {version: e41f97671162, bytes: 4a23b39011de}
  tls_certificate: {certificate_chain.inline_string: of shop_primary, private_key.inline_string: the key of the service}
TypedExtensionConfig connect_authz:shop_primary: {xds: {version: f7fbd20cc1a5, bytes: c17f900ff00f}, typed_config: {rules: {}, stat_prefix: connect_authz, "@type": RBAC}}
