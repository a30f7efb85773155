# A pod with an HTTP port gets a deny for one path.
# Shows what differs from flat-pod.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects:
- closes Cluster lane:2:*/*:api
- closes Cluster lane:6:dc1/web:api
- drains chain lane:2:*/*:api of Listener lanes:http:local_app_api_8080_http
- drains chain lane:6:dc1/web:api of Listener lanes:http:local_app_api_8080_http
- removes Cluster lane:2:*/*:api
- removes Cluster lane:6:dc1/web:api
Cluster api.default.dc1.internal.ID.consul:
  xds: {version: 4dba25b4eb49, bytes: 415e8c90b429}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection upstream_bind_config common_lb_config alt_stat_name upstream_connection_options typed_extension_protocol_options
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: api.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
Cluster db.default.dc1.internal.ID.consul:
  xds: {version: 8294e7cf84d9, bytes: 34ccac3ab7d7}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection upstream_bind_config common_lb_config alt_stat_name upstream_connection_options
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
Cluster held_checks:
  xds: {version: 11d00521043b, bytes: 7c1584850b98}
  same: type circuit_breakers metadata
  load_assignment:
    cluster_name: held_checks
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.193.18.104, port_value: 20700}}]}]
Cluster lane:1:dc1/*:api:
  xds:
    version: '["lanes:http:local_app_api_8080_http","api",true,"PejzW8y46cllN8iT","dc1","*","open",[["dc1",[["*",["default",[[true,"",[],[]]]]],["default_*",null]]]]]'
    bytes: 9f85273a2056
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
  upstream_bind_config: {source_address: {address: 10.1.0.2, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.2, port_value: 8080}}]
Cluster lane:1:dc1/*:db: absent
Cluster lane:2:*/*:db: absent
Cluster lane:3:dc1/default_*:api:
  xds:
    version: '["lanes:http:local_app_api_8080_http","api",true,"PejzW8y46cllN8iT","dc1","default_*","open",[["dc1",[["default_*",["default",[[true,"",[],[]]]]],["api",null],["db",null],["web",null]]]]]'
    bytes: 9aa5cfa70025
  type: STATIC
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /3}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.1.0.2, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.2, port_value: 8080}}]
Cluster lane:3:dc1/default_*:db: absent
Cluster lane:4:dc1/api:api:
  xds:
    version: '["lanes:http:local_app_api_8080_http","api",true,"PejzW8y46cllN8iT","dc1","api","open",[["dc1",[["api",["default",[[true,"",[],[]]]]]]]]]'
    bytes: 5979ebb667eb
  type: STATIC
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /4}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.1.0.2, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.2, port_value: 8080}}]
Cluster lane:4:dc1/api:db: absent
Cluster lane:5:dc1/db:api:
  xds:
    version: '["lanes:http:local_app_api_8080_http","api",true,"PejzW8y46cllN8iT","dc1","db","open",[["dc1",[["db",["default",[[true,"",[],[]]]]]]]]]'
    bytes: f2110aa560d9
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
  upstream_bind_config: {source_address: {address: 10.1.0.2, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.2, port_value: 8080}}]
