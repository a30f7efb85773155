# A transparent pod with an HTTP port, its lanes, and a readiness probe.
# "same" refers to the lane above. Written by `npm run xds:golden`.

Cluster exposed_cluster_8080_http:
  xds: {version: eeb8fd57e0a3, bytes: 0d5ebe80088a}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: exposed_cluster_8080_http
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.0.2, port_value: 8080}}]}]
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 10000, max_requests_per_connection: 1, max_response_headers_kb: 1024}
    explicit_http_config.http_protocol_options.enable_trailers: true
    "@type": HttpProtocolOptions
Cluster held_checks:
  xds: {version: 11d00521043b, bytes: 7c1584850b98}
  type: STATIC
  circuit_breakers.thresholds: [{max_connections: 1, max_pending_requests: 1024, max_requests: 2147483647, max_retries: 2147483647}]
  metadata.typed_filter_metadata.envoy.stats_matcher: {reject_all: true, "@type": StatsMatcher}
  load_assignment:
    cluster_name: held_checks
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.193.18.104, port_value: 20700}}]}]
Cluster lane:1:dc1/*:shop_api:8080:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api:8080",true,"NyNBCIn_boB6AYUC","dc1","*","open",[["dc1",[]]]]'
    bytes: b4eaf21c55a5
  type: STATIC
  per_connection_buffer_limit_bytes: 65536
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /1}
    no_traffic_interval: 0.500s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      passthrough_metadata: [{kind.cluster: {}, name: caller_ip}]
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  metadata:
    filter_metadata.caller_ip: {port: "8080", cluster: lanes:http:local_app_shop_api_8080_http:caller_ip}
    typed_filter_metadata.envoy.stats_matcher:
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
          address.envoy_internal_address.server_listener_name: caller_ip
          health_check_config.address.socket_address: {address: 127.193.18.104, port_value: 20700}
          additional_addresses: [{address.envoy_internal_address.server_listener_name: unsent_requests}]
  transport_socket_matches:
  - name: plain
    match.plain: true
    transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
Cluster lane:2:*/*:shop_api:8080:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api:8080",true,"NyNBCIn_boB6AYUC","*","*","open",[["*",[["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 968c64a9a282
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /2}
    no_traffic_interval: 0.500s
Cluster lane:3:dc1/shop_web:shop_api:8080:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api:8080",true,"NyNBCIn_boB6AYUC","dc1","shop_web","open",[["dc1",[["shop_web",["rule",[[true,"",[],[]]]]]]]]]'
    bytes: 7867db6e7bed
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /3}
    no_traffic_interval: 0.500s
Cluster lanes:http:local_app_shop_api_8080_http:
  xds: {version: a53de1e3a06a, bytes: 47f18326eb1a}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  transport_socket:
    name: envoy.transport_sockets.internal_upstream
    typed_config:
      transport_socket: {name: envoy.transport_sockets.raw_buffer, typed_config.@type: RawBuffer}
      "@type": InternalUpstreamTransport
  metadata.filter_metadata.hanse.lanes: qWUWi8024Ax6EpDD
  alt_stat_name: local_app_shop_api_8080_http
  load_assignment:
    cluster_name: lanes:http:local_app_shop_api_8080_http
    endpoints:
    - lb_endpoints:
      - endpoint: {address.envoy_internal_address.server_listener_name: lanes:http:local_app_shop_api_8080_http, hostname: 10.1.0.2:8080}
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
    use_downstream_protocol_config:
      http_protocol_options:
        header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
        enable_trailers: true
      http2_protocol_options:
        max_concurrent_streams: 255
        initial_stream_window_size: 1048576
        initial_connection_window_size: 2147483647
        max_outbound_frames: 250000
        max_consecutive_inbound_frames_with_empty_payload: 1000
        max_inbound_priority_frames_per_stream: 10000
        override_stream_error_on_invalid_http_message: true
        max_header_field_size_kb: 256
    "@type": HttpProtocolOptions
