# Access logs change the filter chains. The earlier ones stay, also when the pod gets an upstream.
# Shows what differs from pod-http.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: bb85a62a00e4, bytes: e438c9d7d63c}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection: {max_ejection_percent: 100, split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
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
      sni: db-0.pod.shop_db.default.dc1.internal.ID.consul
      max_session_keys: 128
      auto_host_sni: true
      "@type": UpstreamTlsContext
  common_lb_config: {healthy_panic_threshold.value: 1, update_merge_window: 0s}
  alt_stat_name: pod_db-0~shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster pods_20000~shop_db.default.dc1.internal.ID.consul:
  xds: {version: e59228014cac, bytes: 8a8553cc5af5}
  type: ORIGINAL_DST
  connect_timeout: 20s
  lb_policy: CLUSTER_PROVIDED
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
      max_session_keys: 32
      "@type": UpstreamTlsContext
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
  original_dst_lb_config.upstream_port_override: 20000
Cluster shop_db.default.dc1.internal.ID.consul:
  xds: {version: 3a97cc76c32d, bytes: de55bc599f7a}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 5s
  circuit_breakers.thresholds:
  - max_connections: 2147483647
    max_pending_requests: 2147483647
    max_requests: 2147483647
    max_retries: 2147483647
    retry_budget: {budget_percent.value: 100, min_retry_concurrency: 1000}
  outlier_detection: {max_ejection_percent: 100, split_external_local_origin_errors: true, consecutive_local_origin_failure: 1}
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
  alt_stat_name: shop_db.default.dc1.internal.ID.consul
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
ClusterLoadAssignment pod_db-0~shop_db.default.dc1.internal.ID.consul:
  xds: {version: 3a6926f85ed7, bytes: 3a6926f85ed7}
  endpoints:
  - lb_endpoints:
    - {endpoint.address.socket_address: {address: 10.1.0.3, port_value: 20000}, health_status: HEALTHY, load_balancing_weight: 1}
ClusterLoadAssignment shop_db.default.dc1.internal.ID.consul:
  xds: {version: bf214caf16f0, bytes: bf214caf16f0}
  endpoints:
  - lb_endpoints:
    - endpoint:
        address.socket_address: {address: 10.1.0.3, port_value: 20000}
        hostname: i--a4e32a86986d.shop_db.default.dc1.internal.ID.consul
      health_status: HEALTHY
      load_balancing_weight: 1
