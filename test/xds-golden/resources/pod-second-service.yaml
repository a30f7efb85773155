# A second Service selects the pod, and inherits the allows of its port.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster lane:5:dc1/*:shop_primary:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_primary_5432_tcp","shop_primary:5432",false,"Fx6P7ywAf7lERKkQ","dc1","*","open",[["dc1",[]]]]'
    bytes: 3382e145eae2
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
    filter_metadata.caller_ip: {port: "5432", cluster: lanes:tcp:local_app_shop_primary_5432_tcp:caller_ip}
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
Cluster lane:6:*/*:shop_primary:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_primary_5432_tcp","shop_primary:5432",false,"Fx6P7ywAf7lERKkQ","*","*","open",[["*",[["shop_jobs",["rule",[[true,"",[],[]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 3d3bb6911d49
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /6}
    no_traffic_interval: 0.500s
Cluster lane:7:dc1/shop_jobs:shop_primary:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_primary_5432_tcp","shop_primary:5432",false,"Fx6P7ywAf7lERKkQ","dc1","shop_jobs","open",[["dc1",[["shop_jobs",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: d456187a7323
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /7}
    no_traffic_interval: 0.500s
Cluster lane:8:dc1/shop_web:shop_primary:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_primary_5432_tcp","shop_primary:5432",false,"Fx6P7ywAf7lERKkQ","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: 0cabde768e7e
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /8}
    no_traffic_interval: 0.500s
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
Cluster lanes:tcp:local_app_shop_primary_5432_tcp:caller_ip:
  xds: {version: eadf51517c59, bytes: bf5e97f67a06}
  type: ORIGINAL_DST
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config:
    source_address: {address: 127.94.0.1, port_value: 0}
    socket_options: [{level: "1", name: "12", int_value: "4"}, {name: "24", int_value: "1"}, {level: "1", name: "25", buf_value: bG8=}]
    extra_source_addresses:
    - address: {address: ::1, port_value: 0}
      socket_options.socket_options: [{level: "1", name: "12", int_value: "4"}, {name: "24", int_value: "1"}]
  metadata.typed_filter_metadata.envoy.stats_matcher: {inclusion_list.patterns: [{suffix: .upstream_cx_connect_fail}], "@type": StatsMatcher}
  alt_stat_name: local_app_shop_primary_5432_tcp
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 6, keepalive_time: 30, keepalive_interval: 10}
Cluster local_app_shop_primary_5432_tcp:
  xds: {version: 1edaddd318c6, bytes: 78bccefd8a57}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: local_app_shop_primary_5432_tcp
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.0.3, port_value: 5432}}]}]
Listener lanes:tcp:local_app_shop_primary_5432_tcp:
  xds: {version: 4be04d35ee08~plain.148a250b12e0c65850ae8824.d461c2e4d6f9, bytes: d4aa3bc14300}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:dc1/*:shop_primary:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:dc1/*:shop_primary:5432
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:6:*/*:shop_primary:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:6:*/*:shop_primary:5432
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:7:dc1/shop_jobs:shop_primary:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:7:dc1/shop_jobs:shop_primary:5432
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:8:dc1/shop_web:shop_primary:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:8:dc1/shop_web:shop_primary:5432
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action:
        name: lane:8:dc1/shop_web:shop_primary:5432
        typed_config: {value: lane:8:dc1/shop_web:shop_primary:5432, "@type": StringValue}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_jobs))"}
      on_match.action:
        name: lane:7:dc1/shop_jobs:shop_primary:5432
        typed_config: {value: lane:7:dc1/shop_jobs:shop_primary:5432, "@type": StringValue}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web)|(?i:shop_jobs))"}
      on_match.action: {name: lane:6:*/*:shop_primary:5432, typed_config: {value: lane:6:*/*:shop_primary:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 670302030144~plain.86ab0f7e1dfee829244ea70e.f2acbe7c81da, bytes: 537bee4367f5}
  same: address filter_chains listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log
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
          10.96.0.3.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
          10.96.1.3.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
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
  xds: {version: af86fc357f48~plain.e0eaece6c98acf6ed5c581b2.be524d85a8f7, bytes: 080f45b0621e}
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
        - object_key: hanse.caller_ip
          format_string.text_format_source.inline_string: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"
          shared_with_upstream: TRANSITIVE
          factory_key: envoy.hashable_string
        "@type": Config
    - name: hanse_certificate_expiry
      typed_config:
        type_url: Config
        value.on_downstream_tls_handshake:
        - object_key: caller_expires
          factory_key: envoy.string
          format_string.text_format_source.inline_string: "%DOWNSTREAM_PEER_CERT_V_END%"
        - {object_key: caller_connected, factory_key: envoy.string, format_string.text_format_source.inline_string: "%START_TIME%"}
        "@type": TypedStruct
    - name: envoy.filters.network.rbac
      typed_config:
        type_url: RBAC
        value:
          stat_prefix: expired_certificate
          rules:
            action: DENY
            policies.expired_certificate:
              permissions: [{any: true}]
              principals: [{any: true}]
              condition:
                id: 1
                call_expr:
                  function: _<=_
                  args:
                  - id: 10
                    call_expr: {function: "_[_]", args: [{id: 11, ident_expr.name: filter_state}, {id: 12, const_expr.string_value: caller_expires}]}
                  - id: 20
                    call_expr: {function: "_[_]", args: [{id: 21, ident_expr.name: filter_state}, {id: 22, const_expr.string_value: caller_connected}]}
        "@type": TypedStruct
    - name: connect_authz:shop_primary:5432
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
            validation_context_sds_secret_config: {name: handshake:shop_primary:5432, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_shop_primary_5432_tcp
    transport_socket_connect_timeout: 60s
  - {same: plaintext:refused}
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
    - predicate.not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    - predicate.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "5432"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
    - predicate.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "5432"}
      on_match.action: {name: local_app_shop_primary_5432_tcp, typed_config: {value: local_app_shop_primary_5432_tcp, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
Secret handshake:shop_primary:5432:
  xds: {version: 2341372fdfa2, bytes: 1f23f61effab}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_jobs|shop_web)$
Secret leaf:shop_primary:
  xds: {version: e41f97671162, bytes: 4a23b39011de}
  tls_certificate: {certificate_chain.inline_string: of shop_primary, private_key.inline_string: the key of the service}
TypedExtensionConfig connect_authz:shop_primary:5432:
  xds: {version: 558f70c3b47a, bytes: e6c5e73a3fba}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals:
      - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}
      - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}
    stat_prefix: connect_authz
    "@type": RBAC