Cluster lanes:http:local_app_shop_api_8080_http:caller_ip:
  xds: {version: 4740ea13cbb9, bytes: da1321232a4c}
  type: ORIGINAL_DST
  connect_timeout: 5s
  per_connection_buffer_limit_bytes: 65536
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config:
    source_address: {address: 127.94.0.1, port_value: 0}
    socket_options: [{level: "1", name: "12", int_value: "4"}, {name: "24", int_value: "1"}, {level: "1", name: "25", buf_value: bG8=}]
    extra_source_addresses:
    - address: {address: ::1, port_value: 0}
      socket_options.socket_options: [{level: "1", name: "12", int_value: "4"}, {name: "24", int_value: "1"}]
  metadata.typed_filter_metadata.envoy.stats_matcher: {inclusion_list.patterns: [{suffix: .upstream_cx_connect_fail}], "@type": StatsMatcher}
  alt_stat_name: local_app_shop_api_8080_http
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 6, keepalive_time: 30, keepalive_interval: 10}
Cluster local_app_shop_api_8080_http:
  xds: {version: 1c281139bcc1, bytes: 8069f1873876}
  type: STATIC
  connect_timeout: 5s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: local_app_shop_api_8080_http
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 10.1.0.2, port_value: 8080}}]}]
  typed_extension_protocol_options.envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    common_http_protocol_options: {idle_timeout: 1.500s, max_headers_count: 10000, max_response_headers_kb: 1024}
    use_downstream_protocol_config:
      http_protocol_options:
        header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
        enable_trailers: true
      http2_protocol_options:
        max_concurrent_streams: 255
        initial_stream_window_size: 1048576
        initial_connection_window_size: 2147483647
        max_outbound_frames: 250000
        max_consecutive_inbound_frames_with_empty_payload: 1000
        max_inbound_priority_frames_per_stream: 10000
        override_stream_error_on_invalid_http_message: true
        max_header_field_size_kb: 256
    "@type": HttpProtocolOptions
Cluster original-destination:
  xds: {version: 8912e6acd8be, bytes: 03ae09286487}
  type: ORIGINAL_DST
  connect_timeout: 5s
  lb_policy: CLUSTER_PROVIDED
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "6", name: "44", int_value: "1500"}]
  upstream_connection_options.tcp_keepalive: {keepalive_probes: 4, keepalive_time: 10, keepalive_interval: 3}
Cluster refused_addresses:
  xds: {version: ea07c9d4a00e, bytes: 47aa1f8af6dc}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 1s
  health_checks:
  - timeout: 1s
    interval: 3s
    unhealthy_threshold: 1
    healthy_threshold: 1
    reuse_connection: false
    tcp_health_check: {}
    no_traffic_interval: 3s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "1", name: "12", int_value: "5"}]
  ignore_health_on_host_removal: true
Cluster restored_addresses:
  xds: {version: 59ca8613dda4, bytes: dd7f86b57e73}
  type: EDS
  eds_cluster_config.eds_config: {ads: {}, resource_api_version: V3}
  connect_timeout: 1s
  health_checks:
  - timeout: 1s
    interval: 86400s
    unhealthy_threshold: 1
    healthy_threshold: 1
    reuse_connection: false
    tcp_health_check: {}
    no_traffic_interval: 86400s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  upstream_bind_config.socket_options: [{level: "1", name: "12", int_value: "3"}]
  ignore_health_on_host_removal: true
Cluster syn_filter:
  xds: {version: 3e07d70e6e15, bytes: ccfc5e036940}
  type: STATIC
  connect_timeout: 1s
  health_checks:
  - timeout: 1s
    interval: 15s
    unhealthy_threshold: 1
    healthy_threshold: 1
    reuse_connection: false
    tcp_health_check: {}
    no_traffic_interval: 15s
  circuit_breakers.thresholds: [{max_connections: 2147483647, max_pending_requests: 2147483647, max_requests: 2147483647, max_retries: 2147483647}]
  load_assignment:
    cluster_name: syn_filter
    endpoints: [{lb_endpoints: [{endpoint.address.socket_address: {address: 127.95.78.32, port_value: 20600}}]}]
