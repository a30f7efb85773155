# A pod without ports calls an HTTP Service and a TCP Service transparently.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster original-destination:
  xds: {version: 8912e6acd8be, bytes: 03ae09286487}
  type: ORIGINAL_DST
  connect_timeout: 5s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pod_api-0~shop_api.default.dc1.internal.ID.consul:
  xds: {version: 942a62a72f9f, bytes: fa4620b38c0f}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:shop_web, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: api-0.pod.shop_api.default.dc1.internal.ID.consul
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: pod_api-0~shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 52cd11a9d2f8, bytes: be6e877615d9}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:shop_web, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db-0.pod.shop_db.default.dc1.internal.ID.consul
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: pod_db-0~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster shop_api.default.dc1.internal.ID.consul:
  xds: {version: 9a775dd5ee6d, bytes: 76a6ae704104}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:shop_web, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_api}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_api.default.dc1.internal.ID.consul
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: shop_api.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster shop_db.default.dc1.internal.ID.consul:
  xds: {version: d98aef47d1c8, bytes: 2cf971974c8f}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection: {split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:shop_web, sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc1.internal.ID.consul
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s}
  alt_stat_name: shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
ClusterLoadAssignment pod_api-0~shop_api.default.dc1.internal.ID.consul:
  xds: {version: 39bea17c0f8a, bytes: 39bea17c0f8a}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 3a6926f85ed7, bytes: 3a6926f85ed7}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.3, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment shop_api.default.dc1.internal.ID.consul:
  xds: {version: bdd199c23a10, bytes: bdd199c23a10}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.2, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment shop_db.default.dc1.internal.ID.consul:
  xds: {version: 8bf435423332, bytes: 8bf435423332}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.3, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
Listener mesh_gateways:
  xds: {version: 876a3c7c74a8~plain.708d60153b595921ea04da0b.b0bbeaef7c6c, bytes: d993a3d2bd79}
  filter_chains:
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.tcp_proxy.cluster
          format_string.text_format_source.inline_string: "%DYNAMIC_METADATA(hanse_mesh_gateways:cluster)%"
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: mesh_gateways, cluster: "", max_connect_attempts: 4, idle_timeout: 0s, "@type": TcpProxy}
    name: (other)
  internal_listener: {}
  stat_prefix: mesh_gateways
Listener named_destinations:
  xds: {version: 29c1fd94430c~plain.3a2ad94f86b97c9d971eae6d.bc21f76bb292, bytes: 05b825a697cd}
  address.pipe.path: "@hanse-destinations-bc5c4128be09ada4"
  filter_chains:
  - filters:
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
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters:
  - {name: envoy.filters.listener.proxy_protocol, typed_config.@type: ProxyProtocol}
  - {name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}
  - {name: envoy.filters.listener.http_inspector, typed_config.@type: HttpInspector}
  traffic_direction: OUTBOUND
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  stat_prefix: named_destinations
  enable_reuse_port: false
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener named_destinations_tls:
  xds: {version: 8a274f8736b4~plain.cb2d9c6fcc716eaa3a695b3f.305953b46104, bytes: 435f763a3e64}
  address.pipe.path: "@hanse-destinations-5123d3a50414e90c"
  filter_chains:
  - filters:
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
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters:
  - {name: envoy.filters.listener.proxy_protocol, typed_config.@type: ProxyProtocol}
  - {name: envoy.filters.listener.tls_inspector, typed_config.@type: TlsInspector}
  traffic_direction: OUTBOUND
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  stat_prefix: named_destinations_tls
  enable_reuse_port: false
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 6b106f0634ec~plain.0c0d9c50d2d36708df3a2df6.1e54d26b7ab8, bytes: 0e28add3129f}
  address.socket_address: {address: 127.0.0.1, port_value: 15001}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_api.default.default.dc1
        cluster: shop_api.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_api.default.default.dc1
        cluster: pod_api-0~shop_api.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_api?host=api-0
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc1
        cluster: shop_db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc1
        cluster: pod_db-0~shop_db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db?host=db-0
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: refused}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: named_destinations, cluster: named_destinations, idle_timeout: 0s, "@type": TcpProxy}
    name: named_destinations
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: named_destinations_tls, cluster: named_destinations_tls, idle_timeout: 0s, "@type": TcpProxy}
    name: named_destinations_tls
  - filters:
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
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)
  listener_filters: [{name: envoy.filters.listener.original_dst, typed_config.@type: OriginalDst}]
  traffic_direction: OUTBOUND
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  filter_chain_matcher:
    matcher_tree:
      input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
      exact_match_map.map:
        240.0.0.2.action: {name: chain, typed_config: {value: upstream~shop_api, "@type": StringValue}}
        240.0.0.4.action: {name: chain, typed_config: {value: upstream~shop_api?host=api-0, "@type": StringValue}}
        240.0.0.3.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
        240.0.0.5.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
        10.96.0.2.matcher:
          matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.8080.action: {name: chain, typed_config: {value: upstream~shop_api, "@type": StringValue}}
          on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
        10.96.0.3.matcher:
          matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
          on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
    on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener public_listener:10.1.0.1:20000:
  xds: {version: e36247ef0a65~plain.3589021b47ea57506ddb5aef.e194ab9aaea5, bytes: c1fe8ba2ea6e}
  address.socket_address: {address: 10.1.0.1, port_value: 20000}
  filter_chains: [{filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}]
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
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Secret leaf:shop_web:
  xds: {version: e2d1f381b038, bytes: 4ada9231df4d}
  tls_certificate: {certificate_chain.inline_string: of shop_web, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
TypedExtensionConfig permissive_mtls:
  xds: {version: e1239b5c40ec, bytes: 8db695d1490c}
  typed_config:
    stat_prefix: unused
    token_bucket: {max_tokens: 1, fill_interval: 3600s}
    runtime_enabled: {default_value: false, runtime_key: hanse.unused}
    "@type": LocalRateLimit
