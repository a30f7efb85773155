# The lanes that only audit mode allowed drain or close.
# Shows what differs from pod-tcp.yaml. "same" refers to that file, or else to the lane above. Written by `npm run xds:golden`.

effects:
- closes Cluster lane:1:dc1/*:shop_db:5432
- closes Cluster lane:5:dc1/shop_db:shop_db:5432
- closes Cluster lane:6:dc1/shop_*:shop_db:5432
- drains chain lane:1:dc1/*:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- drains chain lane:5:dc1/shop_db:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- drains chain lane:6:dc1/shop_*:shop_db:5432 of Listener lanes:tcp:local_app_shop_db_5432_tcp
- drains chain plaintext:5432 of Listener public_listener:10.1.0.3:20000
- drains chain plaintext:mesh of Listener public_listener:10.1.0.3:20000
- drains chain plaintext:other of Listener public_listener:10.1.0.3:20000
- drains chain refused of Listener outbound_listener:127.0.0.1:15001
- drains chain upstream~shop_db of Listener outbound_listener:127.0.0.1:15001
- drains chain upstream~shop_db?host=db-0 of Listener outbound_listener:127.0.0.1:15001
- removes Cluster lane:1:dc1/*:shop_db:5432
- removes Cluster lane:5:dc1/shop_db:shop_db:5432
- removes Cluster lane:6:dc1/shop_*:shop_db:5432
Cluster lane:1:dc1/*:shop_db:5432: absent
Cluster lane:2:*/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","*","*","open",[["*",[["*",["audit",[[true,"",[],[]]]]],["shop_jobs",["rule",[[true,"",[],[]]]]],["shop_web",["rule",[[true,"",[],[]]]]]]],["dc1",[]]]]'
    bytes: 7444fb847d63
  same: type per_connection_buffer_limit_bytes health_checks circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
Cluster lane:7:dc1/*:shop_db:5432:
  xds:
    version: '["lanes:tcp:local_app_shop_db_5432_tcp","shop_db:5432",false,"t8j1lTX4item0SOo","dc1","*","open",[["dc1",[]]]]'
    bytes: 373d48754de1
  same: type per_connection_buffer_limit_bytes circuit_breakers transport_socket metadata alt_stat_name close_connections_on_host_health_failure ignore_health_on_host_removal load_assignment transport_socket_matches
  health_checks:
  - timeout: 130s
    interval: 0.500s
    unhealthy_threshold: 1000000
    healthy_threshold: 1
    http_health_check: {host: held_checks, path: /7}
    no_traffic_interval: 0.500s
Listener lanes:tcp:local_app_shop_db_5432_tcp:
  xds: {version: dc602cc30b4e~plain.a2150745bdf7509afaf808cc.98a94f8b2658, bytes: 2065af8853b0}
  same: per_connection_buffer_limit_bytes internal_listener stat_prefix filter_chain_matcher
  filter_chains:
  - {same: lane:2:*/*:shop_db:5432}
  - {same: lane:3:dc1/shop_jobs:shop_db:5432}
  - {same: lane:4:dc1/shop_web:shop_db:5432}
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config: {stat_prefix: lanes, cluster: lane:7:dc1/*:shop_db:5432, idle_timeout: 0s, "@type": TcpProxy}
    name: lane:7:dc1/*:shop_db:5432
  - {same: closed}
