# One caller is denied.
# Shows what differs from flat-pod.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects:
- closes Cluster lane:2:*/*:db
- closes Cluster lane:6:dc1/web:db
- drains chain lane:2:*/*:db of Listener lanes:tcp:local_app_db_5432_tcp
- drains chain lane:6:dc1/web:db of Listener lanes:tcp:local_app_db_5432_tcp
- removes Cluster lane:2:*/*:db
- removes Cluster lane:6:dc1/web:db
Cluster lane:2:*/*:db: absent
Cluster lane:6:dc1/web:db: absent
Cluster lane:7:*/*:db:
  xds:
    version: '["lanes:tcp:local_app_db_5432_tcp","db",false,"RgeeUK-05E7vmQey","*","*","open",[["*",[["*",["default",[[true,"",[],[]]]]],["web",null]]],["dc1",[]]]]'
    bytes: 747919a86c89
  type: STATIC
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /7}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.1.0.3, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          address.socket_address: {address: 127.0.0.1, port_value: 5432}
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.3, port_value: 5432}}]
Listener lanes:tcp:local_app_db_5432_tcp:
  xds: {version: 10da50cfbff7~plain.a0a3874c10f9f7f5a85f3224.13be8fd0fcd4, bytes: be21aec84cc8}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:db}
  - {same: lane:3:dc1/default_*:db}
  - {same: lane:4:dc1/api:db}
  - {same: lane:5:dc1/db:db}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:7:*/*:db, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:7:*/*:db
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:web))"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:db))"}
      on_match.action: {name: lane:5:dc1/db:db, typed_config: {value: lane:5:dc1/db:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:api))"}
      on_match.action: {name: lane:4:dc1/api:db, typed_config: {value: lane:4:dc1/api:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex:
          google_re2: {}
          regex: spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:[^/_]+|default_[^/]*|(?:-[^/_]*|[^/_]*-|[^/_]*[^a-zA-Z0-9/_-][^/_]*|[a-zA-Z0-9-]{64,})?_[^/]*))
      on_match.action: {name: lane:3:dc1/default_*:db, typed_config: {value: lane:3:dc1/default_*:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: lane:1:dc1/*:db, typed_config: {value: lane:1:dc1/*:db, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:web))"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: lane:7:*/*:db, typed_config: {value: lane:7:*/*:db, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Secret handshake:db:
  xds: {version: d1b6e5e684fa, bytes: f3960ef49a46}
  validation_context:
    trusted_ca.inline_string: root certificate
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:(?:|[^wW/][^/]*|[wW](?:|[^eE/][^/]*|[eE](?:|[^bB/][^/]*|[bB](?:[^/][^/]*)))))$
TypedExtensionConfig connect_authz:db:
  xds: {version: e6424aa7a03f, bytes: 1c681ccf7f57}
  typed_config:
    rules:
      action: DENY
      policies.consul-intentions-layer4:
        permissions: [{any: true}]
        principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:web)$"}]
    stat_prefix: connect_authz
    "@type": RBAC
