# The pod calls a pod of a headless Service, and has no intention for another Service.
# Shows what differs from caller.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

Cluster AnyHTTP~shop_api.default.dc1.internal.ID.consul: absent
Cluster pod_api-0~shop_api.default.dc1.internal.ID.consul: absent
Cluster pods_20000~shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment AnyHTTP~shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment pod_api-0~shop_api.default.dc1.internal.ID.consul: absent
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 94a478bf4ee7~plain.5385a821e568cced81a19d46.04b697deaba5, bytes: c87334e50f75}
  same: address listener_filters traffic_direction access_log
  filter_chains:
  - {same: upstream~shop_db}
  - {same: upstream~shop_db?host=db-0}
  - {same: pods_20000~shop_db.default.dc1.internal.ID.consul}
  - {same: refused}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: denied
        cluster: (denied)
        access_log:
        - name: hanse_denials
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: denied
  - {same: named_destinations}
  - {same: named_destinations_tls}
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
          240.0.0.4.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.6.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map:
                80.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
                5432.action: {name: chain, typed_config: {value: upstream~shop_db?host=db-0, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          10.96.0.2.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
          10.1.0.3.matcher.matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.5432.action: {name: chain, typed_config: {value: pods_20000~shop_db.default.dc1.internal.ID.consul, "@type": StringValue}}
          10.1.0.2.matcher.matcher_tree:
            input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
            exact_match_map.map.8080.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
      on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
RouteConfiguration shop_api?protocol=http: absent