Listener exposed_path_ready:10.1.0.2:20400:
  xds: {version: bc43989d2ff5~switching.2ad2650898738b6f3a9a4c21.8a3843646335, bytes: 9e54647c01ef}
  same: address socket_options traffic_direction
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: exposed_path_filter_request_20400
        route_config:
          name: exposed_path_filter_request_20400
          virtual_hosts:
          - name: exposed_path_filter_request_20400
            domains: ["*"]
            routes:
            - match:
                prefix: /
                headers: [{name: :method, string_match.safe_regex.regex: GET|HEAD}, {name: :path, string_match.exact: /ready}]
              route: {cluster: exposed_cluster_8080_http, timeout: 0s, idle_timeout: 0s}
              request_headers_to_remove: [x-forwarded-proto]
        http_filters:
        - name: hanse_only_status
          typed_config:
            default_source_code.inline_string: |-
              
              local function keep_only(headers, kept)
                local dropped = {}
                for name in pairs(headers or {}) do
                  if not kept[name] then dropped[#dropped + 1] = name end
                end
                for _, name in ipairs(dropped) do headers:remove(name) end
              end
              function envoy_on_response(handle)
                local headers = handle:headers()
                local length = tonumber(headers:get("content-length") or "") or 0
                keep_only(headers, {[":status"] = true})
                if length > 10240 then headers:add("content-length", "0") end
                for chunk in handle:bodyChunks() do chunk:setBytes("") end
                keep_only(handle:trailers(), {})
              end
            "@type": Lua
        - name: envoy.filters.http.lua
          typed_config:
            default_source_code.inline_string: |-
              local ALLOWED = {[":method"] = true, [":path"] = true, [":authority"] = true, [":scheme"] = true, ["accept"] = true, ["user-agent"] = true}
              local LISTENER_PORT, PORT, CLUSTER = "20400", "8080", "exposed_cluster_8080_http"
              local SCHEME = "http"

              local function drop_headers(headers)
                local kept, dropped = {}, {}
                for name, value in pairs(headers) do
                  if ALLOWED[name] then kept[name] = value elseif name ~= "x-forwarded-proto" then dropped[#dropped + 1] = name end
                end
                for _, name in ipairs(dropped) do headers:remove(name) end
                return kept
              end

              local REDIRECTS = {["301"] = true, ["302"] = true, ["303"] = true, ["307"] = true, ["308"] = true}

              function envoy_on_request(handle)
                local headers = handle:headers()
                headers:replace(":authority", (headers:get(":authority"):gsub(":" .. LISTENER_PORT .. "$", ":" .. PORT)))
                handle:streamInfo():dynamicMetadata():set("hanse.kubelet", "request", drop_headers(headers))
              end

              local function resolve(base, reference)
                local path, query = reference:match("^([^?]*)(.*)$")
                local base_path = base:match("^[^?]*")
                if path == "" then return query == "" and base or base_path .. query end
                if path:sub(1, 1) ~= "/" then path = base_path:match("^.*/") .. path end
                local segments, last = {}, ""
                for segment in path:gmatch("/([^/]*)") do
                  if segment == ".." then table.remove(segments) elseif segment ~= "." then segments[#segments + 1] = segment end
                  last = segment
                end
                if last == "." or last == ".." then segments[#segments + 1] = "" end
                return "/" .. table.concat(segments, "/") .. query
              end

              -- Points the request at the location. Returns false if the location is not on the application's port.
              local function redirect(request, location, pod_address)
                location = location:match("^[^#]*"):gsub("[^!-~]", function(byte) return ("%%%02X"):format(byte:byte()) end)
                if location:sub(1, 2) == "//" then location = SCHEME .. ":" .. location end
                local scheme, authority, rest = location:match("^(%a[%w+.-]*)://([^/?]*)(.*)$")
                if scheme == nil then
                  request[":path"] = resolve(request[":path"], location)
                  return true
                end
                local host, port = authority:match("^(.*):(%d+)$")
                if host == nil then host, port = authority, SCHEME == "https" and "443" or "80" end
                if scheme:lower() ~= SCHEME or host ~= pod_address or port ~= PORT then return false end
                request[":authority"], request[":path"] = authority, resolve("/", rest)
                return true
              end

              local function final_status(handle, status, location)
                local request = handle:streamInfo():dynamicMetadata():get("hanse.kubelet")["request"]
                local pod_address = handle:streamInfo():downstreamLocalAddress():match("^(.*):%d+$")
                for _ = 1, 9 do
                  -- The kubelet counts a redirect that it does not follow as a success.
                  if not redirect(request, location, pod_address) then return "200" end
                  local response = handle:httpCall(CLUSTER, request, "", 0)
                  status, location = response[":status"], response["location"]
                  if not REDIRECTS[status] or type(location) ~= "string" then return tonumber(status) < 400 and "200" or status end
                end
                return "508"
              end

              function envoy_on_response(handle)
                local status, location = handle:headers():get(":status"), handle:headers():get("location")
                if not REDIRECTS[status] or location == nil then return end
                status = final_status(handle, status, location)
                handle:headers():replace(":status", status)
                handle:headers():remove("location")
              end
            "@type": Lua
        - {name: envoy.filters.http.router, typed_config.@type: Router}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          enable_trailers: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options.max_concurrent_streams: 1024
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        stream_idle_timeout: 300s
        max_request_headers_kb: 60
        common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 100}
        request_headers_timeout: 10s
        "@type": HttpConnectionManager
    name: (other)#v2
  - {same: (other)}
  filter_chain_matcher.on_no_match.action: {name: (other), typed_config: {value: (other)#v2, "@type": StringValue}}
Listener named_destinations:
  xds: {version: 8e8971a401fe~switching.c67baee6fc6717366b984511.c7d94e32c394, bytes: b4b799c59f23}
  same: address listener_filters traffic_direction access_log stat_prefix enable_reuse_port
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)#v2
  - {same: (default)}
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default)#v2, "@type": StringValue}}
Listener named_destinations_any:
  xds: {version: 26fa93db9de0~switching.5e3d3d421bca3c88f4298cf8.b0fc37ed2fe6, bytes: f96cf5e7f572}
  same: address listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log stat_prefix enable_reuse_port
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)#v2
  - {same: (default)}
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default)#v2, "@type": StringValue}}
Listener named_destinations_tls:
  xds: {version: 9b5d329d3eb7~switching.6b26855d93bf1782364d32e0.f25cd1c1d74f, bytes: 11b718e52cdd}
  same: address listener_filters traffic_direction access_log stat_prefix enable_reuse_port
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)#v2
  - {same: (default)}
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default)#v2, "@type": StringValue}}
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: a18393d09d21~retaining.cb15379f626de70a6301ca3b.6676919ed122, bytes: 3106fb933ca0}
  same: address listener_filters listener_filters_timeout traffic_direction continue_on_listener_filters_timeout access_log
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.shop_db.default.default.dc1
        cluster: shop_db.default.dc1.internal.ID.consul
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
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
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        max_connect_attempts: 4
        idle_timeout: 0s
        backoff_options: {base_interval: 0.025s, max_interval: 0.250s}
        "@type": TcpProxy
    name: upstream~shop_db?host=db-0
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: refused}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: denied
        cluster: (denied)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: denied#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~0
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~0#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~1
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~1#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~2
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~2#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~3
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~3#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~4
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~4#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~5
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~5#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~6
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~6#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~7
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~7#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~8
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~8#v2
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection: [{object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: original-destination}]
        "@type": Config
    - name: addresses~9
      config_discovery: {config_source: {ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3}, type_urls: [Config]}
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: addresses
        cluster: (failed)
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config:
              expression: response.size <= 7 && filter_state['envoy.tcp_proxy.cluster'] in [b'original-destination',b'(denied)',b'(unmatched)']
              "@type": ExpressionFilter
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: addresses~9#v2
  - {same: named_destinations}
  - {same: named_destinations_tls}
  - {same: named_destinations_any}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: upstream.original-destination
        cluster: original-destination
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.extension_filter:
            name: envoy.access_loggers.extension_filters.cel
            typed_config: {expression: response.size <= 7, "@type": ExpressionFilter}
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: (default)#v2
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
  - {same: (default)}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.and_matcher.predicate:
      - {single_predicate: {input: {name: SourceType, typed_config.@type: SourceTypeInput}, value_match.exact: local}}
      - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.prefix: "127."}}
      - {not_matcher.single_predicate: {input: {name: SourceIP, typed_config.@type: SourceIPInput}, value_match.exact: ::1}}
      on_match.action: {name: chain, typed_config: {value: (default)#v2, "@type": StringValue}}
    on_no_match.matcher:
      matcher_tree:
        input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
        exact_match_map.map:
          10.96.0.3.matcher:
            matcher_tree:
              input: {name: DestinationPort, typed_config.@type: DestinationPortInput}
              exact_match_map.map.5432.action: {name: chain, typed_config: {value: upstream~shop_db, "@type": StringValue}}
            on_no_match.action: {name: chain, typed_config: {value: refused, "@type": StringValue}}
          240.0.0.5.matcher:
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
          10.96.0.2.action: {name: chain, typed_config: {value: denied#v2, "@type": StringValue}}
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
          on_match.action: {name: chain, typed_config: {value: denied#v2, "@type": StringValue}}
        on_no_match.matcher:
          matcher_list.matchers:
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*0[.:a-f]*"}
            on_match.action: {name: addresses~0, typed_config: {value: addresses~0#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*1[.:a-f]*"}
            on_match.action: {name: addresses~1, typed_config: {value: addresses~1#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*2[.:a-f]*"}
            on_match.action: {name: addresses~2, typed_config: {value: addresses~2#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*3[.:a-f]*"}
            on_match.action: {name: addresses~3, typed_config: {value: addresses~3#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*4[.:a-f]*"}
            on_match.action: {name: addresses~4, typed_config: {value: addresses~4#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*5[.:a-f]*"}
            on_match.action: {name: addresses~5, typed_config: {value: addresses~5#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*6[.:a-f]*"}
            on_match.action: {name: addresses~6, typed_config: {value: addresses~6#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*7[.:a-f]*"}
            on_match.action: {name: addresses~7, typed_config: {value: addresses~7#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: ".*8[.:a-f]*"}
            on_match.action: {name: addresses~8, typed_config: {value: addresses~8#v2, "@type": StringValue}}
          - predicate.single_predicate:
              input: {name: DestinationIP, typed_config.@type: DestinationIPInput}
              value_match.safe_regex: {google_re2: {}, regex: .*}
            on_match.action: {name: addresses~9, typed_config: {value: addresses~9#v2, "@type": StringValue}}
          on_no_match.action: {name: (default), typed_config: {value: (default)#v2, "@type": StringValue}}
Listener public_listener:10.1.0.2:20000:
  xds: {version: 2af8d35374c9~switching.7614e3add79c8f5ae8c4b39b.c5bd12ca8d29, bytes: e2170493674e}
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
        - object_key: hanse.caller_ip
          format_string.text_format_source.inline_string: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"
          shared_with_upstream: TRANSITIVE
          factory_key: envoy.hashable_string
        "@type": Config
    - name: hanse_certificate_expiry
      typed_config:
        type_url: Config
        value.on_downstream_tls_handshake:
        - object_key: caller_expires
          factory_key: envoy.string
          format_string.text_format_source.inline_string: "%DOWNSTREAM_PEER_CERT_V_END%"
        - {object_key: caller_connected, factory_key: envoy.string, format_string.text_format_source.inline_string: "%START_TIME%"}
        "@type": TypedStruct
    - name: envoy.filters.network.rbac
      typed_config:
        type_url: RBAC
        value:
          stat_prefix: expired_certificate
          rules:
            action: DENY
            policies.expired_certificate:
              permissions: [{any: true}]
              principals: [{any: true}]
              condition:
                id: 1
                call_expr:
                  function: _<=_
                  args:
                  - id: 10
                    call_expr: {function: "_[_]", args: [{id: 11, ident_expr.name: filter_state}, {id: 12, const_expr.string_value: caller_expires}]}
                  - id: 20
                    call_expr: {function: "_[_]", args: [{id: 21, ident_expr.name: filter_state}, {id: 22, const_expr.string_value: caller_connected}]}
        "@type": TypedStruct
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: public_listener
        rds:
          config_source: {ads: {}, resource_api_version: V3}
          route_config_name: public_listener:10.1.0.2:20000#local_app_shop_api_8080_http
        http_filters:
        - {name: hanse_reconnect_277b334729d7, typed_config.@type: Lua, disabled: true}
        - {name: hanse.request_readings, typed_config.@type: Lua, is_optional: true, disabled: true}
        - {name: envoy.filters.http.rbac, typed_config: {rules: {}, "@type": RBAC}}
        - {name: envoy.filters.http.router, typed_config.@type: Router}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
          enable_trailers: true
          allow_custom_methods: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options:
          max_concurrent_streams: 2147483647
          initial_stream_window_size: 4194304
          initial_connection_window_size: 2147483647
          max_outbound_frames: 250000
          max_consecutive_inbound_frames_with_empty_payload: 1000
          max_inbound_priority_frames_per_stream: 10000
          override_stream_error_on_invalid_http_message: true
          connection_keepalive: {interval: 30s, timeout: 300s}
          max_header_field_size_kb: 256
          stream_reset_burst: "2147483647"
          stream_reset_rate: "2147483647"
        access_log:
        - name: Consul Listener Filter Log
          typed_config: {log_format.text_format_source.inline_string: "%PROTOCOL%\n", "@type": StdoutAccessLog}
        - name: hanse_denials
          filter.metadata_filter:
            matcher: {filter: envoy.filters.http.rbac, path: [{key: enforced_engine_result}], value.string_match.exact: denied}
            match_if_key_not_found: false
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": HttpGrpcAccessLogConfig
        forward_client_cert_details: SANITIZE_SET
        set_current_client_cert_details: {subject: true, dns: true, uri: true}
        proxy_100_continue: true
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        normalize_path: true
        server_header_transformation: PASS_THROUGH
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
        local_reply_config.mappers:
        - filter.response_flag_filter.flags: [UF]
          headers_to_add:
          - {header: {key: x-hanse-refused, value: "%UPSTREAM_WIRE_BYTES_SENT%"}}
          - {header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}
        - filter.response_flag_filter.flags: [UR]
          headers_to_add:
          - header: {key: x-hanse-refused, value: "%CEL(response.code_details.contains('remote_refused_stream_reset') ? 'stream' : '')%"}
          - {header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}
        - filter.status_code_filter.comparison: {op: GE, value.runtime_key: "-"}
          headers_to_add: [{header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}]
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
    name: local_app_shop_api_8080_http#v2
    transport_socket_connect_timeout: 60s
  - {same: closed}
  - {same: plaintext:refused}
  - {same: local_app_shop_api_8080_http}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex:
          google_re2: {}
          regex: (?i)(?:(?:http)\.port\.|)(?:(?:[^.]+|api-0\.pod)\.)?shop_api\.default\.dc1\.internal\.ID\.consul
      on_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http#v2, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    - predicate.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "8080"}
      on_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http#v2, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http#v2, "@type": StringValue}}
RouteConfiguration public_listener:10.1.0.2:20000#local_app_shop_api_8080_http:
  xds: {version: cf31e6f82d65, bytes: 3ea1426fd718}
  same: virtual_hosts request_headers_to_remove
  typed_per_filter_config.hanse_reconnect_9072edb54ca8:
    source_code.inline_string: function envoy_on_request(h) h:streamInfo():drainConnectionUponCompletion() end
    "@type": LuaPerRoute
TypedExtensionConfig addresses~3:
  xds: {version: 03c245542128, bytes: b41f990afb5b}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.3:5432"] ? ["pods_20000~shop_db.default.dc1.internal.ID.consul"][{"10.1.0.3:5432":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
