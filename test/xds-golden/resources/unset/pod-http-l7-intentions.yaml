# A second caller gets permissions by path, method and header.
# Shows what differs from pod-http.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects:
- drains chain local_app_shop_api_8080_tcp of Listener public_listener:10.1.0.2:20000
- removes Listener lanes:tcp:local_app_shop_api_8080_tcp
Cluster lane:4:dc1/*:shop_api:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api",true,"8q7pS6gp6S2x1PjJ","dc1","*","open",[["dc1",[]]]]'
    bytes: 505a8c937b8e
  type: STATIC
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /4}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  metadata.typed_filter_metadata.envoy.stats_matcher:
    inclusion_list.patterns:
    - {suffix: .upstream_cx_total}
    - {suffix: .upstream_cx_active}
    - {suffix: .upstream_cx_connect_fail}
    - {suffix: .upstream_cx_connect_timeout}
    "@type": StatsMatcher
  alt_stat_name: lanes
  close_connections_on_host_health_failure: true
  ignore_health_on_host_removal: true
  load_assignment:
    cluster_name: lanes
    endpoints:
    - lb_endpoints:
      - endpoint:
          address.socket_address: {address: 10.1.0.2, port_value: 8080}
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
Cluster lane:5:*/*:shop_api:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api",true,"8q7pS6gp6S2x1PjJ","*","*","open",[["*",[["shop_jobs",["rule",[[false,"/items/all ",[],[]],[true,"/items",["GET"],["30S0FbvlVZHnvV1p"]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 6c9d4a051252
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /5}
    no_traffic_interval: 0.500s
Cluster lane:6:dc1/shop_jobs:shop_api:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api",true,"8q7pS6gp6S2x1PjJ","dc1","shop_jobs","open",[["dc1",[["shop_jobs",["rule",[[false,"/items/all ",[],[]],[true,"/items",["GET"],["30S0FbvlVZHnvV1p"]]]]]]]]]'
    bytes: 37f9e1796ec7
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /6}
    no_traffic_interval: 0.500s
Cluster lane:7:dc1/shop_web:shop_api:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api",true,"8q7pS6gp6S2x1PjJ","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: aaca21337f41
  same: type connect_timeout per_connection_buffer_limit_bytes circuit_breakers metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /7}
    no_traffic_interval: 0.500s
Cluster lanes:http:local_app_shop_api_8080_http:
  xds: {version: b16f512f38d0, bytes: 5ac18efc280a}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  metadata.filter_metadata.hanse.lanes: JVasLxqa1vScQgMK
  alt_stat_name: local_app_shop_api_8080_http
  load_assignment:
    cluster_name: lanes:http:local_app_shop_api_8080_http
    endpoints:
    - lb_endpoints:
      - endpoint: {address.envoy_internal_address.server_listener_name: lanes:http:local_app_shop_api_8080_http, hostname: 10.1.0.2:8080}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options.enable_trailers: true
    "@type": HttpProtocolOptions
Cluster lanes:tcp:local_app_shop_api_8080_tcp: absent
Cluster local_app_shop_api_8080_http:
  xds: {version: b0854bbc3ddd, bytes: fd178e1bd55d}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: local_app_shop_api_8080_http
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.0.2, port_value: 8080}}]}]
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options.enable_trailers: true
    "@type": HttpProtocolOptions
