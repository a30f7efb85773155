# The pod calls a pod of a headless Service, and has no intention for another Service.
# Shows what differs from caller.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

Cluster pod_api-0~shop_api.default.dc1.internal.ID.consul: absent
Cluster pods_20000~shop_db.default.dc1.internal.ID.consul:
  xds: {version: fae400277b12, bytes: e7e6c4e6a08e}
  type: ORIGINAL_DST
  connect_timeout: 5s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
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
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  original_dst_lb_config.upstream_port_override: 20000
Cluster shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment pod_api-0~shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment shop_api.default.dc1.internal.ID.consul: absent
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 5a9f0cfd3e7f~plain.8b2e3d5f681c1f71f7255801.805972832a4e, bytes: 20cdd50ac171}
  same: address listener_filters traffic_direction access_log
  filter_chains:
  - {same: upstream~shop_db}
  - {same: upstream~shop_db?host=db-0}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc1
        cluster: pods_20000~shop_db.default.dc1.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        "@type": TcpProxy
    name: pods_20000~shop_db.default.dc1.internal.ID.consul
  - {same: named_destinations}
  - {same: named_destinations_tls}
  - {same: (default)}
  filter_chain_matcher:
    matcher_tree:
      input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
      exact_match_map.map:
        240.0.0.3.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
        240.0.0.5.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
        10.1.0.3.matcher.matcher_tree:
          input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
          exact_match_map.map.5432.action: {name: chain, typed_config: {value: pods_20000~shop_db.default.dc1.internal.ID.consul, "@type": StringValue}}
    on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
