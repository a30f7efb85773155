/**
 * Descriptions of the metrics, for docs/reference/metrics.md.
 */

export type MetricType = 'counter' | 'gauge' | 'summary'
export type Metric = readonly [type: MetricType, labels: readonly string[], meaning: string]
type MetricTable = Readonly<Record<string, Metric>>

const counter = (meaning: string, ...labels: string[]): Metric => ['counter', labels, meaning]
const gauge = (meaning: string, ...labels: string[]): Metric => ['gauge', labels, meaning]
const summary = (meaning: string, ...labels: string[]): Metric => ['summary', labels, meaning]
const timeTo = (operation: string): Metric => summary(`Time to ${operation}.`)

/** The servers' metrics, by section of the page. */
export const METRIC_SECTIONS: Readonly<Record<string, MetricTable>> = {
  'Cluster peering': {
    'consul.peering.healthy': gauge(
      '1 if the peering is active and no address is closed, otherwise 0. Absent until its token is used.',
      'peer_name',
      'peer_id',
    ),
    'consul.peering.exported_services': gauge(
      'Number of services that are exported to the peer.',
      'peer_name',
      'peer_id',
    ),
    'hanse.peering.imported_services': gauge(
      'Number of services that are imported from the peer.',
      'peer_name',
      'peer_id',
    ),
    'hanse.peering.imports_age_seconds': gauge("Time since the peer's last recorded message.", 'peer_name', 'peer_id'),
  },
  'Federation and replication': {
    'hanse.federation.problems': gauge('Number of problems that `hanse federation status` reports on this server.'),
    'hanse.federation.reachable': gauge(
      "1 if this server can reach the remote datacenter's servers, otherwise 0.",
      'datacenter',
    ),
    'hanse.federation.unknown': gauge(
      '1 if this server [has not observed](diagnostics.md#unknown-values) whether the datacenter is reachable, or how far replication from it lags, otherwise 0.',
      'datacenter',
    ),
    'hanse.mesh.runway_seconds': gauge(
      'How long calls would continue without servers: the time until the first service certificate of any live server in this datacenter expires.',
    ),
    'hanse.federation.degraded': gauge(
      '1 if this secondary has [lost contact with the primary](recovery.md#when-the-primary-is-unreachable), otherwise 0.',
    ),
    'hanse.federation.primary_replaced': gauge(
      '1 if the primary has been reinstalled or has lost its data since this secondary replicated from it, otherwise 0.',
    ),
    'hanse.federation.connections': gauge(
      'Open connections between the local mesh gateways and a remote datacenter, as the gateways report them.',
      'datacenter',
    ),
    'hanse.federation.bytes_sent': counter(
      'Bytes that the local mesh gateways reported sending to a remote datacenter.',
      'datacenter',
    ),
    'hanse.federation.bytes_received': counter(
      'Bytes that the local mesh gateways reported receiving from a remote datacenter.',
      'datacenter',
    ),
    'hanse.replication.lag_seconds': gauge(
      "A secondary's replication lag, in seconds. Until the leader's first successful round, it is absent, or the time for which that leader has been failing.",
      'type',
    ),
    'hanse.replication.unreadable': gauge("Number of the primary's records that a secondary cannot replicate.", 'type'),
    'consul.leader.replication.TYPE.status': gauge(
      '1 if the last replication round succeeded, otherwise 0. `TYPE` is the replicated data, such as `config-entries`, `acl-policies`, `acl-roles` or `acl-tokens`.',
    ),
    'consul.leader.replication.TYPE.index': gauge("The primary's index at the last successful replication round."),
    'consul.rpc.cross-dc': counter('RPCs sent to another datacenter.', 'datacenter'),
    'hanse.wan.packet.dropped': counter(
      'WAN gossip packets that could not be sent through the mesh gateways.',
      'reason',
    ),
  },
  'Proxies and xDS': {
    'hanse.proxies.connected': gauge(
      'Sidecars and gateways that get their configuration from this server. `data_plane` is `envoy` or `built-in`.',
      'datacenter',
      'data_plane',
    ),
    'hanse.proxies.refusals': gauge("xDS resources that this server's Envoys currently reject (NACK).", 'datacenter'),
    'hanse.proxies.registered': gauge(
      "The datacenter's registered proxies in each [state](../operations/proxies.md), on all servers. Every server reports all of them.",
      'state',
    ),
    'hanse.proxies.outdated': gauge(
      'Those of them that need attention: they are unsupported, or have not been current for 30 seconds, and are neither starting nor stopping.',
      'state',
    ),
    'hanse.kubernetes.controllers': gauge(
      'Kubernetes clusters by the state of their controller: `current`, `stale`, `unknown`, `stopped`, `expired` or `conflict`. Only the leader reports it.',
      'state',
    ),
    'hanse.proxies.limit_reached': counter(
      'Requests and connections that reached a limit in a proxy that reports to this server. `Lanes` keeps rising while an Envoy has too few lanes. `hanse federation status` names the services.',
      'limit',
    ),
    'hanse.traffic.proxies': gauge('Proxies that report their traffic to this server.'),
    'hanse.traffic.stored_edges': gauge('Number of caller-callee pairs in the traffic history of this server.'),
    'hanse.traffic.stored_bytes': gauge('Size of the traffic history that this server holds in memory.'),
    'hanse.traffic.dropped_samples': counter(
      'Samples in traffic reports that this server dropped. `reason` is `invalid` or `limit`.',
      'reason',
    ),
    'hanse.traffic.queries_rejected': counter(
      'Traffic queries that the server rejected because too many were waiting.',
    ),
    'hanse.traffic.denial_logs_dropped': counter(
      'Envoy access log messages about denied calls that the server dropped because they exceeded its rate limit.',
    ),
    'hanse.traffic.reports_discarded': counter(
      'Traffic reports that this server discarded while many proxies waited to start.',
    ),
    'hanse.traffic.streams_refused': counter(
      'Traffic report streams from Envoy that the server closed because the token was invalid, a report was malformed, or a limit was reached.',
    ),
    'hanse.xds.recomputations': counter(
      'Steps that the server ran to bring proxies up to date after changes.',
      'stage',
    ),
    'hanse.xds.responses_deferred': counter("Large xDS responses that had to wait for the server's send budget."),
    'hanse.xds.refused': counter('xDS updates that an Envoy rejected (NACK).'),
    'hanse.xds.streams': gauge('Open xDS streams.'),
    'consul.xds.server.streams': gauge('The same as `hanse.xds.streams`.', 'version'),
    'hanse.xds.streams_waiting': gauge('Authenticated xDS streams that wait to start, as after a restart.'),
    'hanse.xds.capacity': gauge('The number of xDS streams that this server admits while it has free memory.'),
    'hanse.xds.streams_refused': counter(
      'xDS streams that this server refused. `reason` is `capacity`, `memory` (near the memory limit), `starting` (too many at once), `duplicate` (too many of one proxy) or `outdated` (the server has lost its store; includes built-in proxies).',
      'reason',
    ),
    'hanse.relay.xds_streams': gauge('xDS streams that this client agent relays to servers.'),
    'hanse.relay.failovers': counter('Times that this client agent chose another server for its proxies.'),
    'hanse.xds.streams_shed': counter(
      'Streams that this server ended to move them to other servers. `kind` is `xds` or `traffic`.',
      'kind',
    ),
  },
  Certificates: {
    'hanse.certificate.expiry': gauge(
      'Seconds until a certificate, or a CA above it, expires. Client agents report their own. The kind `gateway` is [a certificate that you supply](gateway-certificates.md#watch-the-expiry) to a gateway of this server. It and `leaf` have no `key_id`.',
      'datacenter',
      'kind',
      'name',
      'key_id',
    ),
    'consul.mesh.active-root-ca.expiry': gauge('Seconds until the active root CA certificate expires.', 'datacenter'),
    'consul.mesh.active-signing-ca.expiry': gauge(
      "Seconds until the signing CA certificate expires: a secondary's intermediate, or the primary's root.",
      'datacenter',
    ),
    'consul.agent.tls.cert.expiry': gauge("Seconds until this server's TLS certificate expires.", 'datacenter'),
  },
  'Leadership and storage': {
    'consul.server.isLeader': gauge('1 if this server is the leader, otherwise 0.'),
    'consul.raft.state.leader': counter('Times that this server became the leader.'),
    'consul.autopilot.healthy': gauge('1 if all servers are healthy, otherwise 0. Only the leader reports it.'),
    'consul.autopilot.failure_tolerance': gauge('Number of servers that can fail without an outage.'),
    'consul.raft.applied_index': gauge('The index of the last write that this server has applied.'),
    'consul.raft.apply': counter(
      'Writes committed to the store. Also recorded on a single server, which does not use Raft.',
    ),
    'consul.raft.commitTime': timeTo('commit a write to the store'),
    'hanse.state.conflict': counter('Write attempts that conflicted with a concurrent write.'),
    'hanse.state.busy': counter('Writes rejected because too many writes were in progress.'),
    'hanse.state.stream_lost': counter("Times that the store's change stream ended and the server reloaded its state."),
    'hanse.store.batch': summary('Number of transactions in each commit.'),
    'hanse.store.busy': counter('Transactions rejected because the commit queue was full.'),
    'hanse.store.failed': counter(
      'Failed store operations, for example because the disk is full or etcd is unavailable.',
    ),
    'hanse.store.used_bytes': gauge("The size that counts against the store's limit or etcd's quota."),
    'hanse.store.limit_bytes': gauge(
      "The store's limit or etcd's quota. Absent if an external etcd does not reveal it.",
    ),
    'hanse.store.full': gauge('1 if the store has reached its limit, or etcd has a NOSPACE alarm.'),
    'hanse.disk.free_bytes': gauge(
      "Free space on each disk that holds a server's data directory, store or backups.",
      'path',
    ),
    'hanse.disk.size_bytes': gauge('Size of that disk.', 'path'),
    'hanse.store.replaced': counter("Times that the store's whole contents were replaced, as in a snapshot restore."),
    'hanse.server.outdated': gauge('1 while this server has lost etcd, otherwise 0.'),
    'hanse.store.stale_ms': gauge('How long this server took to catch up with etcd the last time, in milliseconds.'),
    'hanse.takeover.consul_servers': gauge(
      'Consul servers of this datacenter that are running beside the Hanse servers.',
    ),
    'hanse.snapshot.restored': counter('Snapshots restored through this server.'),
    'hanse.backup.age': gauge(
      "Seconds since the newest scheduled backup, or since the server's start if the server knows of no backup.",
      'destination',
    ),
    'hanse.backup.failed': counter('Failed attempts to write, verify or prune scheduled backups.', 'destination'),
    'hanse.backup.late': gauge(
      '1 if the newest scheduled backup is older than two backup intervals, or if there is no known backup and the last attempt failed. Otherwise 0.',
      'destination',
    ),
    'hanse.audit.suppressed': counter('Reads and failed requests that the rate limit kept out of the audit log.'),
  },
  'Catalog size': {
    'consul.state.nodes': gauge('Nodes in the catalog.', 'datacenter'),
    'consul.state.services': gauge('Distinct service names in the catalog.', 'datacenter'),
    'consul.state.service_instances': gauge('Service instances in the catalog.', 'datacenter'),
    'consul.state.billable_service_instances': gauge(
      'Service instances other than proxies, gateways and the servers.',
      'datacenter',
    ),
    'consul.state.connect_instances': gauge(
      'Instances of sidecars, gateways and mesh-native services.',
      'datacenter',
      'kind',
    ),
    'consul.state.config_entries': gauge('Config entries.', 'datacenter', 'kind'),
    'consul.state.kv_entries': gauge('Keys in the key/value store.', 'datacenter'),
    'hanse.catalog.limit_reached': counter(
      'Times that the server rejected or omitted data because a limit was reached. The `limit` label is `kubernetes_services` (20,000 records, or 5,000 in a namespace), `gateway_api` (gateways or routes), `namespace_policies` (namespaces in audit mode or with port exceptions), `blocks`, `refused_addresses` ([Services without endpoints](applications.md#services-without-endpoints)), `mesh_addresses` ([addresses in sidecars](transparent-proxy.md#addresses)), `virtual_ips` ([no free address](dns.md#reuse-of-virtual-ips)), `pod_virtual_ips` ([pods with a DNS name](dns.md#names)), `service_exports` ([ServiceExports](limits.md#exports)), `routable_instances` and `watched_targets` ([load balancing across datacenters](traffic-management.md#load-balancing-across-datacenters)), or `federated_services` (the quota of published services).',
      'limit',
    ),
  },
  'HTTP, DNS and gRPC': {
    'consul.api.http': summary(
      'Time to serve an HTTP request. `path` is the route with `_` for `/`, such as `v1_kv_`.',
      'method',
      'path',
    ),
    'hanse.http.connections_refused': counter('HTTP connections and HTTP/2 streams that the server refused.', 'reason'),
    'consul.dns.domain_query': timeTo('answer a DNS query'),
    'hanse.dns.malformed': counter('DNS messages that could not be parsed.'),
    'hanse.dns.recursors_failed': counter('Forwarded DNS queries that no recursor answered.'),
    'hanse.dns.connections_closed': counter(
      'DNS connections over TCP that were closed because the connection limit was reached.',
    ),
    'hanse.grpc.calls': counter('gRPC calls received.'),
    'hanse.grpc.connections_refused': counter('gRPC connections that the server refused.', 'reason'),
  },
  RPC: {
    'consul.rpc.request': counter('RPCs received from other agents.'),
    'consul.rpc.query': counter("Read queries evaluated. Responses from the HTTP API's caches are not counted."),
    'consul.rpc.queries_blocking': gauge('Blocking queries that are waiting for a change.'),
    'hanse.endpoints.waits_ended': counter(
      'Blocking queries ended early because too many were waiting (`TOO_MANY_WAITERS`).',
    ),
    'consul.client.rpc': counter('RPCs from a client agent to its servers.'),
    'consul.client.rpc.failed': counter('RPCs from a client agent that failed after all retries.'),
    'hanse.client.rpc': counter('The same as `consul.client.rpc`.'),
    'hanse.client.rpc.failed': counter('The same as `consul.client.rpc.failed`.'),
    'hanse.agent.cache.stale': counter(
      'Results that a client agent served from its cache because no server confirmed them.',
    ),
    'hanse.agent.cache.evicted': counter("Results evicted because a client agent's cache was full."),
    'hanse.agent.cache.unwatched': counter(
      'Reads that a client agent sent to a server because its cache had reached the limit on blocking queries.',
    ),
    'hanse.rpc.pool.dialled': counter('RPC connections opened to other servers.'),
    'hanse.rpc.pool.dial_failed': counter('Failed attempts to open an RPC connection.'),
    'hanse.rpc.pool.calls_refused': counter(
      'Outgoing RPCs rejected because all connections to the target were at their call limit.',
    ),
    'hanse.server_port.accepted': counter('Connections accepted on the server RPC port.', 'protocol'),
    'hanse.server_port.refused': counter('Connections and streams refused on the server RPC port.', 'reason'),
    'hanse.server_port.memory_full': counter(
      'Incoming RPCs aborted because in-flight requests reached their memory limit (`REQUEST_MEMORY_FULL`).',
    ),
  },
  'Operation latency': {
    'consul.catalog.register': timeTo('register a node, service or check'),
    'consul.catalog.deregister': timeTo('deregister a node, service or check'),
    'consul.config_entry.apply': timeTo('write a config entry'),
    'consul.config_entry.delete': timeTo('delete a config entry'),
    'consul.intention.apply': timeTo('write or delete an intention'),
    'consul.kvs.apply': timeTo('write or delete a key'),
    'consul.txn.apply': timeTo('run a transaction that writes'),
    'consul.txn.read': timeTo('run a read-only transaction'),
    'consul.session.apply': timeTo('create or destroy a session'),
    'consul.session.renew': timeTo('renew a session'),
    'consul.prepared-query.apply': timeTo('write or delete a prepared query'),
    'consul.prepared-query.execute': timeTo('execute a prepared query'),
    'consul.prepared-query.execute_remote': timeTo('execute a prepared query for another datacenter'),
    'consul.prepared-query.explain': timeTo('explain a prepared query'),
    'consul.acl.login': timeTo('log in with an auth method'),
    'consul.acl.logout': timeTo('log out'),
    'consul.acl.token.upsert': timeTo('write a token'),
    'consul.acl.token.clone': timeTo('clone a token'),
    'consul.acl.token.delete': timeTo('delete a token'),
    'consul.acl.policy.upsert': timeTo('write a policy'),
    'consul.acl.policy.delete': timeTo('delete a policy'),
    'consul.acl.role.upsert': timeTo('write a role'),
    'consul.acl.role.delete': timeTo('delete a role'),
    'consul.acl.authmethod.upsert': timeTo('write an auth method'),
    'consul.acl.authmethod.delete': timeTo('delete an auth method'),
    'consul.acl.bindingrule.upsert': timeTo('write a binding rule'),
    'consul.acl.bindingrule.delete': timeTo('delete a binding rule'),
  },
  Gossip: {
    'consul.members.servers': gauge('Alive servers in the LAN gossip pool.', 'datacenter'),
    'consul.members.clients': gauge('Alive client agents in the LAN gossip pool.', 'datacenter'),
    'consul.serf.member.join': counter('Members that joined a gossip pool.'),
    'consul.serf.member.left': counter('Members that left gracefully.'),
    'consul.serf.member.failed': counter('Members that failed.'),
    'consul.serf.member.update': counter("Changes to a member's tags."),
    'consul.serf.events': counter('User events received.'),
    'consul.serf.queries': counter('Gossip queries received, such as keyring operations.'),
    'consul.memberlist.msg.suspect': counter('Times that a member was suspected of having failed.'),
    'consul.memberlist.msg.dead': counter('Times that a member was declared dead.'),
    'consul.memberlist.health.score': gauge('0 if this agent keeps up with LAN gossip, and up to 7 if it is slow.'),
    'consul.serf.queue.Event': summary('User events that wait to be gossiped in the LAN pool.'),
    'consul.serf.queue.Intent': summary('Joins and leaves that wait to be gossiped in the LAN pool.'),
    'consul.serf.queue.Query': summary('Queries that wait to be gossiped in the LAN pool.'),
    'hanse.gossip.dropped': counter('Gossip messages that could not be read.'),
    'hanse.gossip.mismatch': counter(
      'Times that another gossip member was found to use a different setting, such as the encryption key. Each mismatch is counted at most once a minute.',
    ),
    'hanse.gossip.unroutable': counter('Gossip packets dropped because there was no route to the member.'),
    'hanse.gossip.streams_refused': counter('Incoming gossip streams that the server refused.'),
    'hanse.agent.events_unreadable': counter('User events that could not be decoded.'),
  },
  Process: {
    'consul.version': gauge(
      'Always 1. `version` is the Consul version that Hanse reports to clients.',
      'version',
      'pre_release',
    ),
    'hanse.retry.failures': counter(
      'Failed attempts of background tasks that the server retries, such as `replication` or `leader_task`. Not all retries count; those of the store and of catalog sync do not.',
      'loop',
    ),
    'consul.runtime.alloc_bytes': gauge('Bytes of memory that the runtime has allocated.'),
    'consul.runtime.sys_bytes': gauge('Resident memory of the process, in bytes.'),
    'consul.runtime.total_gc_pause_ns': gauge(
      'Total garbage collection pause time since the process started, in nanoseconds.',
    ),
    'consul.runtime.total_gc_runs': gauge('Garbage collections since the process started.'),
  },
}