Cluster local_app_shop_api_8080_tcp: absent
Listener lanes:http:local_app_shop_api_8080_http:
  xds: {version: 27ee0c7064be~plain.62fd3a53bd151ec78e6fc5b8.5f1636d6687f, bytes: 28d4987ef53d}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:4:dc1/*:shop_api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:4:dc1/*:shop_api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:5:*/*:shop_api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:5:*/*:shop_api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:6:dc1/shop_jobs:shop_api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:6:dc1/shop_jobs:shop_api
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:7:dc1/shop_web:shop_api, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:7:dc1/shop_web:shop_api
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:7:dc1/shop_web:shop_api, typed_config: {value: lane:7:dc1/shop_web:shop_api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: lane:6:dc1/shop_jobs:shop_api, typed_config: {value: lane:6:dc1/shop_jobs:shop_api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web)|(?i:shop_jobs))"}
      on_match.action: {name: lane:5:*/*:shop_api, typed_config: {value: lane:5:*/*:shop_api, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
Listener lanes:tcp:local_app_shop_api_8080_tcp: absent
Listener public_listener:10.1.0.2:20000:
  xds: {version: 04b8d4d7e61b~plain.b7ef7484493bedda97b06f54.9290b397da15, bytes: 9f7a8b7d3bdc}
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
        "@type": Config
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: public_listener
        rds:
          config_source: {ads: {}, resource_api_version: V3}
          route_config_name: public_listener:10.1.0.2:20000#local_app_shop_api_8080_http
        http_filters:
        - {name: hanse_reconnect_c148504a9545, typed_config.@type: Lua, disabled: true}
        - {name: hanse.request_readings, typed_config.@type: Lua, is_optional: true, disabled: true}
        - {name: envoy.filters.http.rbac, typed_config: {rules: {}, "@type": RBAC}}
        - {name: envoy.filters.http.router, typed_config.@type: Router}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          enable_trailers: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options:
          max_concurrent_streams: 2147483647
          max_outbound_frames: 250000
          max_consecutive_inbound_frames_with_empty_payload: 1000
          max_inbound_priority_frames_per_stream: 10000
          override_stream_error_on_invalid_http_message: true
          max_header_field_size_kb: 256
          stream_reset_burst: "2147483647"
          stream_reset_rate: "2147483647"
        access_log:
        - name: hanse_denials
          filter.metadata_filter:
            matcher: {filter: envoy.filters.http.rbac, path: [{key: enforced_engine_result}], value.string_match.exact: denied}
            match_if_key_not_found: false
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": HttpGrpcAccessLogConfig
        forward_client_cert_details: APPEND_FORWARD
        set_current_client_cert_details: {subject: true, cert: true, dns: true, uri: true, chain: true}
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        normalize_path: true
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
        local_reply_config.mappers:
        - filter.response_flag_filter.flags: [UF]
          headers_to_add: [{header: {key: x-hanse-refused, value: "%UPSTREAM_WIRE_BYTES_SENT%"}}]
        - filter.response_flag_filter.flags: [UR]
          headers_to_add:
          - header: {key: x-hanse-refused, value: "%CEL(response.code_details.contains('remote_refused_stream_reset') ? 'stream' : '')%"}
        request_headers_timeout: 0s
        "@type": HttpConnectionManager
    transport_socket:
      name: tls
      typed_config:
        common_tls_context:
          tls_params.ecdh_curves: [X25519MLKEM768, X25519, P-256]
          alpn_protocols: [http/1.1]
          tls_certificate_sds_secret_configs: [{name: leaf:shop_api, sds_config: {ads: {}, resource_api_version: V3}}]
          combined_validation_context:
            default_validation_context.match_typed_subject_alt_names: [{san_type: URI, matcher.prefix: spiffe://ID.consul/ns/default/dc/}]
            validation_context_sds_secret_config: {name: roots, sds_config: {ads: {}, resource_api_version: V3}}
        require_client_certificate: true
        "@type": DownstreamTlsContext
    name: local_app_shop_api_8080_http
    transport_socket_connect_timeout: 60s
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: "(?i)(?:)(?:(?:[^.]+|api-0\\.pod)\\.)?shop_api\\.default\\.dc1\\.internal\\.ID\\.consul"}
      on_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http, "@type": StringValue}}
RouteConfiguration public_listener:10.1.0.2:20000#local_app_shop_api_8080_http:
  xds: {version: 7c01c4893ca6, bytes: d0e31eea1643}
  virtual_hosts:
  - name: public_listener
    domains: ["*"]
    routes:
    - match: {prefix: /, runtime_fraction: {default_value: {}, runtime_key: termination.refused.8080}}
      direct_response.status: 503
      response_headers_to_add: [{header: {key: x-hanse-refused, value: terminating}}]
    - match.prefix: /
      route:
        cluster: lanes:http:local_app_shop_api_8080_http
        retry_policy:
          retry_on: reset
          num_retries: 1
          retriable_request_headers: [{name: :method, string_match.safe_regex.regex: GET|HEAD|OPTIONS|TRACE}]
      response_headers_to_remove: [x-hanse-refused]
    typed_per_filter_config:
      hanse.request_readings:
        source_code.inline_string: |
          local HEADERS = { ["header:x-team"] = "x-team" }

          local function set(handle, key, value)
            handle:streamInfo():dynamicMetadata():set("hanse.request_readings", key, value)
          end

          local function decoded(path, wanted)
            return (path:gsub("%%%x%x", function(code)
              local character = string.char(tonumber(code:sub(2), 16))
              return character:find(wanted) and character or code:upper()
            end))
          end

          local function without_dots(path)
            local kept, is_dots = {}, false
            for segment in path:gmatch("/([^/]*)") do
              is_dots = segment == "." or segment == ".."
              if segment == ".." then table.remove(kept) end
              if not is_dots then kept[#kept + 1] = segment end
            end
            if is_dots then kept[#kept + 1] = "" end
            return "/" .. table.concat(kept, "/")
          end

          local function read_path(handle, target)
            local path = target:match("^[^?]*")
            if path:find("^/[%w/._~-]*$") and not path:find("/[/.]") then return end
            if not path:find('^/[!"$-~]*$') or path:find("%00", 1, true) or path:gsub("%%%x%x", ""):find("%", 1, true) then
              return set(handle, "invalid", true)
            end
            local escaped = path:gsub('["<>^\096{|}]', function(character) return ("%%%02X"):format(character:byte()) end)
            local exact = without_dots(decoded(escaped, "[A-Za-z0-9._~-]"))
            local generous = escaped
            for _ = 1, 3 do generous = decoded(generous, "[ -~]") end
            generous = without_dots((generous:gsub("\\", "/"):gsub(";[^/]*", ""):gsub("//+", "/")))
            if exact ~= path or generous ~= path then set(handle, "exact", exact) end
            if generous ~= exact then set(handle, "generous", generous) end
          end

          local SEQUENCES = {
            "^[\194-\223][\128-\191]", "^\224[\160-\191][\128-\191]", "^[\225-\236\238\239][\128-\191][\128-\191]",
            "^\237[\128-\159][\128-\191]", "^\240[\144-\191][\128-\191][\128-\191]",
            "^[\241-\243][\128-\191][\128-\191][\128-\191]", "^\244[\128-\143][\128-\191][\128-\191]",
          }

          -- RE2 in UTF-8 mode matches no malformed byte, not even with ".*".
          local function well_formed(value)
            return (value:gsub("[\128-\255][\128-\191]*", function(bytes)
              local valid = ""
              for _, sequence in ipairs(SEQUENCES) do valid = bytes:match(sequence) or valid end
              return valid .. ("\239\191\189"):rep(#bytes - #valid)
            end))
          end

          local function read_header(handle, headers, key, name)
            local count = headers:getNumValues(name)
            if count == 0 or (count == 1 and not headers:get(name):find("[,\128-\255]")) then return end
            local values, some, seen = {}, {}, {}
            local function add(reading)
              if not seen[reading] then seen[reading], some[#some + 1] = true, reading end
            end
            for index = 1, count do
              values[index] = well_formed(headers:getAtIndex(name, index - 1))
              add(values[index])
            end
            local joined = table.concat(values, ",")
            local readings = { some = some }
            if #some <= 3 then
              for index = 0, 3 do readings["every" .. index] = some[index] or joined end
            end
            add(joined)
            for element in joined:gmatch("[^, \t][^,]*") do add(element:match("^.*[^ \t]")) end
            set(handle, key, readings)
          end

          local function read(handle)
            local headers = handle:headers()
            read_path(handle, headers:get(":path") or "")
            for key, name in pairs(HEADERS) do read_header(handle, headers, key, name) end
          end

          function envoy_on_request(handle)
            -- Envoy lets a request continue when its script fails.
            if not pcall(read, handle) then set(handle, "invalid", true) end
          end
        "@type": LuaPerRoute
      envoy.filters.http.rbac:
        rbac.rules.policies:
          consul-intentions-layer7-0:
            permissions:
            - and_rules.rules:
              - and_rules.rules:
                - and_rules.rules:
                  - or_rules.rules:
                    - and_rules.rules:
                      - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: exact}], value.present_match: true}
                      - {url_path.path.prefix: /items}
                    - and_rules.rules:
                      - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: exact}], value.string_match.prefix: /items}
                      - or_rules.rules:
                        - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: generous}], value.present_match: true}
                        - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: generous}], value.string_match.prefix: /items}
                  - or_rules.rules:
                    - and_rules.rules:
                      - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: some}], value.present_match: true}
                      - {header: {name: x-team, string_match.exact: a}}
                    - and_rules.rules:
                      - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every0}], value.string_match.exact: a}
                      - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every1}], value.string_match.exact: a}
                      - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every2}], value.string_match.exact: a}
                      - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every3}], value.string_match.exact: a}
                  - {header: {name: :method, string_match.safe_regex.regex: GET}}
                - not_rule.or_rules.rules:
                  - {url_path.path.exact: /items/all}
                  - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: exact}], value.string_match.exact: /items/all}
                  - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: generous}], value.string_match.exact: /items/all}
              - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: invalid}], value.present_match: true}
            principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}]
          consul-intentions-layer4:
            permissions: [{any: true}]
            principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}]
        "@type": RBACPerRoute
Secret handshake:shop_api: absent
