/**
 * Errors of federation and replication. Connection errors are defined in net/.
 */
import { errorTable } from '#base'

/**
 * Warning for the operator about what happens to local tokens when this datacenter starts to replicate from a newly
 * accepted primary.
 */
export const LOCAL_TOKEN_DELETION_WARNING =
  'local tokens are deleted if the change would remove one of their deny rules'

/**
 * Hint about which ACL token an operator must use to accept a new primary. Tokens issued by that primary are not valid
 * here until it has been accepted.
 */
export const FOLLOW_PRIMARY_TOKEN_HINT =
  '(with ACLs, use a token of this datacenter with operator:write, or the file "recovery.token" in the data directory of a local server)'

export const federationError = errorTable({
  REPLICATION_TOKEN_TOO_WEAK: {
    status: 500,
    message: () =>
      'Cannot replicate tokens: the primary redacts their secret IDs, because the replication token lacks permission to read them',
    hint: () => 'the replication token needs acl = "write"',
  },
  ACCESSOR_TAKEN_HERE: {
    status: 500,
    message: () => 'Cannot replicate the token: a local token has the same accessor ID',
    hint: () => 'delete one of the two tokens',
  },
  PUSH_REFUSED: {
    status: 403,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot store the federation state that "${datacenter}" has pushed: ${reason}`,
    hint: () => 'run `hanse federation status` and `hanse federation members` in both datacenters',
  },
  LOCAL_SERVER_ADDRESS: {
    status: 500,
    message: ({ address }: { address: string }) =>
      `Cannot call server at "${address}": the address is not in "ip:port" form`,
    hint: () => "run `hanse members -detailed` and check the server's tags",
  },
  REPLICATION_TOKEN_MISSING: {
    status: 500,
    message: () => 'Cannot replicate from the primary: no replication token is set',
    hint: () => 'set acl.tokens.replication, or run `hanse acl set-agent-token replication <token>`',
  },
  PRIMARY_REPLACED: {
    status: 500,
    /** `known` is empty if the primary has the same cluster ID but different data. */
    message: ({ datacenter, known, found }: { datacenter: string; known: string; found: string }) =>
      known === ''
        ? `Cannot replicate from primary "${datacenter}": it ${found === '' ? 'has' : `is cluster "${found}" with`} a reinitialized data store, and the local data was replicated before the reinitialization`
        : `Cannot replicate from primary "${datacenter}": ${found === '' ? 'it reports no cluster ID' : `it is cluster "${found}"`}, but the local data was replicated from cluster "${known}"`,
    hint: ({ found }: { found: string }) =>
      `restore the primary from its snapshot, or stop it and promote a secondary; both keep your intentions and ACLs. You can also accept the new primary. If you accept it, the primary's data replaces the local data, and ${LOCAL_TOKEN_DELETION_WARNING}. To accept it, ${found === '' ? 'first set connect.enabled in the primary, which gives it a cluster ID' : `run: hanse federation follow-primary ${found} ${FOLLOW_PRIMARY_TOKEN_HINT}`}`,
  },
  REPLICATED_ELSEWHERE: {
    status: 500,
    message: () => 'Cannot write replicated data: another server in this datacenter has taken over replication',
    hint: () => 'no action is needed: if this server is still the leader, it runs a full resync',
  },
  PRIMARY_SERVER_BEHIND: {
    status: 500,
    message: () => 'Cannot replicate from the primary: the responding server has lost its connection to the store',
    hint: () =>
      'to check that all servers in the primary can reach the store, run in the primary: hanse operator autopilot state',
  },
  OWN_DATA: {
    status: 500,
    message: ({ datacenter, amount }: { datacenter: string; amount: string; found: string }) =>
      `Cannot replicate from primary "${datacenter}" yet: replication would delete data created in this datacenter: ${amount}`,
    hint: ({ found }: { found: string }) =>
      found === ''
        ? 'set connect.enabled in the primary. The primary is identified by its CA, and has no CA yet'
        : `to keep the data, run in this datacenter: hanse federation follow-primary -keep ${found} ${FOLLOW_PRIMARY_TOKEN_HINT}. To discard the data, run the same command without -keep. In that case, ${LOCAL_TOKEN_DELETION_WARNING}`,
  },
  REPLICATION_FILTERED: {
    status: 500,
    message: ({ type }: { type: string }) =>
      `Cannot replicate ${type} from the primary: the replication token cannot read all of them`,
    hint: () =>
      'add these rules to the policy of the replication token: operator = "write", service_prefix "" { policy = "read" intentions = "read" }',
  },
  STATUS_OF_CONSUL: {
    status: 501,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot get the federation status of datacenter "${datacenter}": its servers run Consul`,
    hint: () => 'query a Hanse datacenter instead: its status shows whether the Consul datacenter is reachable',
  },
  PROXIES_OF_CONSUL: {
    status: 501,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot list the proxies of datacenter "${datacenter}": its servers run Consul`,
    hint: () => "to query Envoy directly, run on the proxy's host: hanse troubleshoot upstreams",
  },
  SECRET_NOT_A_MANIFEST: {
    status: 400,
    message: ({ source, reason }: { source: string; reason: string }) =>
      `Cannot read federation secret "${source}": not a Secret manifest: ${reason}`,
    hint: () => 'use the output of `hanse federation secret` or `kubectl get secret consul-federation --output yaml`',
  },
  SECRET_KEY_MISSING: {
    status: 400,
    message: ({ source, key }: { source: string; key: string }) =>
      `Cannot read federation secret "${source}": key "${key}" is missing`,
    hint: () => 'export the federation secret again in the primary datacenter',
  },
  SECRET_KEY_INVALID: {
    status: 400,
    message: ({ source, key, reason }: { source: string; key: string; reason: string }) =>
      `Cannot read federation secret "${source}": key "${key}" is invalid: ${reason}`,
    hint: () => 'export the federation secret again in the primary datacenter',
  },
  SECRET_OWN_DATACENTER: {
    status: 400,
    message: ({ source, datacenter }: { source: string; datacenter: string }) =>
      `Cannot import federation secret "${source}": it is from primary "${datacenter}", and the joining datacenter has the same name`,
    hint: () => 'give each datacenter a unique name with -dc',
  },
  SECRET_NOT_PRIMARY: {
    status: 400,
    message: ({ datacenter, primaryDatacenter }: { datacenter: string; primaryDatacenter: string }) =>
      `Cannot export the federation secret: datacenter "${datacenter}" is not the primary. The primary is "${primaryDatacenter}"`,
    hint: () => 'point -http-addr at a server in the primary datacenter',
  },
  SECRET_NO_GATEWAY: {
    status: 500,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot export the federation secret: no healthy mesh gateway in "${datacenter}" is registered for federation`,
    hint: () => 'to start a mesh gateway, run: hanse connect proxy -gateway=mesh -register -expose-servers',
  },
})
