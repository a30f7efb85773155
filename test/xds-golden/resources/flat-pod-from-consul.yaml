# A deny reaches a pod that 0.2.0 injected.
# Shows what differs from flat-pod.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: [closes all connections with health check /db, drains chain unnamed of Listener public_listener:10.1.0.3:20000]
Cluster api.default.dc1.internal.ID.consul:
  xds: {version: 4adbd5160c46, bytes: 55cdd3fa7eae}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options typed_extension_protocol_options
Cluster db.default.dc1.internal.ID.consul:
  xds: {version: 52d38f69793b, bytes: a59e19b9ed84}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options
Cluster held_checks: absent
Cluster lane:1:dc1/*:db: absent
Cluster lane:2:*/*:db: absent
Cluster lane:3:dc1/default_*:db: absent
Cluster lane:4:dc1/api:db: absent
Cluster lane:5:dc1/db:db: absent
Cluster lane:6:dc1/web:db: absent
Cluster lanes:tcp:local_app: absent
Cluster local_app:
  xds: {version: c3db079bce4e, bytes: 9d2f57c966b5}
  same: type connect_timeout
  health_checks:
  - timeout: 5s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: open_connections, path: /db}
    no_traffic_interval: 0.500s
  close_connections_on_host_health_failure: true
  ignore_health_on_host_removal: true
  load_assignment:
    cluster_name: local_app
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 127.0.0.1, port_value: 5432}
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.3, port_value: 5432}}]
Cluster original-destination:
  xds: {version: 02b4db9e81b4, bytes: 3f09a39dd2ef}
  same: type connect_timeout lb_policy circuit_breakers upstream_connection_options
Cluster web.default.dc1.internal.ID.consul:
  xds: {version: 9e00cb5b559d, bytes: 6aeb90a648a8}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options
Listener lanes:tcp:local_app: absent
Listener mesh_gateways: absent
Listener named_destinations: absent
Listener named_destinations_tls: absent
Listener open_connections:
  xds: {version: "330331159e72", bytes: 42c17c953997}
  same: address
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: open_connections
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: open_connections}
        http_filters: [{name: envoy.filters.http.router, typed_config.@type: Router}]
        tracing.random_sampling: {}
        upgrade_configs: [{upgrade_type: websocket}]
        "@type": HttpConnectionManager
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 54412c9ddc0f, bytes: b31bf9ba5608}
  same: address listener_filters traffic_direction access_log
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: upstream.api.default.default.dc1
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: api}
        http_filters: [{name: envoy.filters.http.router, typed_config.@type: Router}]
        tracing.random_sampling: {}
        upgrade_configs: [{upgrade_type: websocket}]
        "@type": HttpConnectionManager
    name: upstream~api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.db.default.default.dc1
        cluster: db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        "@type": TcpProxy
    name: upstream~db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.web.default.default.dc1
        cluster: web.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        "@type": TcpProxy
    name: upstream~web
  - {same: refused}
  default_filter_chain.filters:
  - name: envoy.filters.network.tcp_proxy
    typed_config:
      stat_prefix: upstream.original-destination
      cluster: original-destination
      access_log:
      - name: hanse_denials
        filter.extension_filter:
          name: envoy.access_loggers.extension_filters.cel
          typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
        typed_config:
          common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
          "@type": TcpGrpcAccessLogConfig
      "@type": TcpProxy
  filter_chain_matcher.matcher_tree:
    input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
    exact_match_map.map:
      10.96.0.2.action: {name: chain, typed_config: {value: upstream~api, "@type": StringValue}}
      240.0.0.2.action: {name: chain, typed_config: {value: upstream~api, "@type": StringValue}}
      10.96.0.3.action: {name: chain, typed_config: {value: upstream~db, "@type": StringValue}}
      240.0.0.3.action: {name: chain, typed_config: {value: upstream~db, "@type": StringValue}}
      10.96.0.1.action: {name: chain, typed_config: {value: upstream~web, "@type": StringValue}}
      240.0.0.1.action: {name: chain, typed_config: {value: upstream~web, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: b548ea6c73ca, bytes: 47a8f73fc0c5}
  same: address traffic_direction access_log
  filter_chains:
  - filters:
    - name: envoy.filters.network.rbac
      typed_config:
        rules:
          action: DENY
          policies.consul-intentions-layer4:
            permissions: [{any: true}]
            principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:web)$"}]
        stat_prefix: connect_authz
        "@type": RBAC
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: public_listener, cluster: local_app, "@type": TcpProxy}
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:db, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context.match_typed_subject_alt_names:
            - san_type: URI
              matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:(?:|[^wW/][^/]*|[wW](?:|[^eE/][^/]*|[eE](?:|[^bB/][^/]*|[bB](?:[^/][^/]*)))))$
            validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
RouteConfiguration open_connections:
  xds: {version: d0f5d4f488f0, bytes: 00f8206d4445}
  virtual_hosts:
  - name: 634e05896e32574bcd17ae42ade651d01ed6541362b463231a0f82b72f02b8d3
    domains: ["*"]
    routes: [{match.prefix: /, direct_response.status: 200}]
Secret handshake:db: absent
TypedExtensionConfig connect_authz:db: absent
TypedExtensionConfig permissive_mtls: absent
