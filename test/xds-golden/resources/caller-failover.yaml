# The TCP Service fails over to dc2, through the mesh gateways.
# Shows what differs from caller.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster c225dc1c~shop_db.default.dc2.internal.ID.consul:
  xds: {version: f81ef45829a3, bytes: 939f4aa018ae}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection:
    interval: 1s
    base_ejection_time: 1s
    max_ejection_percent: 100
    enforcing_consecutive_5xx: 0
    split_external_local_origin_errors: true
    consecutive_local_origin_failure: 1
    max_ejection_time: 30s
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc2/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc2.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: c225dc1c~shop_db.default.dc2.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster failover-target~00~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 8d8b935b7dfc, bytes: 0aaa0c06d6a7}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: failover-target~00~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster failover-target~01~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 841bdce2caf7, bytes: 88c8b5319db9}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc2/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc2.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: failover-target~01~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster failover-target~0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 7a395c9fced7, bytes: 07a3dcdc020f}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  outlier_detection:
    consecutive_5xx: 20
    interval: 1s
    base_ejection_time: 10s
    max_ejection_percent: 100
    enforcing_consecutive_5xx: 100
    enforcing_consecutive_gateway_failure: 100
    split_external_local_origin_errors: true
    consecutive_local_origin_failure: 1
    max_ejection_time: 60s
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}, {level: "6", name: "7", int_value: "1"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc1/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: failover-target~0~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster failover-target~1~shop_db.default.dc1.internal.ID.consul:
  xds: {version: ad35f48d80dc, bytes: 98eb45f8cd4e}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection:
    consecutive_5xx: 20
    interval: 1s
    base_ejection_time: 10s
    max_ejection_percent: 100
    enforcing_consecutive_5xx: 100
    enforcing_consecutive_gateway_failure: 100
    split_external_local_origin_errors: true
    consecutive_local_origin_failure: 1
    max_ejection_time: 60s
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc2/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: shop_db.default.dc2.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: failover-target~1~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pod_db-0_c225dc1c~shop_db.default.dc2.internal.ID.consul:
  xds: {version: eda639f1c634, bytes: 1f49cd0c9530}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection:
    interval: 1s
    base_ejection_time: 1s
    max_ejection_percent: 100
    enforcing_consecutive_5xx: 0
    split_external_local_origin_errors: true
    consecutive_local_origin_failure: 1
    max_ejection_time: 30s
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  transport_socket:
    name: tls
    typed_config:
      common_tls_context:
        tls_params: {tls_maximum_protocol_version: TLSv1_3, ecdh_curves: [X25519MLKEM768, X25519, P-256]}
        tls_certificate_sds_secret_configs: [{name: leaf:(self), sds_config: {ads: {}, resource_api_version: V3}}]
        combined_validation_context:
          default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.exact: spiffe://ID.consul/ns/default/dc/dc2/svc/shop_db}]
          validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
      sni: db-0.pod.shop_db.default.dc2.internal.ID.consul
      max_session_keys: 32
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: pod_db-0_c225dc1c~shop_db.default.dc2.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster shop_db.default.dc1.internal.ID.consul:
  xds: {version: 0ca2623e3628, bytes: 16818eb508a4}
  same: connect_timeout circuit_breakers alt_stat_name
  lb_policy: CLUSTER_PROVIDED
  cluster_type:
    name: envoy.clusters.aggregate
    typed_config:
      clusters:
      - failover-target~0~shop_db.default.dc1.internal.ID.consul
      - failover-target~1~shop_db.default.dc1.internal.ID.consul
      - failover-target~00~shop_db.default.dc1.internal.ID.consul
      - failover-target~01~shop_db.default.dc1.internal.ID.consul
      "@type": ClusterConfig
ClusterLoadAssignment c225dc1c~shop_db.default.dc2.internal.ID.consul:
  xds: {version: 308958a2e3fe, bytes: 308958a2e3fe}
  endpoints:
  - lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.9.1, port_value: 8443}, health_status: HEALTHY, load_balancing_weight: 1}]
ClusterLoadAssignment failover-target~00~shop_db.default.dc1.internal.ID.consul:
  xds: {version: f1f334870e79, bytes: f1f334870e79}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.3, port_value: 20000}
        hostname: i--a4e32a86986d.shop_db.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
  policy.overprovisioning_factor: 100000
ClusterLoadAssignment failover-target~01~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 7b8baba06aaf, bytes: 7b8baba06aaf}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.103, port_value: 20000}
        hostname: i--be3df5d0a38e.shop_db.default.dc2.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
  policy.overprovisioning_factor: 100000
