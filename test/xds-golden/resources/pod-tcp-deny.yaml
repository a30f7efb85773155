# A deny closes the lanes of one caller.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects:
- closes Cluster lane:2:*/*:shop_db:5432
- closes Cluster lane:3:dc1/shop_jobs:shop_db:5432
- drains chain lane:2:*/*:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- drains chain lane:3:dc1/shop_jobs:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- removes Cluster lane:2:*/*:shop_db:5432
- removes Cluster lane:3:dc1/shop_jobs:shop_db:5432
Cluster lane:2:*/*:shop_db:5432: absent
Cluster lane:3:dc1/shop_jobs:shop_db:5432: absent
Cluster lane:5:*/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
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
Listener lanes:tcp:local_app_shop_db_5432_tcp:
  xds: {version: b0161a904741~plain.06a812c776cde620e7889844.116325a6fe62, bytes: 34d4be78a138}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:shop_db:5432}
  - {same: lane:4:dc1/shop_web:shop_db:5432}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:*/*:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:*/*:shop_db:5432
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:4:dc1/shop_web:shop_db:5432, typed_config: {value: lane:4:dc1/shop_web:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:5:*/*:shop_db:5432, typed_config: {value: lane:5:*/*:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Secret handshake:shop_db:5432:
  xds: {version: 70e64dd23e1e, bytes: f4d79987fbfe}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_web)$
TypedExtensionConfig connect_authz:shop_db:5432:
  xds: {version: "522256156892", bytes: af45a681e207}
  typed_config:
    rules.policies.consul-intentions-layer4:
      permissions: [{any: true}]
      principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}]
    stat_prefix: connect_authz
    "@type": RBAC
