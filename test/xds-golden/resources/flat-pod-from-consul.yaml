# A deny reaches an Envoy that Consul started.
# Shows what differs from flat-pod.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: [closes all connections with health check /db, drains chain local_app_db_5432_tcp of Listener public_listener:10.1.0.3:20000]
Cluster api.default.dc1.internal.ID.consul:
  xds: {version: 96219931bc97, bytes: f8ff340e2063}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options typed_extension_protocol_options
Cluster db.default.dc1.internal.ID.consul:
  xds: {version: f1bae6792280, bytes: "352895377474"}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options
Cluster held_checks: absent
Cluster lane:1:dc1/*:db: absent
Cluster lane:2:*/*:db: absent
Cluster lane:3:dc1/default_*:db: absent
Cluster lane:4:dc1/api:db: absent
Cluster lane:5:dc1/db:db: absent
Cluster lane:6:dc1/web:db: absent
Cluster lanes:tcp:local_app_db_5432_tcp: absent
Cluster local_app_db_5432_tcp:
  xds: {version: bba6c97537cc, bytes: 0c764d40923d}
  same: type connect_timeout
  health_checks:
  - timeout: 5s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: open_connections, path: /db}
    no_traffic_interval: 0.500s
  upstream_bind_config.source_address: {address: 10.1.0.3, port_value: 0}
  close_connections_on_host_health_failure: true
  ignore_health_on_host_removal: true
  load_assignment:
    cluster_name: local_app_db_5432_tcp
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 127.0.0.1, port_value: 5432}
          health_check_config.address.socket_address: {address: 127.118.20.18, port_value: 20700}
          additional_addresses: [{address.socket_address: {address: 10.1.0.3, port_value: 5432}}]
Cluster original-destination:
  xds: {version: 02b4db9e81b4, bytes: 3f09a39dd2ef}
  same: type connect_timeout lb_policy circuit_breakers upstream_connection_options
Cluster pods_20000~api.default.dc1.internal.ID.consul:
  xds: {version: dc180faa075f, bytes: 8d93e2d49431}
  same: type lb_policy circuit_breakers transport_socket upstream_connection_options original_dst_lb_config
  connect_timeout: 5s
Cluster pods_20000~db.default.dc1.internal.ID.consul:
  xds: {version: 8411c90cbfa0, bytes: 8e808d576e5e}
  same: type lb_policy circuit_breakers transport_socket upstream_connection_options original_dst_lb_config
  connect_timeout: 5s
Cluster pods_20000~web.default.dc1.internal.ID.consul:
  xds: {version: d5cff08a529c, bytes: 4670d987208b}
  same: type lb_policy circuit_breakers transport_socket upstream_connection_options original_dst_lb_config
  connect_timeout: 5s
Cluster refused_addresses: absent
Cluster restored_addresses: absent
Cluster web.default.dc1.internal.ID.consul:
  xds: {version: 4ef2c9a220fa, bytes: b893d6848abb}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options
