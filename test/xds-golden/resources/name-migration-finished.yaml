# The flat names are gone, and their connections stay open.
# Shows what differs from name-migration.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster lane:10:*/*:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 328c00628765
  type: STATIC
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /10}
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
Cluster lane:11:dc1/shop_web:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: 65ec6183c722
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /11}
    no_traffic_interval: 0.500s
Cluster lane:1:dc1/*:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","dc1","*","open",[["dc1",[]]],[[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],"",false,false]]'
    bytes: d25fb92b45a6
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:2:*/*:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["shop_web",["rule",[[true,"",[],[]]]]],["web",["renamed",[[true,"",[],[]]]]]]],["dc1",[]]],[[["*",[["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],"",false,false]]'
    bytes: a3ce2f2f5fa7
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:3:dc1/*:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"Zl6Iq1o242yuV7w8","dc1","*","open",[["dc1",[]]],[[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],"shop_db",false,false]]'
    bytes: e572db4bfc63
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:4:*/*:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"Zl6Iq1o242yuV7w8","*","*","open",[["*",[["shop_web",["rule",[[true,"",[],[]]]]],["web",["renamed",[[true,"",[],[]]]]]]],["dc1",[]]],[[["*",[["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],"shop_db",false,false]]'
    bytes: 26d84bc58bcc
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:5:dc1/shop_web:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],[[["dc1",[]]],"",false,false]]'
    bytes: 83bf1551845e
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:6:dc1/web:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","dc1","web","open",[["dc1",[["web",["renamed",[[true,"",[],[]]]]]]]],[[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],"",false,false]]'
    bytes: 3ad8d4b58294
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:7:dc1/shop_web:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"Zl6Iq1o242yuV7w8","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],[[["dc1",[]]],"shop_db",false,false]]'
    bytes: b11a4de136af
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:8:dc1/web:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"Zl6Iq1o242yuV7w8","dc1","web","open",[["dc1",[["web",["renamed",[[true,"",[],[]]]]]]]],[[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]],"shop_db",false,false]]'
    bytes: 37bfefefeee1
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:9:dc1/*:shop_db:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db",false,"t8j1lTX4item0SOo","dc1","*","open",[["dc1",[]]]]'
    bytes: 4deb9b61ffb1
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /9}
    no_traffic_interval: 0.500s
  metadata:
    filter_metadata.caller_ip: {port: "5432", cluster: lanes:tcp:local_app_shop_db_5432_tcp:caller_ip}
    typed_filter_metadata.envoy.stats_matcher:
      inclusion_list.patterns:
      - {suffix: .upstream_cx_total}
      - {suffix: .upstream_cx_active}
      - {suffix: .upstream_cx_connect_fail}
      - {suffix: .upstream_cx_connect_timeout}
      "@type": StatsMatcher
Cluster lanes:tcp:local_app_db_5432_tcp: absent
Cluster lanes:tcp:local_app_db_5432_tcp:caller_ip: absent
Cluster local_app_db_5432_tcp: absent
Listener lanes:tcp:local_app_db_5432_tcp:
  xds: {version: 280e1dce130f~plain.f578947c7073edd458b8feb9.70f2b0e879a9, bytes: 397a13042b47}
  same: filter_chains per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener lanes:tcp:local_app_shop_db_5432_tcp:
  xds: {version: b61fa291b8d1~plain.bde08173fbf61544d02658fe.6d25450af374, bytes: f145584f7842}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:shop_db}
  - {same: lane:2:*/*:shop_db}
  - {same: lane:5:dc1/shop_web:shop_db}
  - {same: lane:6:dc1/web:shop_db}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:9:dc1/*:shop_db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:9:dc1/*:shop_db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:10:*/*:shop_db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:10:*/*:shop_db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:11:dc1/shop_web:shop_db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:11:dc1/shop_web:shop_db
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:11:dc1/shop_web:shop_db, typed_config: {value: lane:11:dc1/shop_web:shop_db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:10:*/*:shop_db, typed_config: {value: lane:10:*/*:shop_db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: d8854f5c8e48~switching.7f29d5bc7f6d03c414a93f15.1d7b5062b8b7, bytes: 513bd6528dc4}
  same: address filter_chains listener_filters socket_options traffic_direction access_log
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+|db-0\\.pod)\\.)?shop_db\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp, "@type": StringValue}}
Secret handshake:db: absent
Secret handshake:shop_db:
  xds: {version: e1ed8e40f34e, bytes: d3e2e5f0cf87}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_web)$
Secret leaf:db: absent
TypedExtensionConfig connect_authz:db: absent
TypedExtensionConfig connect_authz:shop_db:
  xds: {version: 1ee440785d5c, bytes: fb00b9521de0}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}]
    stat_prefix: connect_authz
    "@type": RBAC
