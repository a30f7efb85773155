/**
 * Descriptions of the HTTP routes, for docs/reference/http-routes.md. test/servers/rights-http.test.ts compares the
 * documented permissions with the permissions that a server enforces.
 */

export type RouteDescription = readonly [purpose: string, permission: string, blocking?: 'index' | 'hash']

const CATALOG_READ = 'node:read and service:read'
const CHECK_WRITE = "service:write, or node:write for a node's check"
const CHECK_READ = "node:read, and service:read for a service's check"
const MESH_READ = 'node:read, and service:read on the service and its sidecar'
const GATEWAY_READ = 'node:read, and service:read on the gateway and the service'
const ENTRY_WRITE = 'service:write, intention:write or mesh:write, [by kind](custom-resources.md)'

/** Routes by section of the page. A key is a method and a path, in which `:name` is a parameter. */
export const ROUTE_SECTIONS: Readonly<Record<string, Readonly<Record<string, RouteDescription>>>> = {
  Catalog: {
    'PUT /v1/catalog/register': [
      'Registers a node, service instance or check.',
      "node:write for a node; service:write for an instance, and for a sidecar's destination",
    ],
    'PUT /v1/catalog/deregister': [
      'Removes a node, service instance or check.',
      'node:write, or service:write for an instance',
    ],
    'GET /v1/catalog/datacenters': ['Lists the known datacenters.', 'none'],
    'GET /v1/catalog/nodes': ['Lists nodes.', 'node:read', 'index'],
    'GET /v1/catalog/services': ['Lists service names and their tags.', 'service:read', 'index'],
    'GET /v1/catalog/service/:service': ["Lists a service's instances.", CATALOG_READ, 'index'],
    'GET /v1/catalog/connect/:service': [
      "Lists a service's mesh-capable instances, such as its sidecars.",
      MESH_READ,
      'index',
    ],
    'GET /v1/catalog/node/:node': ['Reads a node, with its service instances as a map.', CATALOG_READ, 'index'],
    'GET /v1/catalog/node-services/:node': [
      'Reads a node, with its service instances as a list.',
      CATALOG_READ,
      'index',
    ],
    'GET /v1/catalog/gateway-services/:gateway': [
      'Lists the services of an ingress or terminating gateway.',
      'service:read on the gateway and the service',
      'index',
    ],
  },
  Health: {
    'GET /v1/health/service/:service': [
      "Lists a service's instances with their nodes and checks.",
      CATALOG_READ,
      'index',
    ],
    'GET /v1/health/connect/:service': [
      "Lists a service's mesh-capable instances with their nodes and checks.",
      MESH_READ,
      'index',
    ],
    'GET /v1/health/ingress/:service': [
      'Lists the ingress gateway instances that expose a service.',
      GATEWAY_READ,
      'index',
    ],
    'GET /v1/health/checks/:service': ["Lists a service's checks.", CATALOG_READ, 'index'],
    'GET /v1/health/node/:node': ["Lists a node's checks.", CHECK_READ, 'index'],
    'GET /v1/health/state/:state': [
      'Lists the checks that are `passing`, `warning` or `critical`, or all with `any`.',
      CHECK_READ,
      'index',
    ],
  },
  'Config entries': {
    'PUT /v1/config': [
      'Creates or replaces a config entry.',
      `${ENTRY_WRITE}; service:read on the services that the entry routes to`,
    ],
    'GET /v1/config/:kind': [
      'Lists the config entries of a kind.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'GET /v1/config/:kind/:name': [
      'Reads a config entry.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'DELETE /v1/config/:kind/:name': ['Deletes a config entry.', ENTRY_WRITE],
    'PUT /v1/local-config': [
      'Writes a config entry that applies only in this datacenter, over any resource. Needs no primary.',
      `mesh:write, and ${ENTRY_WRITE}`,
    ],
    'GET /v1/local-config/': [
      'Lists the local entries.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'GET /v1/local-config/:kind': [
      'Lists the local entries of a kind.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'GET /v1/local-config/:kind/:name': [
      'Reads a local entry as it was written.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'DELETE /v1/local-config/:kind/:name': [
      'Deletes an entry that `PUT /v1/local-config` wrote.',
      `mesh:write, and ${ENTRY_WRITE}`,
    ],
    'GET /v1/effective-config/': [
      "Lists this datacenter's effective entries, with origin, digest and problems. `?own` omits the federation's.",
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'GET /v1/effective-config/:kind': [
      'The same, for one kind.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'GET /v1/effective-config/:kind/:name': [
      'The same, as a list with one entry or none.',
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'GET /v1/internal/entry-ownership/:kind/:name': [
      "Lists the Kubernetes resources behind the federation's entry, and whether [a controller would undo an edit](local-entries.md#edits-by-command).",
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
    ],
    'GET /v1/discovery-chain/:service': [
      "Compiles a service's routers, splitters and resolvers into its discovery chain.",
      'service:read',
      'index',
    ],
    'POST /v1/discovery-chain/:service': [
      'Compiles a discovery chain with the overrides in the body.',
      'service:read',
      'index',
    ],
  },
  Intentions: {
    'GET /v1/connect/intentions': ['Lists intentions.', 'intention:read', 'index'],
    'GET /v1/connect/intentions/exact': [
      'Reads the intention from `?source=` to `?destination=`. A source in a cluster peer is `peer:<peer>/<service>`.',
      'intention:read',
    ],
    'PUT /v1/connect/intentions/exact': [
      'Creates or replaces the intention from `?source=` to `?destination=`.',
      'intention:write',
    ],
    'DELETE /v1/connect/intentions/exact': [
      'Deletes the intention from `?source=` to `?destination=`.',
      'intention:write',
    ],
    'GET /v1/connect/intentions/match': [
      'Lists the intentions that match a source or destination, in order of precedence.',
      'intention:read',
      'index',
    ],
    'GET /v1/connect/intentions/check': ['Reports whether `?source=` may connect to `?destination=`.', 'service:read'],
    'GET /v1/connect/intentions/blocks': [
      'Lists the [blocks](../guides/block-a-caller.md) that the datacenter enforces.',
      'intention:read',
      'index',
    ],
    'PUT /v1/connect/intentions/blocks': [
      'Blocks the calls from `?source=` to `?destination=` (default `*`). Optional: `source-datacenter`, `local` and `description`.',
      'intention:write on all services',
    ],
    'DELETE /v1/connect/intentions/blocks': [
      'Lifts the block with these parameters.',
      'intention:write on all services',
    ],
    'POST /v1/connect/intentions': ['Creates an intention with an ID (legacy API).', 'intention:write'],
    'GET /v1/connect/intentions/:id': ['Reads an intention by ID (legacy API).', 'intention:read'],
    'PUT /v1/connect/intentions/:id': ['Updates an intention by ID (legacy API).', 'intention:write'],
    'DELETE /v1/connect/intentions/:id': ['Deletes an intention by ID (legacy API).', 'intention:write'],
    'POST /v1/agent/connect/authorize': ['Authorizes a connection to a mesh-native service.', 'service:write'],
  },
  'Mesh CA': {
    'GET /v1/connect/ca/roots': [
      'Lists the trusted root certificates. `?pem=true` returns them as PEM, with their intermediates.',
      'none',
      'index',
    ],
    'GET /v1/agent/connect/ca/roots': ['The same as `/v1/connect/ca/roots`.', 'none', 'index'],
    'GET /v1/agent/connect/ca/leaf/:service': [
      "Returns a service's leaf certificate and private key.",
      'service:write',
      'index',
    ],
    'GET /v1/connect/ca/configuration': ['Reads the CA configuration.', 'operator:write'],
    'PUT /v1/connect/ca/configuration': ['Updates the CA configuration, which can rotate the root.', 'operator:write'],
  },
  Agent: {
    'GET /v1/agent/self': ["Returns the agent's configuration and gossip member information.", 'agent:read'],
    'GET /v1/agent/version': ["Returns the agent's version.", 'agent:read'],
    'GET /v1/agent/host': ["Describes the agent's host.", 'operator:read'],
    'GET /v1/agent/metrics': ['Returns the [metrics](metrics.md), as JSON or in the Prometheus format.', 'agent:read'],
    'GET /v1/agent/metrics/stream': ['Streams the metrics until the client disconnects.', 'agent:read'],
    'GET /v1/agent/monitor': ['Streams the log until the client disconnects.', 'agent:read'],
    'GET /v1/agent/members': ['Lists the members of the LAN gossip pool, or of the WAN pool with `?wan`.', 'node:read'],
    'PUT /v1/agent/join/:address': ['Joins the agent at an address.', 'agent:write'],
    'PUT /v1/agent/leave': ['Leaves the cluster gracefully and stops the agent.', 'agent:write'],
    'PUT /v1/agent/force-leave/:node': ['Marks a failed member as left.', 'operator:write'],
    'PUT /v1/agent/reload': ['Reloads the configuration.', 'agent:write'],
    'PUT /v1/agent/maintenance': ["Turns maintenance mode on or off for the agent's node (`?enable=`).", 'node:write'],
    'PUT /v1/agent/token/:kind': [
      "Sets one of the agent's ACL tokens, such as `default`, `agent` or `replication`.",
      'agent:write',
    ],
  },
  'Agent services and checks': {
    'GET /v1/agent/services': ['Lists the service instances registered with this agent.', 'service:read'],
    'GET /v1/agent/service/:id': ['Reads a local service instance.', 'service:read', 'hash'],
    'PUT /v1/agent/service/register': ['Registers a service instance with this agent.', 'service:write'],
    'PUT /v1/agent/service/deregister/:id': ['Removes a local service instance.', 'service:write'],
    'PUT /v1/agent/service/maintenance/:id': [
      'Turns maintenance mode on or off for an instance (`?enable=`).',
      'service:write',
    ],
    'GET /v1/agent/health/service/id/:id': [
      "Returns a local instance's health. The HTTP status code also reflects it.",
      'service:read',
    ],
    'GET /v1/agent/health/service/name/:service': [
      "Returns the health of a service's local instances. The HTTP status code also reflects it.",
      'service:read',
    ],
    'GET /v1/agent/checks': [
      'Lists the checks registered with this agent.',
      "service:read, or node:read for a node's check",
    ],
    'PUT /v1/agent/check/register': ['Registers a check with this agent.', CHECK_WRITE],
    'PUT /v1/agent/check/deregister/:id': ['Removes a local check.', CHECK_WRITE],
    'PUT /v1/agent/check/pass/:id': ['Sets a TTL check to `passing`.', CHECK_WRITE],
    'PUT /v1/agent/check/warn/:id': ['Sets a TTL check to `warning`.', CHECK_WRITE],
    'PUT /v1/agent/check/fail/:id': ['Sets a TTL check to `critical`.', CHECK_WRITE],
    'PUT /v1/agent/check/update/:id': ["Sets a TTL check's status and output.", CHECK_WRITE],
  },
  'Key/value store and sessions': {
    'GET /v1/kv/:key': ['Reads a key. With `?recurse` or `?keys`, lists a prefix.', 'key:read', 'index'],
    'PUT /v1/kv/:key': [
      'Writes a key. Supports check-and-set (`?cas=`) and locks (`?acquire=`, `?release=`).',
      'key:write',
    ],
    'DELETE /v1/kv/:key': ['Deletes a key, or a prefix with `?recurse`.', 'key:write'],
    'PUT /v1/txn': [
      'Runs key, node, service and check operations atomically.',
      'the permissions of each operation, such as key:write, node:write or service:write',
    ],
    'PUT /v1/session/create': ['Creates a session.', 'session:write'],
    'PUT /v1/session/renew/:id': ["Renews a session's TTL.", 'session:write'],
    'PUT /v1/session/destroy/:id': ['Destroys a session and releases its locks.', 'session:write'],
    'GET /v1/session/info/:id': ['Reads a session.', 'session:read', 'index'],
    'GET /v1/session/node/:node': ["Lists a node's sessions.", 'session:read', 'index'],
    'GET /v1/session/list': ['Lists sessions.', 'session:read', 'index'],
  },
  'Prepared queries, events and coordinates': {
    'GET /v1/query': ['Lists prepared queries.', 'query:read', 'index'],
    'POST /v1/query': ['Creates a prepared query.', 'query:write'],
    'GET /v1/query/:id': ['Reads a prepared query.', 'query:read', 'index'],
    'GET /v1/query/:id/execute': [
      'Executes a prepared query, by ID or name.',
      `${CATALOG_READ}; the query's own token is used if it has one`,
    ],
    'GET /v1/query/:id/explain': [
      'Shows the query that an ID or name resolves to, with its template applied.',
      'query:read',
    ],
    'PUT /v1/query/:id': ['Updates a prepared query.', 'query:write'],
    'DELETE /v1/query/:id': ['Deletes a prepared query.', 'query:write'],
    'PUT /v1/event/fire/:name': ['Fires a user event.', 'event:write'],
    'GET /v1/event/list': ['Lists the recent user events that this agent received.', 'event:read', 'index'],
    'GET /v1/coordinate/datacenters': ["Lists the servers' WAN network coordinates.", 'none'],
    'GET /v1/coordinate/nodes': ["Lists the nodes' LAN network coordinates.", 'node:read', 'index'],
    'GET /v1/coordinate/node/:node': ["Reads a node's network coordinate.", 'node:read', 'index'],
    'PUT /v1/coordinate/update': ["Updates a node's network coordinate.", 'node:write'],
  },
  ACLs: {
    'PUT /v1/acl/bootstrap': ['Creates the first management token. Works only once.', 'none'],
    'GET /v1/acl/replication': ['Returns the status of ACL replication.', 'none'],
    'POST /v1/acl/login': ["Exchanges an auth method's bearer token for an ACL token.", 'none'],
    'POST /v1/acl/logout': ["Deletes the request's token, if a login created it.", 'none'],
    'POST /v1/acl/oidc/auth-url': [
      "Begins a login with an `oidc` auth method, and returns the identity provider's `AuthURL`.",
      'none',
    ],
    'POST /v1/acl/oidc/callback': ["Exchanges the identity provider's authorization code for an ACL token.", 'none'],
    'GET /v1/acl/tokens': ['Lists tokens.', 'acl:read', 'index'],
    'PUT /v1/acl/token': ['Creates a token.', 'acl:write'],
    'GET /v1/acl/token/self': ["Reads the request's own token.", 'none', 'index'],
    'GET /v1/acl/token/:accessor': ['Reads a token.', 'acl:read', 'index'],
    'PUT /v1/acl/token/:accessor': ['Updates a token.', 'acl:write'],
    'PUT /v1/acl/token/:accessor/clone': ['Clones a token.', 'acl:write'],
    'DELETE /v1/acl/token/:accessor': ['Deletes a token.', 'acl:write'],
    'GET /v1/acl/policies': ['Lists policies.', 'acl:read', 'index'],
    'PUT /v1/acl/policy': ['Creates a policy.', 'acl:write'],
    'GET /v1/acl/policy/:id': ['Reads a policy.', 'acl:read', 'index'],
    'GET /v1/acl/policy/name/:name': ['Reads a policy by name.', 'acl:read', 'index'],
    'PUT /v1/acl/policy/:id': ['Updates a policy.', 'acl:write'],
    'DELETE /v1/acl/policy/:id': ['Deletes a policy.', 'acl:write'],
    'GET /v1/acl/templated-policies': ['Lists the policy templates.', 'acl:read'],
    'GET /v1/acl/templated-policy/name/:name': ['Reads a policy template.', 'acl:read'],
    'POST /v1/acl/templated-policy/preview/:name': [
      'Renders a policy template with the variables in the body.',
      'acl:read',
    ],
    'GET /v1/acl/roles': ['Lists roles.', 'acl:read', 'index'],
    'PUT /v1/acl/role': ['Creates a role.', 'acl:write'],
    'GET /v1/acl/role/:id': ['Reads a role.', 'acl:read', 'index'],
    'GET /v1/acl/role/name/:name': ['Reads a role by name.', 'acl:read', 'index'],
    'PUT /v1/acl/role/:id': ['Updates a role.', 'acl:write'],
    'DELETE /v1/acl/role/:id': ['Deletes a role.', 'acl:write'],
    'GET /v1/acl/auth-methods': ['Lists auth methods.', 'acl:read', 'index'],
    'PUT /v1/acl/auth-method': ['Creates an auth method.', 'acl:write'],
    'GET /v1/acl/auth-method/:name': ['Reads an auth method.', 'acl:read', 'index'],
    'PUT /v1/acl/auth-method/:name': ['Updates an auth method.', 'acl:write'],
    'DELETE /v1/acl/auth-method/:name': ['Deletes an auth method.', 'acl:write'],
    'GET /v1/acl/binding-rules': ['Lists binding rules.', 'acl:read', 'index'],
    'PUT /v1/acl/binding-rule': ['Creates a binding rule.', 'acl:write'],
    'GET /v1/acl/binding-rule/:id': ['Reads a binding rule.', 'acl:read', 'index'],
    'PUT /v1/acl/binding-rule/:id': ['Updates a binding rule.', 'acl:write'],
    'DELETE /v1/acl/binding-rule/:id': ['Deletes a binding rule.', 'acl:write'],
  },
  Operator: {
    'GET /v1/status/leader': ["Returns the leader's address.", 'none'],
    'GET /v1/status/peers': ["Lists the servers' addresses.", 'none'],
    'GET /v1/snapshot': ['Downloads a [snapshot](../operations/disaster-recovery.md).', 'acl:write'],
    'PUT /v1/snapshot': [
      "Restores a snapshot, and keeps newer trust. [Imports Consul's](consul-import.md); `?drop-peerings` agrees to lose its peerings.",
      'acl:write',
    ],
    'PUT /v1/snapshot/restore': [
      'Restores a snapshot, and returns what it kept. Takes `?dry-run`, `?rollback-tokens` and `?rollback-trust`.',
      'acl:write',
    ],
    'GET /v1/operator/keyring': ['Lists the gossip encryption keys.', 'keyring:read'],
    'POST /v1/operator/keyring': ['Installs a gossip encryption key.', 'keyring:write'],
    'PUT /v1/operator/keyring': ['Makes an installed gossip key the one that encrypts messages.', 'keyring:write'],
    'DELETE /v1/operator/keyring': ['Removes a gossip encryption key.', 'keyring:write'],
    'GET /v1/operator/raft/configuration': ['Lists the servers and shows the leader.', 'operator:read'],
    'DELETE /v1/operator/raft/peer': ['Removes a server by `?id=` or `?address=`.', 'operator:write'],
    'POST /v1/operator/raft/transfer-leader': ['Transfers leadership to another server.', 'operator:write'],
    'PUT /v1/operator/raft/transfer-leader': ['The same as `POST`.', 'operator:write'],
    'GET /v1/operator/autopilot/configuration': ['Reads the autopilot configuration.', 'operator:read'],
    'PUT /v1/operator/autopilot/configuration': ['Updates the autopilot configuration.', 'operator:write'],
    'PUT /v1/operator/takeover': ['Stores the plan and progress of `hanse takeover`.', 'acl:write and operator:write'],
    'POST /v1/operator/takeover/status': [
      "Returns the progress of `hanse takeover`, and probes Consul's servers and gossip pools.",
      'acl:write and operator:write',
    ],
    'GET /v1/operator/autopilot/health': ["Returns the servers' health and failure tolerance.", 'operator:read'],
    'GET /v1/operator/autopilot/state': ["Returns each server's detailed autopilot state.", 'operator:read'],
    'GET /v1/operator/usage': [
      'Counts nodes, services and instances. With `?global`, covers all datacenters.',
      'operator:read',
    ],
  },
  'Cluster peering': {
    'GET /v1/peerings': [
      'Lists the peerings. The list is empty for a token without the permission.',
      'peering:read',
      'index',
    ],
    'POST /v1/peering/token': [
      'Issues a single-use token for `PeerName`. Optional: `Meta` and `ServerExternalAddresses`.',
      'peering:write',
    ],
    'POST /v1/peering/establish': [
      'Redeems `PeeringToken`, and names the peer `PeerName`. Optional: `Meta`.',
      'peering:write',
    ],
    'GET /v1/peering/:name': [
      'Returns a peering, with its state and the status of its stream.',
      'peering:read',
      'index',
    ],
    'GET /v1/internal/peering/:name': [
      'The same, but its 404 has no body, unlike that of an agent without this route.',
      'peering:read',
      'index',
    ],
    'DELETE /v1/peering/:name': ['Deletes a peering, and tells the peer.', 'peering:write'],
    'GET /v1/exported-services': ['Lists the exported services, each with its peers.', '`mesh:read`', 'index'],
  },
  'Federation trust': {
    'GET /v1/federation/members': [
      'Lists the member datacenters, the state of the credential rotation, and the security protections in effect (`hanse federation members`). Only the primary datacenter also returns the status that each member has reported.',
      'operator:read',
    ],
    'PUT /v1/federation/invitation': [
      'Creates and returns an `Invitation` to join the federation (`hanse federation invite`). The body specifies the `Datacenter` to invite, and optionally `TTL`, `ConfigWritePrefixes` and `OutboundOnly`, which the response confirms.',
      'acl:write and operator:write',
    ],
    'PUT /v1/federation/join': [
      'Joins this datacenter to a federation, using the `Invitation` in the body (`hanse federation join`).',
      'acl:write and operator:write',
    ],
    'PUT /v1/federation/grant': [
      'Sets which config entries an invited datacenter may write (`hanse federation grant`). The body specifies the `Datacenter` and its complete new list of `ConfigWritePrefixes`. If `PreviousPrefixes` is set, the write fails unless that is the current list.',
      'acl:write and operator:write',
    ],
    'GET /v1/internal/declared-members': [
      'Lists the unredeemed `Invitations` that the controller has created for `global.federation.members`, without their secrets.',
      'operator:read',
    ],
    'PUT /v1/internal/declared-members': [
      'Applies one entry of `global.federation.members`: sets the `ConfigWritePrefixes` of a `Datacenter` that is a member, and otherwise returns an `Invitation`. With `Removed`, it only revokes such invitations. Works only on the servers of the primary datacenter.',
      'acl:write and operator:write',
    ],
    'GET /v1/federation/server-ca': [
      'Returns the server CA to put in the federation secret. Works only in the primary datacenter. The response includes the private key if the primary generated the CA. While the servers still use the certificates from their `tls` settings, the response has `Source` set to `tls` and contains no CA.',
      'operator:read; reading the private key requires a global management token',
    ],
    'PUT /v1/federation/evict': [
      'Evicts a datacenter from the federation (`hanse federation evict`). The body specifies the `Datacenter`.',
      'acl:write and operator:write',
    ],
    'PUT /v1/federation/leave': [
      'Makes a datacenter leave the federation (`hanse federation leave`). `Datacenter` in the body defaults to the local datacenter.',
      'acl:write and operator:write',
    ],
    'PUT /v1/federation/promotion-key': [
      'Stores the public part of a new promotion key in the primary (`hanse federation prepare-promotion`).',
      'acl:write and operator:write, on a global token',
    ],
    'PUT /v1/federation/promote/signed': [
      'Drafts the promotion of this datacenter, or carries out the signed draft (`hanse federation promote -key-file`).',
      'none; the promotion key or a global token signs the request',
    ],
    'PUT /v1/federation/promote': [
      'Promotes a secondary datacenter to primary (`hanse federation promote`). In the body, `Candidate` is the datacenter, and `PrimaryLost` and `Force` correspond to `-primary-lost` and `-force`.',
      'acl:write and operator:write, on a global token',
    ],
    'GET /v1/federation/exposed': [
      "Lists a datacenter's tokens and auth methods that may have been exposed in a compromise (`hanse federation exposed`).",
      'acl:read',
    ],
    'PUT /v1/federation/exposed': [
      'Deletes tokens and auth methods that may have been exposed in a compromise (`DeleteTokens`, `DeleteAuthMethods`). `Keep` keeps the others and stops listing them. Returns the items that are still listed.',
      'acl:write',
    ],
    'GET /v1/federation/replication-token': [
      "Returns the `SecretID` of the replication token that the last rotation created, or an empty value if there is none. A secondary datacenter returns its own token. The primary returns the federation secret's token.",
      'acl:write',
    ],
    'GET /v1/federation/rotation': [
      'Returns the credential rotation that is in progress, or else the most recent rotation. With `?target=` and optionally `&compromised`, also returns the plan for rotating that target.',
      'operator:read; also acl:read with `compromised`',
    ],
    'PUT /v1/federation/rotation': [
      'Starts rotating the credentials that `Target` in the body selects (`hanse federation rotate`). If `Compromised` is set and the target includes ACL tokens, set `ManagementSecretID` to a new UUID. That UUID becomes the secret of the new management token.',
      'acl:write and operator:write',
    ],
  },
  'Internal: federation and proxies': {
    'GET /v1/internal/ready': ['Readiness probe. Succeeds if this server has a known leader.', 'none'],
    'GET /v1/internal/federation-status': ['Returns the report of `hanse federation status`.', 'agent:read'],
    'GET /v1/internal/federation-primary': [
      'Returns what `hanse federation follow-primary -keep` would merge.',
      'operator:write',
    ],
    'PUT /v1/internal/federation-primary': [
      'Selects the primary to replicate from (`hanse federation follow-primary`).',
      'operator:write',
    ],
    'GET /v1/internal/federation-states': ["Lists every datacenter's federation state.", 'operator:read', 'index'],
    'GET /v1/internal/federation-state/:datacenter': [
      "Reads a datacenter's federation state.",
      'operator:read',
      'index',
    ],
    'GET /v1/internal/federation-states/mesh-gateways': [
      "Lists every datacenter's mesh gateways.",
      CATALOG_READ,
      'index',
    ],
    'PUT /v1/internal/gateway-traffic': [
      "Receives a mesh gateway's traffic report, or its tunnel agent's report.",
      'service:write on the gateway, or event:write on `mesh-gateway-traffic`',
    ],
    'GET /v1/internal/proxies/acknowledgements': [
      'Reports whether the proxies have acknowledged the config entry `?kind=` and `?name=`, or all changes. Repeat the request with `?at=` and the `Index` of the first response. With `?local`, the datacenter does not first catch up with the primary. With `?denied=DATACENTER/SERVICE`, `OpenCalls` lists where that caller can still call, and `?block` means its block.',
      'service:read, or mesh:read',
    ],
    'GET /v1/internal/proxies': [
      'Lists the connected proxies, and the registered ones that are not connected, with their states. `?service=` filters them by service, and `?omit-upstreams` shortens the response.',
      'service:read',
    ],
    'GET /v1/internal/traffic': [
      'Returns the observed traffic in all datacenters, per service and per caller-callee pair. `Egress` lists the calls that left the mesh or were blocked. Accepts `?window=`, `?end=`, `?service=`, `?namespace=`, `?datacenter=`, `?pods` and `?group=datacenter`.',
      'service:read',
    ],
    'GET /v1/internal/traffic/series': [
      'Returns time series of the inbound and outbound calls of `?service=`. Accepts `?window=`, `?end=` and `?datacenter=`.',
      'service:read',
    ],
    'GET /v1/internal/proxy-snapshot/:id': [
      "Returns a built-in proxy's or tunnel agent's configuration, including its private key.",
      'service:write',
      'hash',
    ],
    'DELETE /v1/internal/proxy-snapshot/:id': ['Reports that a built-in sidecar is stopping.', 'service:write'],
    'PUT /v1/internal/proxy-traffic/:id': ["Receives a built-in sidecar's traffic report.", 'service:write'],
    'GET /v1/internal/service-dump': [
      'Lists the instances of one `?kind=`, such as `connect-proxy`.',
      CATALOG_READ,
      'index',
    ],
    'GET /v1/internal/kubernetes-secrets': [
      "Returns the current step of the credential rotation, and the controller's latest report on whether its Kubernetes Secrets are up to date.",
      'operator:read',
    ],
    'PUT /v1/internal/kubernetes-secrets': [
      "Stores the controller's report on whether its Kubernetes Secrets are up to date. After the first report, credential rotations wait for the controller to update the Secrets.",
      'operator:write',
    ],
    'DELETE /v1/internal/kubernetes-secrets': [
      'Stops credential rotations from waiting for a controller that no longer exists.',
      'operator:write',
    ],
    'GET /v1/internal/gateway-api': [
      'Lists the Gateway API gateways and routes that the controller has published, without private keys.',
      'mesh:read',
      'index',
    ],
    'GET /v1/internal/route-backends': [
      'Lists the parents and backends of the Gateway API routes, without their matches and filters.',
      'service:read',
      'index',
    ],
    'PUT /v1/internal/gateway-api': [
      'Publishes or removes Gateway API gateways and routes, up to 64 per request.',
      'mesh:write',
    ],
    'GET /v1/internal/kubernetes-clusters': [
      'Lists the Kubernetes clusters that use the servers as external servers. `pods` adds the addresses of their pods, and needs read access to all services.',
      'operator:read',
      'index',
    ],
    'PUT /v1/internal/kubernetes-clusters': [
      'Claims a name for a cluster, or updates its pod ranges.',
      'operator:write',
    ],
    'DELETE /v1/internal/kubernetes-clusters': [
      'Removes the instances, nodes and records of the cluster with this `name`, `uid` and `release`. Without all three, forgets the controller of a cluster that no longer runs the servers.',
      'operator:write and acl:write',
    ],
    'GET /v1/internal/kubernetes-controllers': [
      'Lists the leases of Kubernetes controllers. `catch-up=MILLISECONDS` asks the controller of `cluster` to reconcile all changes of at least that age, and also needs `operator:write`, or write access to all intentions.',
      'operator:read',
    ],
    'PUT /v1/internal/kubernetes-controllers': ["Acquires, renews or releases a controller's lease.", 'operator:write'],
    'GET /v1/internal/multi-cluster-services': [
      'Lists the Services that this cluster exports, and those that it imports.',
      'mesh:read and service_prefix:read',
      'index',
    ],
    'PUT /v1/internal/multi-cluster-services': [
      'Publishes or removes ServiceExports, up to 64 per request.',
      'mesh:write',
    ],
    'GET /v1/internal/catalog-sync': [
      'Lists how service names are used or, with `instances`, what `cluster` has synced.',
      'mesh:read, service_prefix:read and node_prefix:read',
      'index',
    ],
    'GET /v1/internal/port-protocols': [
      'Lists the protocol of each port of the Kubernetes Services, and the reason for it. `service` selects one service.',
      'service:read',
      'index',
    ],
    'GET /v1/internal/service-locations': [
      'Lists the datacenters that have each service, and whether it is a Destination or behind a terminating gateway. `service` selects one service.',
      'service:read',
      'index',
    ],
    'GET /v1/internal/kubernetes-services': [
      'Lists the Kubernetes Services that the controller of `?cluster=` has published; `*` lists all.',
      'mesh:read',
      'index',
    ],
    'PUT /v1/internal/kubernetes-services': [
      'Publishes (`Put`) or removes (`Delete`) the Kubernetes Services of `?cluster=`, up to 64 per request.',
      'mesh:write',
    ],
    'PUT /v1/internal/local-entries': [
      "Writes a resource's local entry, or marks it as deleted with `?withdraw`.",
      `mesh:write, and ${ENTRY_WRITE}`,
    ],
    'GET /v1/internal/local-entries/:kind': [
      "Lists a cluster's local entries, and what keeps each from taking effect.",
      'service:read, intention:read, mesh:read or none, [by kind](custom-resources.md)',
      'index',
    ],
    'DELETE /v1/internal/local-entries/:kind/:name': [
      "Deletes a resource's local entry. Returns `false` while another cluster with a copy is silent.",
      `mesh:write, and ${ENTRY_WRITE}`,
    ],
    'GET /v1/internal/local-intentions': [
      "Lists the `service-intentions` entries that apply only to this datacenter's instances, filtered by `intention:read`.",
      'mesh:read',
      'index',
    ],
    'PUT /v1/internal/local-intentions': [
      'Writes a local `service-intentions` entry.',
      'mesh:write and intention:write',
    ],
    'DELETE /v1/internal/local-intentions': [
      'Deletes the local entry for the destination `?name=`.',
      'mesh:write and intention:write',
    ],
    'GET /v1/internal/exception-bypasses': [
      'Lists the port exceptions that get around a JWT requirement or an L7 deny.',
      'mesh:read, and intention:read on each listed destination',
      'index',
    ],
    'GET /v1/internal/namespace-policies': [
      "Lists the namespaces that are in audit mode, or have an egress mode or port exceptions. The record of `kube-system` has the cluster's name servers.",
      'mesh:read',
      'index',
    ],
    'PUT /v1/internal/namespace-policies': [
      "Replaces one namespace's audit mode, egress mode and port exceptions.",
      'mesh:write',
    ],
    'PUT /v1/internal/service-virtual-ip': ['Assigns manual virtual IPs to a service.', 'mesh:write'],
    'GET /v1/internal/troubleshoot/call': [
      "Diagnoses a call from `?source=` to `?destination=`, optionally on the Service's `?port=` and from the Kubernetes `?cluster=` (`hanse troubleshoot call`).",
      MESH_READ,
    ],
    'GET /v1/internal/troubleshoot/chain/:service': ["Explains a service's discovery chain.", 'service:read'],
    'GET /v1/internal/troubleshoot/failover': [
      'Checks every failover target, and the backends of splits and routes.',
      'service:read, and query:read for prepared queries',
    ],
  },
  'Internal: web UI': {
    'GET /': ['Redirects to `/ui/`. This route and the next three exist only if the web UI is enabled.', 'none'],
    'GET /ui': ['Redirects to `/ui/`.', 'none'],
    'GET /ui/:path': ["Serves the web UI's files.", 'none'],
    'GET /robots.txt': ['Asks crawlers not to index the server.', 'none'],
    'POST /v1/internal/acl/authorize': [
      "Reports which of the listed permissions the request's token has. The access `write-any` takes the segment as a prefix of names.",
      'none',
    ],
    'POST /v1/internal/acl/preview': ['Previews what a policy, role or token would allow.', 'acl:read'],
    'GET /v1/internal/summary/services': ['Lists services with their health counts.', CATALOG_READ, 'index'],
    'GET /v1/internal/summary/instances/:service': [
      "Lists a service's instances with their health.",
      CATALOG_READ,
      'index',
    ],
    'GET /v1/internal/summary/nodes': ['Lists nodes with their health counts.', 'node:read', 'index'],
    'GET /v1/internal/summary/failing': ['Summarizes the failing checks.', CATALOG_READ, 'index'],
    'GET /v1/internal/ui/services': ["Lists service summaries in the format of Consul's UI.", CATALOG_READ, 'index'],
    'GET /v1/internal/ui/oidc-auth-methods': ['Lists the names of the `oidc` auth methods.', 'none', 'index'],
    'GET /v1/internal/ui/nodes': ['Lists nodes with their services and checks.', 'node:read', 'index'],
    'GET /v1/internal/ui/node/:node': ['Reads a node with its services and checks.', 'node:read', 'index'],
    'GET /v1/internal/ui/catalog-overview': ['Counts nodes, services and checks by health.', 'operator:read'],
    'GET /v1/internal/ui/service-topology/:service': [
      "Lists a service's upstreams and downstreams.",
      'service:read',
      'index',
    ],
    'GET /v1/internal/ui/gateway-services-nodes/:gateway': [
      'Summarizes the services behind a gateway.',
      GATEWAY_READ,
      'index',
    ],
    'GET /v1/internal/ui/gateway-intentions/:gateway': [
      "Lists the intentions of a terminating gateway's services.",
      'service:read on the gateway, and intention:read',
      'index',
    ],
    'GET /v1/internal/ui/exported-services': ['Lists the services exported to a `?peer=`.', '`mesh:read`', 'index'],
  },
}
