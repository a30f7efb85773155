# The pod calls a pod of a headless Service, and has no intention for another Service.
# Shows what differs from caller.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

Cluster AnyHTTP~shop_api.default.dc1.internal.ID.consul: absent
Cluster pod_api-0~shop_api.default.dc1.internal.ID.consul: absent
Cluster pods_20000~shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment AnyHTTP~shop_api.default.dc1.internal.ID.consul: absent
ClusterLoadAssignment pod_api-0~shop_api.default.dc1.internal.ID.consul: absent
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 00f2b6235da5~plain.ed6c2777f2136b1bbad0ae45.b96c32d5e9bb, bytes: 2c238874f780}
  same: address listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log
  filter_chains:
  - {same: upstream~shop_db}
  - {same: upstream~shop_db?host=db-0}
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
RouteConfiguration shop_api?protocol=http: absent
TypedExtensionConfig addresses~2:
  xds: {version: db04e051eeb2, bytes: 6151fb7506bc}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.2:8080"] ? ["\u0028denied\u0029"][{"10.1.0.2:8080":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