Cluster lane:5:dc1/db:db: absent
Cluster lane:6:dc1/web:db: absent
Cluster lane:7:*/*:api:
  xds:
    version: '["lanes:http:local_app_api_8080_http","api",true,"PejzW8y46cllN8iT","*","*","open",[["*",[["*",["default",[[true,"",[],[]]]]],["web",["rule",[[false,"/admin",[],[]],[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 1a2446924814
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
  upstream_bind_config: {source_address: {address: 10.1.0.2, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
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
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.2, port_value: 8080}}]
Cluster lane:8:dc1/web:api:
  xds:
    version: '["lanes:http:local_app_api_8080_http","api",true,"PejzW8y46cllN8iT","dc1","web","open",[["dc1",[["web",["rule",[[false,"/admin",[],[]],[true,"",[],[]]]]]]]]]'
    bytes: ab934ba1205b
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers upstream_bind_config metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /8}
    no_traffic_interval: 0.500s
Cluster lanes:http:local_app_api_8080_http:
  xds: {version: 62afdc2490c5, bytes: b938e664322d}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  metadata.filter_metadata.hanse.lanes: DSAPmpgzCYB-7bMm
  alt_stat_name: local_app_api_8080_http
  load_assignment:
    cluster_name: lanes:http:local_app_api_8080_http
    endpoints:
    - lb_endpoints:
      - endpoint: {address.envoy_internal_address.server_listener_name: lanes:http:local_app_api_8080_http, hostname: 127.0.0.1:8080}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
Cluster lanes:tcp:local_app_db_5432_tcp: absent
Cluster local_app_api_8080_http:
  xds: {version: a50de34a58e0, bytes: 457a8a58139d}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config: {source_address: {address: 10.1.0.2, port_value: 0}, socket_options: [{name: "24", int_value: "1"}]}
  load_assignment:
    cluster_name: local_app_api_8080_http
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 127.0.0.1, port_value: 8080}
          additional_addresses: [{address.socket_address: {address: 10.1.0.2, port_value: 8080}}]
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options:
      header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
      enable_trailers: true
    "@type": HttpProtocolOptions
Cluster local_app_db_5432_tcp: absent
Cluster pods_20000~api.default.dc1.internal.ID.consul:
  xds: {version: efd167883450, bytes: 5b137c9896fb}
  same: type connect_timeout lb_policy circuit_breakers upstream_bind_config upstream_connection_options original_dst_lb_config
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: api.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
Cluster pods_20000~db.default.dc1.internal.ID.consul:
  xds: {version: 3589c86f689c, bytes: 3431d98779bf}
  same: type connect_timeout lb_policy circuit_breakers upstream_bind_config upstream_connection_options original_dst_lb_config
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
Cluster pods_20000~web.default.dc1.internal.ID.consul:
  xds: {version: a26b6de3d978, bytes: 0c7fc7f71d3a}
  same: type connect_timeout lb_policy circuit_breakers upstream_bind_config upstream_connection_options original_dst_lb_config
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/web}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: web.default.dc1.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
Cluster web.default.dc1.internal.ID.consul:
  xds: {version: 2a68833f252f, bytes: 52080ccf5756}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection upstream_bind_config common_lb_config alt_stat_name upstream_connection_options
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/web}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: web.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
Listener lanes:http:local_app_api_8080_http:
  xds: {version: 0b1788f95f9f~plain.b7d57f220db1520f7f9a4dbd.3199941d7fdd, bytes: b7d45d8e1678}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:1:dc1/*:api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:1:dc1/*:api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:3:dc1/default_*:api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:3:dc1/default_*:api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:4:dc1/api:api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:4:dc1/api:api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:dc1/db:api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:dc1/db:api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:7:*/*:api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:7:*/*:api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:8:dc1/web:api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:8:dc1/web:api
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:web))"}
      on_match.action: {name: lane:8:dc1/web:api, typed_config: {value: lane:8:dc1/web:api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:db))"}
      on_match.action: {name: lane:5:dc1/db:api, typed_config: {value: lane:5:dc1/db:api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:api))"}
      on_match.action: {name: lane:4:dc1/api:api, typed_config: {value: lane:4:dc1/api:api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex:
          google_re2: {}
          regex: spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:[^/_]+|default_[^/]*|(?:-[^/_]*|[^/_]*-|[^/_]*[^a-zA-Z0-9/_-][^/_]*|[a-zA-Z0-9-]{64,})?_[^/]*))
      on_match.action: {name: lane:3:dc1/default_*:api, typed_config: {value: lane:3:dc1/default_*:api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: lane:1:dc1/*:api, typed_config: {value: lane:1:dc1/*:api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: lane:7:*/*:api, typed_config: {value: lane:7:*/*:api, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener lanes:tcp:local_app_db_5432_tcp: absent
Listener named_destinations:
  xds: {version: 9fc7fa0a9e5e~plain.2993e25384c0232843fab242.6f11ecfb7613, bytes: 81bbe3b357f9}
  same: filter_chains listener_filters traffic_direction access_log stat_prefix enable_reuse_port filter_chain_matcher
  address.pipe.path: "@hanse-destinations-5c238f685ed7071e"
Listener named_destinations_any:
  xds: {version: f8a5ac21692e~plain.4ece8631ac03abee5b1390e7.30e5cd9ec029, bytes: c82481227be0}
  same: filter_chains listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log stat_prefix enable_reuse_port filter_chain_matcher
  address.pipe.path: "@hanse-destinations-2e2249025420b56f"
Listener named_destinations_tls:
  xds: {version: 4e4758f07712~plain.598ac4dd993983b9fdc01d74.7096aee0fc75, bytes: 5cf305685a50}
  same: filter_chains listener_filters traffic_direction access_log stat_prefix enable_reuse_port filter_chain_matcher
  address.pipe.path: "@hanse-destinations-ea922e1b2fecf19e"
Listener open_connections:
  xds: {version: 7c9823c2a5e6~plain.64ad03bd30b90b9c3b3d94c8.dd80f04790df, bytes: 5958a9925110}
  same: filter_chains metadata
  address.socket_address: {address: 127.193.18.104, port_value: 20700}
Listener public_listener:10.1.0.2:20000:
  xds: {version: 968d197e56ca~plain.36af33be88b3be4e5c54b6fc.185d3443bdb5, bytes: bb603c753d19}
  address.socket_address: {address: 10.1.0.2, port_value: 20000}
  filter_chains:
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
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: public_listener
        rds:
          config_source: {ads: {}, resource_api_version: V3}
          route_config_name: public_listener:10.1.0.2:20000#local_app_api_8080_http
        http_filters:
        - {name: hanse_reconnect_938b0ac2ff06, typed_config.@type: Lua, disabled: true}
        - {name: hanse.request_readings, typed_config.@type: Lua, is_optional: true, disabled: true}
        - {name: envoy.filters.http.rbac, typed_config: {rules: {}, "@type": RBAC}}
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
          filter.metadata_filter:
            matcher: {filter: envoy.filters.http.rbac, path: [{key: enforced_engine_result}], value.string_match.exact: denied}
            match_if_key_not_found: false
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": HttpGrpcAccessLogConfig
        generate_request_id: false
        forward_client_cert_details: SANITIZE_SET
        set_current_client_cert_details: {subject: true, cert: true, dns: true, uri: true, chain: true}
        proxy_100_continue: true
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        normalize_path: true
        server_header_transformation: PASS_THROUGH
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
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
        "@type": HttpConnectionManager
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          alpn_protocols: [http/1.1]
          tls_certificate_sds_secret_configs: [{name: leaf:api, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.prefix: spiffe://ID.consul/ns/default/dc/}]
            validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_api_8080_http
    transport_socket_connect_timeout: 60s
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  listener_filters:
  - name: permissive_mtls
    config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [OriginalDst, LocalRateLimit]}
  - name: envoy.filters.listener.tls_inspector
    typed_config.@type: TlsInspector
    filter_disabled.not_match.destination_port_range: {start: 20000, end: 20001}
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
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+)\\.)?api\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_api_8080_http, typed_config: {value: local_app_api_8080_http, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: local_app_api_8080_http, typed_config: {value: local_app_api_8080_http, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000: absent
RouteConfiguration public_listener:10.1.0.2:20000#local_app_api_8080_http:
  xds: {version: 864cbdaf3a0a, bytes: 312e5c1c39d4}
  virtual_hosts:
  - name: public_listener
    domains: ["*"]
    routes:
    - match: {prefix: /, runtime_fraction: {default_value: {}, runtime_key: termination.refused.8080}}
      direct_response.status: 503
      response_headers_to_add: [{header: {key: x-hanse-refused, value: terminating}}]
    - match.prefix: /
      route:
        cluster: lanes:http:local_app_api_8080_http
        timeout: 0s
        retry_policy:
          retry_on: reset
          num_retries: 1
          retriable_request_headers: [{name: :method, string_match.safe_regex.regex: GET|HEAD|OPTIONS|TRACE}]
      response_headers_to_add: [{header: {key: x-hanse-refused, value: "%RESP(x-hanse-unsent-128dd91ecaa4e7df90f8f9ad)%"}}]
      response_headers_to_remove: [x-hanse-refused]
    response_headers_to_add: [{header: {key: x-hanse-refused, value: "%UPSTREAM_REQUEST_ATTEMPT_COUNT%"}, append_action: OVERWRITE_IF_EXISTS}]
    response_headers_to_remove: [x-hanse-unsent-128dd91ecaa4e7df90f8f9ad]
    typed_per_filter_config:
      hanse.request_readings:
        source_code.inline_string: |
          local HEADERS = {  }

          local function set(handle, key, value)
            handle:streamInfo():dynamicMetadata():set("hanse.request_readings", key, value)
          end

          local function decoded(path, wanted)
            return (path:gsub("%%%x%x", function(code)
              local character = string.char(tonumber(code:sub(2), 16))
              return character:find(wanted) and character or code:upper()
            end))
          end

          local function without_dots(path)
            local kept, is_dots = {}, false
            for segment in path:gmatch("/([^/]*)") do
              is_dots = segment == "." or segment == ".."
              if segment == ".." then table.remove(kept) end
              if not is_dots then kept[#kept + 1] = segment end
            end
            if is_dots then kept[#kept + 1] = "" end
            return "/" .. table.concat(kept, "/")
          end

          local function read_path(handle, target)
            local path = target:match("^[^?]*")
            if path:find("^/[%w/._~-]*$") and not path:find("/[/.]") then return end
            if not path:find('^/[!"$-~]*$') or path:find("%00", 1, true) or path:gsub("%%%x%x", ""):find("%", 1, true) then
              return set(handle, "invalid", true)
            end
            local escaped = path:gsub('["<>^\096{|}]', function(character) return ("%%%02X"):format(character:byte()) end)
            local exact = without_dots(decoded(escaped, "[A-Za-z0-9._~-]"))
            local generous = escaped
            for _ = 1, 3 do generous = decoded(generous, "[ -~]") end
            generous = without_dots((generous:gsub("\\", "/"):gsub(";[^/]*", ""):gsub("//+", "/")))
            if exact ~= path or generous ~= path then set(handle, "exact", exact) end
            if generous ~= exact then set(handle, "generous", generous) end
          end

          local SEQUENCES = {
            "^[\194-\223][\128-\191]", "^\224[\160-\191][\128-\191]", "^[\225-\236\238\239][\128-\191][\128-\191]",
            "^\237[\128-\159][\128-\191]", "^\240[\144-\191][\128-\191][\128-\191]",
            "^[\241-\243][\128-\191][\128-\191][\128-\191]", "^\244[\128-\143][\128-\191][\128-\191]",
          }

          -- RE2 in UTF-8 mode matches no malformed byte, not even with ".*".
          local function well_formed(value)
            return (value:gsub("[\128-\255][\128-\191]*", function(bytes)
              local valid = ""
              for _, sequence in ipairs(SEQUENCES) do valid = bytes:match(sequence) or valid end
              return valid .. ("\239\191\189"):rep(#bytes - #valid)
            end))
          end

          local function read_header(handle, headers, key, name)
            local count = headers:getNumValues(name)
            if count == 0 or (count == 1 and not headers:get(name):find("[,\128-\255]")) then return end
            local values, some, seen = {}, {}, {}
            local function add(reading)
              if not seen[reading] then seen[reading], some[#some + 1] = true, reading end
            end
            for index = 1, count do
              values[index] = well_formed(headers:getAtIndex(name, index - 1))
              add(values[index])
            end
            local joined = table.concat(values, ",")
            local readings = { some = some }
            if #some <= 3 then
              for index = 0, 3 do readings["every" .. index] = some[index] or joined end
            end
            add(joined)
            for element in joined:gmatch("[^, \t][^,]*") do add(element:match("^.*[^ \t]")) end
            set(handle, key, readings)
          end

          local function read(handle)
            local headers = handle:headers()
            read_path(handle, headers:get(":path") or "")
            for key, name in pairs(HEADERS) do read_header(handle, headers, key, name) end
          end

          function envoy_on_request(handle)
            -- Envoy lets a request continue when its script fails.
            if not pcall(read, handle) then set(handle, "invalid", true) end
          end
        "@type": LuaPerRoute
      envoy.filters.http.rbac:
        rbac.rules:
          action: DENY
          policies.consul-intentions-layer7-0:
            permissions:
            - or_rules.rules:
              - {url_path.path: {prefix: /admin, ignore_case: true}}
              - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: exact}], value.string_match: {prefix: /admin, ignore_case: true}}
              - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: generous}], value.string_match: {prefix: /admin, ignore_case: true}}
            - {sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: invalid}], value.present_match: true}}
            principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:web)$"}]
        "@type": RBACPerRoute
  request_headers_to_remove:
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
Secret handshake:db: absent
Secret leaf:api:
  xds: {version: 8368b6f989d0, bytes: f780c1490908}
  tls_certificate: {certificate_chain.inline_string: of api, private_key.inline_string: the key of the service}
Secret leaf:db: absent
TypedExtensionConfig connect_authz:db: absent