/** Metrics that the built-in proxies record in their own processes. */
export const BUILT_IN_PROXY_METRICS: MetricTable = {
  'hanse.sidecar.inbound': counter('Inbound connections that the sidecar allowed.'),
  'hanse.sidecar.outbound': counter('Connections from the application to an upstream.', 'upstream'),
  'hanse.sidecar.refused': counter('Connections that the sidecar refused.', 'why'),
  'hanse.gateway.connections': counter('Connections that the mesh gateway forwarded.', 'route'),
  'hanse.gateway.failures': counter('Connections for which the mesh gateway reached no endpoint.', 'route'),
  'hanse.gateway.refused': counter('Connections that the mesh gateway refused.', 'reason'),
}

/** Metrics that tunnel agents record in their own processes. */
export const TUNNEL_AGENT_METRICS: MetricTable = {
  'hanse.tunnel.open': gauge('Open tunnels.'),
  'hanse.tunnel.failing': gauge('Open tunnels whose new connections fail.'),
  'hanse.tunnel.streams': gauge('Open connections through those tunnels.'),
  'hanse.tunnel.streams_opened': counter('Connections that were opened through a tunnel.'),
  'hanse.tunnel.connections_refused': counter(
    'Connections that the agent closed instead of forwarding them.',
    'reason',
  ),
}
