# Issuer checks begin when dc2 joins by invitation.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster lane:2:*/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["shop_jobs",["rule",[[true,"",[],[]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]],["dc2",[["shop_jobs",["rule",[[true,"",[],[]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: 7444fb847d63
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:5:dc2/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc2","*","open",[["dc2",[]]]]'
    bytes: 3f1ddb19a7a1
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /5}
    no_traffic_interval: 0.500s
Cluster lane:6:dc2/shop_jobs:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc2","shop_jobs","open",[["dc2",[["shop_jobs",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: 17ed4ae19725
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /6}
    no_traffic_interval: 0.500s
Cluster lane:7:dc2/shop_web:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc2","shop_web","open",[["dc2",[["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: e070f22f63cf
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /7}
    no_traffic_interval: 0.500s
Listener lanes:tcp:local_app_shop_db_5432_tcp:
  xds: {version: 1d04f3528077~plain.51162b4453e329dbc301e1bc.e315c65dd0a6, bytes: 1f6ab5335f1a}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:shop_db:5432}
  - {same: lane:2:*/*:shop_db:5432}
  - {same: lane:3:dc1/shop_jobs:shop_db:5432}
  - {same: lane:4:dc1/shop_web:shop_db:5432}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:dc2/*:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:dc2/*:shop_db:5432
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:6:dc2/shop_jobs:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:6:dc2/shop_jobs:shop_db:5432
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:7:dc2/shop_web:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:7:dc2/shop_web:shop_db:5432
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
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc2)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:7:dc2/shop_web:shop_db:5432, typed_config: {value: lane:7:dc2/shop_web:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc2)/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: lane:6:dc2/shop_jobs:shop_db:5432, typed_config: {value: lane:6:dc2/shop_jobs:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc2)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web)|(?i:shop_jobs))"}
      on_match.action: {name: lane:2:*/*:shop_db:5432, typed_config: {value: lane:2:*/*:shop_db:5432, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: e24f8c47879f~switching.aca5199c4bb403950df0cf4e.db0ecaae0330, bytes: d8b0203ca585}
  same: address listener_filters socket_options traffic_direction access_log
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
    - name: hanse_access
      typed_config:
        type_url: Config
        value.on_downstream_tls_handshake:
        - object_key: mesh_caller
          factory_key: envoy.string
          format_string.text_format_source.inline_string: issuer=%DOWNSTREAM_PEER_ISSUER% %DOWNSTREAM_PEER_URI_SAN% %DOWNSTREAM_PEER_DNS_SAN%
        "@type": TypedStruct
    - {name: hanse_access_claims, config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [RBAC]}}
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
    - name: connect_authz:shop_db:5432
      config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [RBAC]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: public_listener
        cluster: lanes:tcp:local_app_shop_db_5432_tcp
        idle_timeout: 0s
        upstream_connect_mode: ON_DOWNSTREAM_TLS_HANDSHAKE
        max_early_data_bytes: 16384
        "@type": TcpProxy
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:shop_db, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context: {}
            validation_context_sds_secret_config: {name: handshake:shop_db:5432, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_shop_db_5432_tcp#v2
    transport_socket_connect_timeout: 60s
  - {same: closed}
  - {same: plaintext:refused}
  - {same: local_app_shop_db_5432_tcp}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+|db-0\\.pod)\\.)?shop_db\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp#v2, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    - predicate.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "5432"}
      on_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp#v2, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_db_5432_tcp, typed_config: {value: local_app_shop_db_5432_tcp#v2, "@type": StringValue}}
Secret callers:shop_db:
  xds: {version: 0a9bbf250af6, bytes: 855768373ee5}
  validation_context: {trusted_ca.inline_string: "issuer of dc1\nissuer of dc2\n", max_verify_depth: 1}
Secret callers:shop_db:5432:
  xds: {version: fc844dae8f58, bytes: 32066f203b80}
  validation_context: {trusted_ca.inline_string: "issuer of dc1\nissuer of dc2\n", max_verify_depth: 1}
Secret handshake:shop_db:5432:
  xds: {version: 6250b3f847e4, bytes: 64b48c4325f9}
  validation_context:
    trusted_ca.inline_string: |
      issuer of dc1
      issuer of dc2
    match_typed_subject_alt_names:
    - san_type: URI
      matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_jobs|shop_web)$
    max_verify_depth: 1
Secret issuers:
  xds: {version: c76a32e7c150, bytes: 1cc1d3c6fe67}
  validation_context: {trusted_ca.inline_string: "issuer of dc1\nissuer of dc2\n", max_verify_depth: 1}
Secret issuers:dc1:
  xds: {version: 7bceb95d08d8, bytes: 7c1d95e67c0f}
  validation_context: {trusted_ca.inline_string: "issuer of dc1\n", max_verify_depth: 1}
Secret issuers:dc2:
  xds: {version: fbdf0b3dedc5, bytes: afdb685d4c0e}
  validation_context: {trusted_ca.inline_string: "issuer of dc2\n", max_verify_depth: 1}
TypedExtensionConfig hanse_access_claims:
  xds: {version: 1775d938e2d4, bytes: 21406f956012}
  typed_config:
    rules.policies.own_datacenter:
      permissions: [{any: true}]
      principals:
      - filter_state:
          key: mesh_caller
          string_match.safe_regex.regex: issuer=(?:CN=dc1) spiffe://ID\.consul/ns/default/dc/(?i:dc1)/svc/[^/, ]+ [^/]*
      - filter_state:
          key: mesh_caller
          string_match.safe_regex.regex: issuer=(?:CN=dc2) spiffe://ID\.consul/ns/default/dc/(?i:dc2)/svc/[^/, ]+ [^/]*
    stat_prefix: issuer
    "@type": RBAC
