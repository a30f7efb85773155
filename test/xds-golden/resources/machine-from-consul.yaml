# An Envoy that Consul started keeps its listeners and its source address.
# Shows what differs from machine.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

Cluster held_checks: absent
Cluster lane:1:dc1/*:ledger: absent
Cluster lane:2:*/*:ledger: absent
Cluster lane:3:dc1/shop_*:ledger: absent
Cluster lanes:tcp:local_app: absent
Cluster local_app:
  xds: {version: c4449a2e287d, bytes: 0792ce84b8d9}
  same: type connect_timeout
  health_checks:
  - timeout: 5s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: open_connections, path: /ledger}
    no_traffic_interval: 0.500s
  close_connections_on_host_health_failure: true
  ignore_health_on_host_removal: true
  load_assignment:
    cluster_name: local_app
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 127.0.0.1, port_value: 8080}
          health_check_config.address.socket_address: {address: 127.120.139.50, port_value: 20700}
Cluster rates.default.dc1.internal.ID.consul:
  xds: {version: 3ca6d300d5cb, bytes: 2ca72992a305}
  same: type eds_cluster_config connect_timeout circuit_breakers outlier_detection transport_socket common_lb_config alt_stat_name upstream_connection_options typed_extension_protocol_options
Listener lanes:tcp:local_app: absent
Listener mesh_gateways: absent
Listener open_connections:
  xds: {version: 66c0e0c489c3, bytes: c62a3c5eae56}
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
Listener public_listener:10.0.0.1:21000:
  xds: {version: 61ee25513f08, bytes: 1a09503dd008}
  same: address traffic_direction
  filter_chains:
  - filters:
    - name: envoy.filters.network.rbac
      typed_config:
        rules.policies.consul-intentions-layer4:
          permissions: [{any: true}]
          principals:
          - and_ids.ids:
            - {authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_[^/]*)$"}
            - {not_id.authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}
        stat_prefix: connect_authz
        "@type": RBAC
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: public_listener, cluster: local_app, "@type": TcpProxy}
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          tls_certificate_sds_secret_configs: [{name: leaf:ledger, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context.match_typed_subject_alt_names:
            - san_type: URI
              matcher.safe_regex.regex: ^spiffe://11111111\-2222\-3333\-4444\-555555555555\.consul/ns/default/dc/(?i:[^/]*)/svc/(?i:shop_(?:|[^jJ/][^/]*|[jJ](?:|[^oO/][^/]*|[oO](?:|[^bB/][^/]*|[bB](?:|[^sS/][^/]*|[sS](?:[^/][^/]*))))))$
            validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
Listener rates:127.0.0.1:9000:
  xds: {version: 10c917407f33, bytes: 32d889f097a7}
  same: address traffic_direction
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: upstream.rates.default.default.dc1
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: rates}
        http_filters: [{name: envoy.filters.http.router, typed_config.@type: Router}]
        tracing.random_sampling: {}
        upgrade_configs: [{upgrade_type: websocket}]
        "@type": HttpConnectionManager
RouteConfiguration open_connections:
  xds: {version: 74d2ef05cae2, bytes: 6dbe184ad048}
  virtual_hosts:
  - name: 495b524bfa5edc1aab9a488da272115d91be4fc0641173951898fc12e1ba0633
    domains: ["*"]
    routes: [{match.prefix: /, direct_response.status: 200}]
RouteConfiguration rates:
  xds: {version: f841d7b8dc2d, bytes: 86421ab4e885}
  same: response_headers_to_remove validate_clusters request_headers_to_remove
  virtual_hosts:
  - name: rates.default.default.dc1
    domains: ["*"]
    routes:
    - match.prefix: /
      route:
        cluster: rates.default.dc1.internal.ID.consul
        retry_policy:
          retry_on: connect-failure,refused-stream,retriable-headers
          num_retries: 11
          retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts, typed_config.@type: PreviousHostsPredicate}]
          host_selection_retry_max_attempts: "20"
          retry_back_off.base_interval: 0.010s
          retriable_headers: [{name: x-hanse-refused, range_match: {start: "2", end: "9007199254740991"}, invert_match: true}]
Secret handshake:ledger: absent
TypedExtensionConfig connect_authz:ledger: absent
TypedExtensionConfig permissive_mtls: absent