ClusterLoadAssignment refused_addresses: absent
ClusterLoadAssignment restored_addresses: absent
Listener caller_ip: absent
Listener lanes:tcp:local_app_db_5432_tcp: absent
Listener mesh_gateways: absent
Listener named_destinations: absent
Listener named_destinations_any: absent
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
  xds: {version: b92d896a564e, bytes: 85012e1ced42}
  same: address traffic_direction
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
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.web.default.default.dc1
        cluster: pods_20000~web.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        "@type": TcpProxy
    name: pods_20000~web.default.dc1.internal.ID.consul
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.api.default.default.dc1
        cluster: pods_20000~api.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        "@type": TcpProxy
    name: pods_20000~api.default.dc1.internal.ID.consul
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.db.default.default.dc1
        cluster: pods_20000~db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        "@type": TcpProxy
    name: pods_20000~db.default.dc1.internal.ID.consul
  - {same: refused}
  - filters: [{name: envoy.filters.network.tcp_proxy, typed_config: {stat_prefix: denied, cluster: (denied), "@type": TcpProxy}}]
    name: denied
  listener_filters: [{name: envoy.filters.listener.original_dst, typed_config.@type: OriginalDst}]
  default_filter_chain.filters:
  - name: envoy.filters.network.tcp_proxy
    typed_config: {stat_prefix: upstream.original-destination, cluster: original-destination, "@type": TcpProxy}
  filter_chain_matcher.matcher_list.matchers:
  - predicate.not_matcher.and_matcher.predicate:
    - {single_predicate: {input: {name: SourceType, typed_config.@type: SourceTypeInput}, value_match.exact: local}}
    - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.prefix: "127."}}
    - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.exact: ::1}}
    on_match.matcher:
      matcher_tree:
        input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
        exact_match_map.map:
          240.0.0.2.action: {name: chain, typed_config: {value: upstream~api, "@type": StringValue}}
          240.0.0.3.action: {name: chain, typed_config: {value: upstream~db, "@type": StringValue}}
          240.0.0.1.action: {name: chain, typed_config: {value: upstream~web, "@type": StringValue}}
          10.96.0.1.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.80.action: {name: chain, typed_config: {value: upstream~web, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.2.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.8080.action: {name: chain, typed_config: {value: upstream~api, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.3.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.1.0.1.matcher.matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.80.action: {name: chain, typed_config: {value: pods_20000~web.default.dc1.internal.ID.consul, "@type": StringValue}}
          10.1.0.2.matcher.matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.8080.action: {name: chain, typed_config: {value: pods_20000~api.default.dc1.internal.ID.consul, "@type": StringValue}}
          10.1.0.3.matcher.matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.5432.action: {name: chain, typed_config: {value: pods_20000~db.default.dc1.internal.ID.consul, "@type": StringValue}}
      on_no_match.matcher.matcher_list.matchers:
      - predicate.single_predicate:
          input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
          custom_match:
            name: envoy.matching.matchers.ip
            typed_config:
              cidr_ranges: [{address_prefix: 240.0.0.0, prefix_len: 23}, {address_prefix: "fd68:616e:7365::", prefix_len: 96}]
              stat_prefix: destination
              "@type": Ip
        on_match.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
Listener public_listener:10.1.0.3:20000:
  xds: {version: 74150719bdfc, bytes: 8f3cdb15e558}
  same: address traffic_direction filter_chain_matcher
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
      typed_config: {stat_prefix: public_listener, cluster: local_app_db_5432_tcp, "@type": TcpProxy}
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
    name: local_app_db_5432_tcp
  - {same: closed}
  listener_filters: [{name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}]
RouteConfiguration api:
  xds: {version: 420b5cfd9cd7, bytes: f0c1b7c7b5fd}
  same: response_headers_to_remove validate_clusters request_headers_to_remove
  virtual_hosts:
  - name: api.default.default.dc1
    domains: ["*"]
    routes:
    - match.prefix: /
      route:
        cluster: api.default.dc1.internal.ID.consul
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 11
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retry_back_off.base_interval: 0.010s
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
RouteConfiguration open_connections:
  xds: {version: d0f5d4f488f0, bytes: 00f8206d4445}
  virtual_hosts:
  - name: 634e05896e32574bcd17ae42ade651d01ed6541362b463231a0f82b72f02b8d3
    domains: ["*"]
    routes: [{match.prefix: /, direct_response.status: 200}]
Secret handshake:db: absent
TypedExtensionConfig addresses~0: absent
TypedExtensionConfig addresses~1: absent
TypedExtensionConfig addresses~2: absent
TypedExtensionConfig addresses~3: absent
TypedExtensionConfig addresses~4: absent
TypedExtensionConfig addresses~5: absent
TypedExtensionConfig addresses~6: absent
TypedExtensionConfig addresses~7: absent
TypedExtensionConfig addresses~8: absent
TypedExtensionConfig addresses~9: absent
TypedExtensionConfig connect_authz:db: absent
TypedExtensionConfig permissive_mtls: absent
TypedExtensionConfig server_names: absent