ClusterLoadAssignment refused_addresses: {xds: {version: 01ef2b32345c, bytes: 01ef2b32345c}, endpoints: [{}]}
ClusterLoadAssignment restored_addresses: {xds: {version: be2cee669f41, bytes: be2cee669f41}, endpoints: [{}]}
Listener caller_ip:
  xds: {version: 8e44fe4c4392~plain.270d0de0ebdc0e4ef8ff9f09.a62791932145, bytes: c0890ba94d67}
  filter_chains:
  - filters:
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: 10.1.0.2:%DYNAMIC_METADATA(caller_ip:port)%
        - object_key: envoy.network.transport_socket.original_dst_address
          format_string.text_format_source.inline_string: "%FILTER_STATE(hanse.caller_ip:PLAIN)%:%DYNAMIC_METADATA(caller_ip:port)%"
        "@type": Config
    - name: envoy.filters.network.set_filter_state
      typed_config:
        on_new_connection:
        - {object_key: envoy.tcp_proxy.cluster, format_string.text_format_source.inline_string: "%DYNAMIC_METADATA(caller_ip:cluster)%"}
        "@type": Config
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: caller_ip, cluster: (per connection), idle_timeout: 0s, "@type": TcpProxy}
    name: (other)
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
Listener exposed_path_ready:10.1.0.2:20400:
  xds: {version: 9ea1332c42fa~plain.d7eb811232614b62b802ea8c.811d94c6d0c4, bytes: 524fcc43149d}
  address.socket_address: {address: 10.1.0.2, port_value: 20400}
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
        stream_idle_timeout: 300s
        max_request_headers_kb: 60
        common_http_protocol_options: {idle_timeout: 3600s, max_headers_count: 100}
        request_headers_timeout: 10s
        "@type": HttpConnectionManager
    name: (other)
  socket_options:
  - {level: "1", name: "9", int_value: "1"}
  - {level: "6", name: "4", int_value: "60"}
  - {level: "6", name: "5", int_value: "15"}
  - {level: "6", name: "6", int_value: "4"}
  traffic_direction: INBOUND
