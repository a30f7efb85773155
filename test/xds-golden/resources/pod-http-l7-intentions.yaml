# A second caller gets permissions by path, method and header.
# Shows what differs from pod-http.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects: []
Cluster lane:2:*/*:shop_api:8080:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api:8080",true,"NyNBCIn_boB6AYUC","*","*","open",[["*",[["shop_jobs",["rule",[[false,"/items/all ",[],[]],[true,"/items",["GET"],["30S0FbvlVZHnvV1p"]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 968c64a9a282
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:4:dc1/shop_jobs:shop_api:8080:
  xds:
    version: '["lanes:http:local_app_shop_api_8080_http","shop_api:8080",true,"NyNBCIn_boB6AYUC","dc1","shop_jobs","open",[["dc1",[["shop_jobs",["rule",[[false,"/items/all ",[],[]],[true,"/items",["GET"],["30S0FbvlVZHnvV1p"]]]]]]]]]'
    bytes: dab72f6c6c67
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /4}
    no_traffic_interval: 0.500s
Cluster lanes:http:local_app_shop_api_8080_http:
  xds: {version: f6afcaee4d7d, bytes: bec0414ecd64}
  same: type connect_timeout circuit_breakers transport_socket alt_stat_name load_assignment typed_extension_protocol_options
  metadata.filter_metadata.hanse.lanes: 0I_K8w16PWzYsOU1
Listener lanes:http:local_app_shop_api_8080_http:
  xds: {version: 8da17c10621e~plain.fb0e6ca9ba7a9793106edba0.cced75112c3a, bytes: 368c74f650e1}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix
  filter_chains:
  - {same: lane:1:dc1/*:shop_api:8080}
  - {same: lane:2:*/*:shop_api:8080}
  - {same: lane:3:dc1/shop_web:shop_api:8080}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:4:dc1/shop_jobs:shop_api:8080, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:4:dc1/shop_jobs:shop_api:8080
  - {same: closed}
  filter_chain_matcher:
    matcher_list.matchers:
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_web))"}
      on_match.action: {name: lane:3:dc1/shop_web:shop_api:8080, typed_config: {value: lane:3:dc1/shop_web:shop_api:8080, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:(?i:shop_jobs))"}
      on_match.action: {name: lane:4:dc1/shop_jobs:shop_api:8080, typed_config: {value: lane:4:dc1/shop_jobs:shop_api:8080, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/(?i:dc1)/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:(?i:shop_web)|(?i:shop_jobs))"}
      on_match.action: {name: lane:2:*/*:shop_api:8080, typed_config: {value: lane:2:*/*:shop_api:8080, "@type": StringValue}}
    - predicate.single_predicate:
        input: {name: caller, typed_config: {key: hanse.lane_caller, "@type": FilterStateInput}}
        value_match.safe_regex: {google_re2: {}, regex: "spiffe://[^/]+/ns/default/dc/[^/]+/svc/(?:[^/]+)"}
      on_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
    on_no_match.action: {name: closed, typed_config: {value: closed, "@type": StringValue}}
RouteConfiguration public_listener:10.1.0.2:20000#local_app_shop_api_8080_http:
  xds: {version: d691f1b18528, bytes: 25cc6ca930c7}
  same: request_headers_to_remove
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

          local RESPELLED, NONE = { ["x-team"] = { "x-team" } }, {}

          local function read_respelled(handle)
            local found = {}
            for name, sent in pairs(handle:headers()) do
              for _, own in ipairs(RESPELLED[(name:gsub("_", "-"))] or NONE) do
                if own ~= name then
                  local some, value = found[own] or {}, well_formed(sent)
                  found[own], some[#some + 1] = some, value
                  for element in value:gmatch("[^, \t][^,]*") do some[#some + 1] = element:match("^.*[^ \t]") end
                end
              end
            end
            for own, some in pairs(found) do
              set(handle, "respelled:" .. own, { some = some })
            end
          end

          local read_own = read
          read = function(handle)
            read_own(handle)
            read_respelled(handle)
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
                  - and_rules.rules:
                    - or_rules.rules:
                      - and_rules.rules:
                        - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: some}], value.present_match: true}
                        - {header: {name: x-team, string_match.exact: a}}
                      - and_rules.rules:
                        - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every0}], value.string_match.exact: a}
                        - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every1}], value.string_match.exact: a}
                        - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every2}], value.string_match.exact: a}
                        - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: header:x-team}, {key: every3}], value.string_match.exact: a}
                    - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: respelled:x-team}, {key: some}], value.present_match: true}
                  - {header: {name: :method, string_match.safe_regex.regex: GET}}
                - not_rule.or_rules.rules:
                  - or_rules.rules: [{url_path.path: {exact: /items/all, ignore_case: true}}, {url_path.path: {exact: /items/all/, ignore_case: true}}]
                  - or_rules.rules:
                    - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: exact}], value.string_match: {exact: /items/all, ignore_case: true}}
                    - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: exact}], value.string_match: {exact: /items/all/, ignore_case: true}}
                  - or_rules.rules:
                    - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: generous}], value.string_match: {exact: /items/all, ignore_case: true}}
                    - sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: generous}], value.string_match: {exact: /items/all/, ignore_case: true}}
              - not_rule.sourced_metadata.metadata_matcher: {filter: hanse.request_readings, path: [{key: invalid}], value.present_match: true}
            principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_jobs)$"}]
          consul-intentions-layer4:
            permissions: [{any: true}]
            principals: [{authenticated.principal_name.safe_regex.regex: "^spiffe://ID.consul/ns/default/dc/[^/]+/svc/(?i:shop_web)$"}]
        "@type": RBACPerRoute
