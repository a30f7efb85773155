# The oldest Envoy that 0.6.0 started has no lanes.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

Cluster held_checks: absent
Cluster lane:1:dc1/*:shop_db:5432: absent
Cluster lane:2:*/*:shop_db:5432: absent
Cluster lane:3:dc1/shop_jobs:shop_db:5432: absent
Cluster lane:4:dc1/shop_web:shop_db:5432: absent
Cluster lanes:tcp:local_app_shop_db_5432_tcp: absent
Cluster lanes:tcp:local_app_shop_db_5432_tcp:caller_ip: absent
Cluster local_app_shop_db_5432_tcp:
  xds: {version: fcb3d2cf49e4, bytes: 2ff07563ab68}
  same: type connect_timeout circuit_breakers
  health_checks:
  - timeout: 5s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: open_connections, path: /shop_db%3A5432}
    no_traffic_interval: 0.500s
  close_connections_on_host_health_failure: true
  ignore_health_on_host_removal: true
  load_assignment:
    cluster_name: local_app_shop_db_5432_tcp
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 10.1.0.3, port_value: 5432}
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
Listener caller_ip: absent
Listener lanes:tcp:local_app_shop_db_5432_tcp: absent
Listener open_connections:
  xds: {version: 9e278f354cc3~plain.3aec1ddd672a2a4ab1d64af6.b1452a332079, bytes: a4c786e73f13}
  same: address
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: open_connections
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: open_connections}
        http_filters: [{name: envoy.filters.http.router, typed_config.@type: Router}]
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
Listener public_listener:10.1.0.3:20000:
  xds: {version: a3f36e701e53~plain.bf5d214c33273a3bef5f6357.c6d68b848220, bytes: 1ad373e56a4e}
  same: address listener_filters socket_options traffic_direction access_log filter_chain_matcher
  filter_chains:
  - filters:
    - name: envoy.filters.network.rbac
      typed_config:
        rules.policies.consul-intentions-layer4:
          permissions: [{any: true}]
          principals:
          - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}
          - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}
        stat_prefix: connect_authz
        "@type": RBAC
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: public_listener, cluster: local_app_shop_db_5432_tcp, idle_timeout: 0s, "@type": TcpProxy}
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:shop_db, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context.match_typed_subject_alt_names:
            - san_type: URI
              matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_jobs|shop_web)$
            validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_shop_db_5432_tcp
    transport_socket_connect_timeout: 60s
  - {same: closed}
  - {same: plaintext:refused}
RouteConfiguration open_connections:
  xds: {version: 2e83e1f42dfc, bytes: 53f0976c376d}
  virtual_hosts:
  - name: e533d6e0a9f3ac886e20b68bf0a45a6c72f0c1918c150be55b86aa2686c5e8a4
    domains: ["*"]
    routes: [{match.prefix: /, direct_response.status: 200}]
Secret handshake:shop_db:5432: absent
TypedExtensionConfig connect_authz:shop_db:5432: absent