ClusterLoadAssignment failover-target~0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 350ab69dfe04, bytes: 350ab69dfe04}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.3, port_value: 20000}
        hostname: i--a4e32a86986d.shop_db.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
  policy.overprovisioning_factor: 100000
ClusterLoadAssignment failover-target~1~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 26d56b21c839, bytes: 26d56b21c839}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.103, port_value: 20000}
        hostname: i--be3df5d0a38e.shop_db.default.dc2.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
  policy.overprovisioning_factor: 100000
ClusterLoadAssignment pod_db-0_c225dc1c~shop_db.default.dc2.internal.ID.consul:
  xds: {version: c2b8ba189a50, bytes: c2b8ba189a50}
  endpoints:
  - lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.9.1, port_value: 8443}, health_status: HEALTHY, load_balancing_weight: 1}]
ClusterLoadAssignment shop_db.default.dc1.internal.ID.consul: absent
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: c41e1a3dde13~plain.9a0da7016aa2f62c2e5885ac.340373dbe2bb, bytes: 2b1ac3b438bd}
  same: address listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log
  filter_chains:
  - {same: upstream~shop_api?protocol=http}
  - {same: upstream~shop_api?host=api-0}
  - {same: upstream~shop_db}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc2
        cluster: c225dc1c~shop_db.default.dc2.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db?dc=dc2
  - {same: upstream~shop_db?host=db-0}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc2
        cluster: pod_db-0_c225dc1c~shop_db.default.dc2.internal.ID.consul
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db?host=db-0?dc=dc2
  - {same: refused}
  - {same: denied}
  - {same: addresses~0}
  - {same: addresses~1}
  - {same: addresses~2}
  - {same: addresses~3}
  - {same: addresses~4}
  - {same: addresses~5}
  - {same: addresses~6}
  - {same: addresses~7}
  - {same: addresses~8}
  - {same: addresses~9}
  - {same: named_destinations}
  - {same: named_destinations_tls}
  - {same: named_destinations_any}
  - {same: (default)}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.and_matcher.predicate:
      - {single_predicate: {input: {name: SourceType, typed_config.@type: SourceTypeInput}, value_match.exact: local}}
      - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.prefix: "127."}}
      - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.exact: ::1}}
      on_match.action: {name: chain, typed_config: {value: (default), "@type": StringValue}}
    on_no_match.matcher:
      matcher_tree:
        input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
        exact_match_map.map:
          240.0.0.3.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
          10.96.0.2.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.8080.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.3.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.2.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
                8080.action: {name: chain, typed_config: {value: upstream~shop_api?protocol=http, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.4.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.5.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_api?host=api-0, "@type": StringValue}}
                8080.action: {name: chain, typed_config: {value: upstream~shop_api?host=api-0, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.6.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.7.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db?dc=dc2, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db?dc=dc2, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.8.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0?dc=dc2, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0?dc=dc2, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
      on_no_match.matcher:
        matcher_list.matchers:
        - predicate.single_predicate:
            input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
            custom_match:
              name: envoy.matching.matchers.ip
              typed_config:
                cidr_ranges: [{address_prefix: 240.0.0.0, prefix_len: 23}, {address_prefix: "fd68:616e:7365::", prefix_len: 96}]
                stat_prefix: destination
                "@type": Ip
          on_match.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
        on_no_match.matcher:
          matcher_list.matchers:
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*0[.:a-f]*"}
            on_match.action: {name: addresses~0, typed_config: {value: addresses~0, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*1[.:a-f]*"}
            on_match.action: {name: addresses~1, typed_config: {value: addresses~1, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*2[.:a-f]*"}
            on_match.action: {name: addresses~2, typed_config: {value: addresses~2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*3[.:a-f]*"}
            on_match.action: {name: addresses~3, typed_config: {value: addresses~3, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*4[.:a-f]*"}
            on_match.action: {name: addresses~4, typed_config: {value: addresses~4, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*5[.:a-f]*"}
            on_match.action: {name: addresses~5, typed_config: {value: addresses~5, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*6[.:a-f]*"}
            on_match.action: {name: addresses~6, typed_config: {value: addresses~6, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*7[.:a-f]*"}
            on_match.action: {name: addresses~7, typed_config: {value: addresses~7, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*8[.:a-f]*"}
            on_match.action: {name: addresses~8, typed_config: {value: addresses~8, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: .*}
            on_match.action: {name: addresses~9, typed_config: {value: addresses~9, "@type": StringValue}}
          on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