Listener lanes:http:local_app_shop_api_8080_http:
  xds: {version: 8f4f2e612631~plain.e08c8be20ff7422d6dcb348f.c58879937002, bytes: de5892c112f4}
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:1:dc1/*:shop_api:8080, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:1:dc1/*:shop_api:8080
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:2:*/*:shop_api:8080, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:2:*/*:shop_api:8080
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:3:dc1/shop_web:shop_api:8080, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:3:dc1/shop_web:shop_api:8080
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  per_connection_buffer_limit_bytes: 65536
  internal_listener: {}
  stat_prefix: lanes
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:3:dc1/shop_web:shop_api:8080, typed_config: {value: lane:3:dc1/shop_web:shop_api:8080, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:2:*/*:shop_api:8080, typed_config: {value: lane:2:*/*:shop_api:8080, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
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
  xds: {version: 9fc7fa0a9e5e~plain.2993e25384c0232843fab242.6f11ecfb7613, bytes: 81bbe3b357f9}
  address.pipe.path: "@hanse-destinations-5c238f685ed7071e"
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
Listener named_destinations_any:
  xds: {version: f8a5ac21692e~plain.4ece8631ac03abee5b1390e7.30e5cd9ec029, bytes: c82481227be0}
  address.pipe.path: "@hanse-destinations-2e2249025420b56f"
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
  listener_filters_timeout: 1s
  traffic_direction: OUTBOUND
  continue_on_listener_filters_timeout: true
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  stat_prefix: named_destinations_any
  enable_reuse_port: false
  filter_chain_matcher.on_no_match.action: {name: (default), typed_config: {value: (default), "@type": StringValue}}
Listener named_destinations_tls:
  xds: {version: 4e4758f07712~plain.598ac4dd993983b9fdc01d74.7096aee0fc75, bytes: 5cf305685a50}
  address.pipe.path: "@hanse-destinations-ea922e1b2fecf19e"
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
Listener open_connections:
  xds: {version: 7c9823c2a5e6~plain.64ad03bd30b90b9c3b3d94c8.dd80f04790df, bytes: 5958a9925110}
  address.socket_address: {address: 127.193.18.104, port_value: 20700}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: open_connections
        rds: {config_source: {ads: {}, resource_api_version: V3}, route_config_name: open_connections}
        http_filters:
        - {name: hanse_reconnect_b6073da3fed4, typed_config.@type: Lua, disabled: true}
        - name: envoy.filters.http.lua
          typed_config:
            default_source_code.inline_string: |-
              local lanes, count = {}, 0
              function envoy_on_request(handle)
                if not handle:metadata():get("hold") then return end
                local client = handle:streamInfo():downstreamDirectRemoteAddress()
                local lane = tonumber(handle:headers():get(":path"):sub(2)) or 0
                if lanes[client] ~= lane then
                  if count >= 2048 then lanes, count = {}, 0 end
                  lanes[client], count = lane, count + 1
                  return
                end
                local request = {[":method"] = "GET", [":path"] = "/queue", [":authority"] = "held_checks"}
                pcall(handle.httpCall, handle, "held_checks", request, nil, 120000)
              end
            "@type": Lua
        - {name: envoy.filters.http.fault, typed_config.@type: HTTPFault}
        - {name: envoy.filters.http.router, typed_config.@type: Router}
        tracing.random_sampling: {}
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          enable_trailers: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options.max_concurrent_streams: 2147483647
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        common_http_protocol_options: {idle_timeout: 0s, max_headers_count: 10000}
        request_headers_timeout: 0s
        "@type": HttpConnectionManager
    name: (other)
  metadata.filter_metadata.hanse.cluster: held_checks
Listener outbound_listener:127.0.0.1:15001:
  xds: {version: 7b797227e78c~plain.86ab0f7e1dfee829244ea70e.f2acbe7c81da, bytes: 3b3ad915ad24}
  address.socket_address: {address: 127.0.0.1, port_value: 15001}
  filter_chains:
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
    name: addresses~0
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
    name: addresses~1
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
    name: addresses~2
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
    name: addresses~3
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
    name: addresses~4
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
    name: addresses~5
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
    name: addresses~6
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
    name: addresses~7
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
    name: addresses~8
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
    name: addresses~9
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
      typed_config: {stat_prefix: named_destinations_any, cluster: named_destinations_any, idle_timeout: 0s, "@type": TcpProxy}
    name: named_destinations_any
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
  - {name: envoy.filters.listener.original_dst, typed_config.@type: OriginalDst}
  - name: server_names
    filter_disabled.not_match.or_match.rules:
    - {destination_port_range: {start: 443, end: 444}}
    - {destination_port_range: {start: 465, end: 466}}
    - {destination_port_range: {start: 636, end: 637}}
    - {destination_port_range: {start: 853, end: 854}}
    - {destination_port_range: {start: 993, end: 994}}
    - {destination_port_range: {start: 995, end: 996}}
    - {destination_port_range: {start: 5671, end: 5672}}
    - {destination_port_range: {start: 6380, end: 6381}}
    - {destination_port_range: {start: 6443, end: 6444}}
    - {destination_port_range: {start: 8443, end: 8444}}
    - {destination_port_range: {start: 8883, end: 8884}}
    - {destination_port_range: {start: 9093, end: 9094}}
    - {destination_port_range: {start: 9094, end: 9095}}
    - {destination_port_range: {start: 9243, end: 9244}}
    - {destination_port_range: {start: 27017, end: 27018}}
    config_discovery: {config_source: {ads: {}, resource_api_version: V3}, type_urls: [TlsInspector, LocalRateLimit]}
  listener_filters_timeout: 1s
  traffic_direction: OUTBOUND
  continue_on_listener_filters_timeout: true
  access_log:
  - name: hanse_denials
    filter.response_flag_filter.flags: [NR]
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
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
        exact_match_map.map.10.96.0.2.action: {name: chain, typed_config: {value: denied, "@type": StringValue}}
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
Listener public_listener:10.1.0.2:20000:
  xds: {version: ee7b5aa5971d~plain.6539f7b3aedc82d848696dd3.3a3e0dfef015, bytes: 366fc70f529a}
  address.socket_address: {address: 10.1.0.2, port_value: 20000}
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
        - {name: hanse_reconnect_9072edb54ca8, typed_config.@type: Lua, disabled: true}
        - {name: hanse.request_readings, typed_config.@type: Lua, is_optional: true, disabled: true}
        - {name: envoy.filters.http.rbac, typed_config: {rules: {}, "@type": RBAC}}
        - {name: envoy.filters.http.router, typed_config: {suppress_envoy_headers: true, "@type": Router}}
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
        - name: hanse_denials
          filter.metadata_filter:
            matcher: {filter: envoy.filters.http.rbac, path: [{key: enforced_engine_result}], value.string_match.exact: denied}
            match_if_key_not_found: false
          typed_config:
            common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
            "@type": HttpGrpcAccessLogConfig
        generate_request_id: false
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
    name: local_app_shop_api_8080_http
    transport_socket_connect_timeout: 60s
  - {filters: [{name: envoy.filters.network.direct_response, typed_config.@type: Config}], name: closed}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        stat_prefix: plaintext_refused
        cluster: (refused)
        access_log:
        - name: hanse_denials
          typed_config:
            common_config:
              log_name: denials
              grpc_service.envoy_grpc.cluster_name: local_agent
              transport_api_version: V3
              custom_tags: [{tag: plaintext, literal.value: refused}]
            "@type": TcpGrpcAccessLogConfig
        idle_timeout: 0s
        "@type": TcpProxy
    name: plaintext:refused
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
  access_log:
  - name: hanse_denials
    filter.extension_filter:
      name: envoy.access_loggers.extension_filters.cel
      typed_config:
        expression: connection.transport_failure_reason.contains('CERTIFICATE_VERIFY_FAILED') || connection.termination_details.startsWith('rbac_access_denied')
        "@type": ExpressionFilter
    typed_config:
      common_config: {log_name: denials, grpc_service.envoy_grpc.cluster_name: local_agent, transport_api_version: V3}
      "@type": TcpGrpcAccessLogConfig
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex:
          google_re2: {}
          regex: (?i)(?:(?:http)\.port\.|)(?:(?:[^.]+|api-0\.pod)\.)?shop_api\.default\.dc1\.internal\.ID\.consul
      on_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: sni, typed_config.@type: ServerNameInput}
        value_match.safe_regex: {google_re2: {}, regex: (?i).*\.internal\.ID\.consul}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.not_matcher.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "20000"}
      on_match.action: {name: plaintext:refused, typed_config: {value: plaintext:refused, "@type": StringValue}}
    - predicate.single_predicate: {input: {name: port, typed_config.@type: DestinationPortInput}, value_match.exact: "8080"}
      on_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http, "@type": StringValue}}
    on_no_match.action: {name: local_app_shop_api_8080_http, typed_config: {value: local_app_shop_api_8080_http, "@type": StringValue}}
Listener unsent_requests:
  xds: {version: 1ced85453356~plain.cd5c5e728bad345c0fcefca7.bf77bbed3653, bytes: ed9db1d3a70b}
  filter_chains:
  - filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        stat_prefix: unsent_requests
        route_config:
          name: unsent_requests
          virtual_hosts:
          - name: unsent_requests
            domains: ["*"]
            routes:
            - match.prefix: /
              direct_response: {status: 503, body.inline_string: the application refused the connection}
              response_headers_to_add: [{header: {key: x-hanse-unsent-128dd91ecaa4e7df90f8f9ad, value: connection}}]
        http_filters: [{name: envoy.filters.http.router, typed_config: {suppress_envoy_headers: true, "@type": Router}}]
        http_protocol_options:
          accept_http_10: true
          default_host_for_http_10: unknown.invalid
          header_key_format.stateful_formatter: {name: preserve_case, typed_config: {forward_reason_phrase: true, "@type": PreserveCaseFormatterConfig}}
          enable_trailers: true
          allow_custom_methods: true
          ignore_http_11_upgrade: [{safe_regex.regex: "[^wW].*"}]
        http2_protocol_options:
          max_concurrent_streams: 2147483647
          initial_stream_window_size: 1048576
          initial_connection_window_size: 2147483647
          allow_connect: true
          max_outbound_frames: 250000
          max_consecutive_inbound_frames_with_empty_payload: 1000
          max_inbound_priority_frames_per_stream: 10000
          override_stream_error_on_invalid_http_message: true
          max_header_field_size_kb: 256
          stream_reset_burst: "2147483647"
          stream_reset_rate: "2147483647"
        generate_request_id: false
        proxy_100_continue: true
        upgrade_configs: [{upgrade_type: websocket}]
        stream_idle_timeout: 0s
        max_request_headers_kb: 1024
        server_header_transformation: PASS_THROUGH
        common_http_protocol_options: {idle_timeout: 1s, max_headers_count: 10000, max_requests_per_connection: 1}
        local_reply_config.mappers:
        - filter.status_code_filter.comparison: {op: GE, value.runtime_key: "-"}
          headers_to_add: [{header: {key: server, value: envoy-destination}, append_action: OVERWRITE_IF_EXISTS_OR_ADD}]
        request_headers_timeout: 0s
        "@type": HttpConnectionManager
    name: (other)
  internal_listener: {}
RouteConfiguration open_connections:
  xds: {version: aecf085cea34, bytes: 837b3b207561}
  virtual_hosts:
  - {name: lanes, domains: ["*"], routes: [{match.prefix: /, direct_response.status: 200}]}
  - name: held_checks
    domains: [held_checks]
    routes:
    - match.path: /queue
      direct_response.status: 200
      typed_per_filter_config.envoy.filters.http.fault: {delay: {fixed_delay: 4s, percentage.numerator: 100}, "@type": HTTPFault}
    - {match.prefix: /, metadata.filter_metadata.envoy.filters.http.lua.hold: true, direct_response.status: 200}
RouteConfiguration public_listener:10.1.0.2:20000#local_app_shop_api_8080_http:
  xds: {version: c303faefc3c2, bytes: fb2248ace8bc}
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
        timeout: 0s
        retry_policy:
          retry_on: reset
          num_retries: 1
          retriable_request_headers: [{name: :method, string_match.safe_regex.regex: GET|HEAD|OPTIONS|TRACE}]
        idle_timeout: 0s
      response_headers_to_add: [{header: {key: x-hanse-refused, value: "%RESP(x-hanse-unsent-128dd91ecaa4e7df90f8f9ad)%"}}]
      response_headers_to_remove: [x-hanse-refused]
    response_headers_to_add: [{header: {key: x-hanse-refused, value: "%UPSTREAM_REQUEST_ATTEMPT_COUNT%"}, append_action: OVERWRITE_IF_EXISTS}]
    response_headers_to_remove: [x-hanse-unsent-128dd91ecaa4e7df90f8f9ad]
    typed_per_filter_config.envoy.filters.http.rbac:
      rbac.rules.policies.consul-intentions-layer4:
        permissions: [{any: true}]
        principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}]
      "@type": RBACPerRoute
  request_headers_to_remove:
  - x-forwarded-client_cert
  - x-forwarded_client-cert
  - x-forwarded_client_cert
  - x_forwarded-client-cert
  - x_forwarded-client_cert
  - x_forwarded_client-cert
  - x_forwarded_client_cert
  - x-envoy-external_address
  - x-envoy_external-address
  - x-envoy_external_address
  - x_envoy-external-address
  - x_envoy-external_address
  - x_envoy_external-address
  - x_envoy_external_address
Secret leaf:(self):
  xds: {version: 1198e87388aa, bytes: 0c3ea0db07e9}
  tls_certificate: {certificate_chain.inline_string: of shop_api, private_key.inline_string: the key of the service}
Secret leaf:shop_api:
  xds: {version: 1192b4f2fe4f, bytes: 606b65e62e0a}
  tls_certificate: {certificate_chain.inline_string: of shop_api, private_key.inline_string: the key of the service}
Secret roots: {xds: {version: bdf2ca7834cd, bytes: d6386a84d5da}, validation_context.trusted_ca.inline_string: root certificate}
TypedExtensionConfig addresses~0: {xds: {version: d89413f4466d, bytes: de0d0d493680}, typed_config.@type: Config}
TypedExtensionConfig addresses~1: {xds: {version: 790b20d9f15f, bytes: 8d70fa038683}, typed_config.@type: Config}
TypedExtensionConfig addresses~2:
  xds: {version: db04e051eeb2, bytes: 6151fb7506bc}
  typed_config:
    on_new_connection:
    - object_key: envoy.tcp_proxy.cluster
      format_string.text_format_source.inline_string: '%CEL(destination.address in ["10.1.0.2:8080"] ? ["\u0028denied\u0029"][{"10.1.0.2:8080":0}[destination.address]] : "")%'
      skip_if_empty: true
    "@type": Config
TypedExtensionConfig addresses~3: {xds: {version: a94f4d36b97e, bytes: 0fbe0e5c5d8b}, typed_config.@type: Config}
TypedExtensionConfig addresses~4: {xds: {version: f2f271ccbb28, bytes: c0d2369f9b7a}, typed_config.@type: Config}
TypedExtensionConfig addresses~5: {xds: {version: ad5d64509c01, bytes: 20ca1fa9251c}, typed_config.@type: Config}
TypedExtensionConfig addresses~6: {xds: {version: 1ec5f6f9040a, bytes: 04e94e0fbeaa}, typed_config.@type: Config}
TypedExtensionConfig addresses~7: {xds: {version: 715538ea0d22, bytes: 8a62b717766e}, typed_config.@type: Config}
TypedExtensionConfig addresses~8: {xds: {version: d0f89356ab11, bytes: "226091523808"}, typed_config.@type: Config}
TypedExtensionConfig addresses~9: {xds: {version: 39771504c726, bytes: c8ddefb5cf33}, typed_config.@type: Config}
TypedExtensionConfig permissive_mtls: {xds: {version: 1092f6531ef3, bytes: 07f4c77cb38b}, typed_config.@type: OriginalDst}
TypedExtensionConfig server_names:
  xds: {version: 0669a16f1a88, bytes: 5f25d73a9fa3}
  typed_config:
    stat_prefix: unused
    token_bucket: {max_tokens: 1, fill_interval: 3600s}
    runtime_enabled: {default_value: false, runtime_key: hanse.unused}
    "@type": LocalRateLimit
