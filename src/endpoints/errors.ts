/**
 * Errors of the RPC operations: invalid requests, forwarding failures and unsupported features.
 *
 * Texts that Consul's clients match on must stay identical, byte for byte.
 */
import { errorMessageOf, errorTable } from '#base'

const OUTDATED_TEXT = 'has lost its store, try another server'
const TOKEN_NOT_FRESH_TEXT = 'Cannot check the token: the server has lost its store'
const OUTDATED_PATTERN = new RegExp(`^No cluster leader \\(server "[^"]*" ${OUTDATED_TEXT}\\)`)

/** Whether the called server itself rejected an RPC with SERVER_OUTDATED. An error that it relays has a prefix. */
export const isOutdatedServerError = (error: unknown): boolean => OUTDATED_PATTERN.test(errorMessageOf(error))

/** Whether the called server itself rejected an RPC with TOKEN_NOT_FRESH. */
export const isTokenNotFreshError = (error: unknown): boolean => errorMessageOf(error).startsWith(TOKEN_NOT_FRESH_TEXT)

/** Maximum number of names listed in an error message. For the remaining names, the message gives only a count. */
const MAX_NAMES_SHOWN = 8
/** Maximum number of names listed in an error message about objects that the operator's next step would delete. */
const MAX_NAMES_SHOWN_BEFORE_DELETE = 100

function someOf(names: readonly string[], shown = MAX_NAMES_SHOWN): string {
  const more = names.length - shown
  return `${names.slice(0, shown).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

export const endpointError = errorTable({
  CONNECT_DISABLED: {
    status: 500,
    message: (_: Record<never, never>) => 'Connect must be enabled in order to use this endpoint',
    hint: () => 'set connect { enabled = true } on the servers',
  },
  AUTO_ENCRYPT_DISABLED: {
    status: 500,
    message: (_: Record<never, never>) => 'AutoEncrypt must be enabled in order to use this endpoint',
    hint: () => 'set auto_encrypt { allow_tls = true } on the servers',
  },
  NO_FREE_VIRTUAL_IP: {
    status: 500,
    message: (_: Record<never, never>) =>
      'every virtual IP is in use, or close to one that was released in the last day',
    hint: () =>
      'delete unused services, or create fewer; new services get their virtual IPs when addresses are free again',
  },
  CALLER_DATACENTER_UNKNOWN: {
    status: 409,
    message: ({ callers, servers }: { callers: string; servers: readonly string[] }) =>
      `Cannot write an intention with source ${callers}, because these servers in the federation cannot enforce it: ${someOf(servers)}`,
    hint: () =>
      'upgrade these servers, or omit the source datacenter. If the servers of a datacenter have not been discovered yet, wait and try again. Remove a permanently failed server with "hanse force-leave"',
  },
  NAMESPACE_WILDCARD_UNSUPPORTED: {
    status: 409,
    message: ({ intention, servers }: { intention: string; servers: readonly string[] }) =>
      `Cannot write the intention ${intention}, because these servers in the federation cannot enforce a namespace wildcard: ${someOf(servers)}`,
    hint: () =>
      'upgrade these servers, or write one intention per service instead of using the wildcard. If the servers of a datacenter have not been discovered yet, wait and try again. Remove a permanently failed server with "hanse force-leave"',
  },
  DESTINATION_UNSUPPORTED: {
    status: 409,
    message: ({ what, members }: { what: string; members: readonly string[] }) =>
      `Cannot write ${what}, because these members do not support wildcards, CIDRs and TargetPort in a Destination: ${someOf(members)}`,
    hint: () =>
      'upgrade or migrate these members, or list host names and IP addresses. If the servers of a datacenter have not been discovered yet, wait and try again',
  },
  FIELD_UNKNOWN_TO_CONSUL: {
    status: 409,
    message: ({ what, members }: { what: string; members: readonly string[] }) =>
      `Cannot write ${what}, because these members do not support it: ${someOf(members)}`,
    hint: () => 'upgrade or migrate these members, or omit the field',
  },
  CALLER_VERSION_UNKNOWN: {
    status: 503,
    message: ({ caller }: { caller: string }) =>
      `Cannot send config entries to "${caller}" yet: gossip has not reported its version`,
  },
  INVALID_REQUEST: { status: 500, message: ({ text }: { text: string }) => text },
  LOCAL_ENTRY_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot change the local config entry: ${problem}`,
  },
  GATEWAY_API_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot write Gateway API records: ${problem}`,
  },
  SERVICE_EXPORT_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot write Service exports: ${problem}`,
  },
  BLOCK_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot change the block: ${problem}`,
  },
  NAMESPACE_POLICY_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot write the namespace policy: ${problem}`,
  },
  KUBERNETES_CLUSTER_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot change the Kubernetes cluster: ${problem}`,
  },
  KUBERNETES_CLUSTER_NAME_TAKEN: {
    status: 409,
    message: ({ name }: { name: string }) => `The cluster name "${name}" is held by another installation`,
  },
  KUBERNETES_SERVICE_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot write Kubernetes Services: ${problem}`,
  },
  TAKEOVER_REJECTED: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Takeover request rejected: ${reason}`,
  },
  NO_CLUSTER_LEADER: {
    status: 500,
    message: (_: Record<never, never>) => 'No cluster leader',
    hint: () => 'Retry in a few seconds; "hanse operator raft list-peers -stale" lists the servers',
  },
  // Consul's agents and servers repeat a call after "No cluster leader". A colon would mean that the call has run.
  SERVER_OUTDATED: {
    status: 503,
    message: ({ server }: { server: string }) => `No cluster leader (server "${server}" ${OUTDATED_TEXT})`,
    hint: () => 'use another server; "hanse federation status" names the servers that have lost the store',
  },
  TOKEN_NOT_FRESH: {
    status: 503,
    message: (_: Record<never, never>) => TOKEN_NOT_FRESH_TEXT,
    hint: () => 'use another server; "hanse federation status" names the servers that have lost the store',
  },
  DATACENTER_NAME_TAKEN: {
    status: 409,
    message: ({ datacenter, holder, refused }: { datacenter: string; holder: string; refused: string }) =>
      `Datacenter name "${datacenter}" is taken: it belongs to ${holder}, so the claim by ${refused} was rejected`,
    hint: () => 'give each datacenter of the federation its own name (setting "datacenter")',
  },
  PRIMARY_NOT_OFFERED: {
    status: 400,
    message: ({ asked, offered }: { asked: string; offered: string }) =>
      `Cannot follow the primary with cluster ID "${asked}": ${offered === '' ? 'this datacenter already replicates from the current primary' : `the primary belongs to cluster "${offered}"`}`,
    hint: () => 'see `hanse federation status`',
  },
  PRIMARY_ENDS_PEERINGS: {
    status: 409,
    message: ({ primary, peers }: { primary: string; peers: readonly string[] }) =>
      `Cannot follow primary "${primary}": this datacenter would get another trust domain, which its cluster peers (${peers.join(', ')}) would reject. Delete the peerings first`,
    hint: () => 'run `hanse peering delete` for each, or delete its PeeringAcceptor or PeeringDialer',
  },
  PRIMARY_CHANGED: {
    status: 409,
    message: ({ primary }: { primary: string }) =>
      `Cannot follow primary "${primary}" yet: its data set has changed since the command was issued`,
    hint: () =>
      'check whether the primary has lost its data; to replicate from this primary anyway, repeat the command',
  },
  PRIMARY_REFUSES: {
    status: 403,
    message: ({ primary, reason }: { primary: string; reason: string }) =>
      `Cannot copy the local data, because primary "${primary}" denied the token (${reason}). Pass one of the primary's tokens with -primary-token-file`,
    hint: () =>
      'repeat the command with -primary-token-file FILE, where FILE contains a management token of the primary',
  },
  PRIMARY_HAS_OTHERS: {
    status: 409,
    message: ({ primary, names }: { primary: string; names: readonly string[] }) =>
      `Cannot copy all local data to primary "${primary}", because it has different objects with the same names: ${someOf(names, MAX_NAMES_SHOWN_BEFORE_DELETE)}`,
    hint: () =>
      'update these objects in the primary as needed, then repeat the command without -keep; no local data is deleted until you repeat the command',
  },
  KEEP_UNFINISHED: {
    status: 409,
    message: ({ primary }: { primary: string }) =>
      `Cannot follow primary "${primary}" without -keep yet: an earlier attempt with -keep may not have finished copying the ACL objects that local tokens depend on`,
    hint: () =>
      'repeat the command with -keep. If you repeat it without -keep, local tokens lose the policies and roles that exist only in this datacenter, and tokens that would lose a deny rule are deleted',
  },
  SERVERS_ONLY: {
    status: 403,
    message: ({ operation, datacenter, remote }: { operation: string; datacenter: string; remote: string }) =>
      `Permission denied: only servers${datacenter === '*' ? '' : ` of datacenter "${datacenter}"`} may call ${operation}: ${remote} did not present such a server certificate`,
    hint: () =>
      'a server certificate must have the SAN server.<datacenter>.<domain>; create one with: hanse tls cert create -server',
  },
  PEER_NOT_FOUND: {
    status: 500,
    message: ({ kind, value }: { kind: 'id' | 'address'; value: string }) =>
      `${kind} "${value}" was not found in the Raft configuration`,
    hint: () => '"hanse operator raft list-peers" shows ids and addresses',
  },
  PEER_ALIVE: {
    status: 500,
    message: ({ node }: { node: string }) => `Cannot remove server "${node}": it is alive`,
    hint: ({ node }: { node: string }) => `run "hanse leave" on "${node}"`,
  },
  QUERY_NOT_FOUND: {
    status: 404,
    message: (_: Record<never, never>) => 'Query not found',
  },
  NO_SUCH_PEER: {
    status: 500,
    message: (_: Record<never, never>) => 'cannot find peer',
    hint: () =>
      'leadership can be transferred only to another live server; "hanse operator raft list-peers" lists the servers',
  },
  LEAD_NOT_TAKEN: {
    status: 500,
    message: ({ node }: { node: string }) =>
      `Cannot transfer leadership to server "${node}": another server became the leader`,
    hint: () => 'check the log of the target server, then try again',
  },
  CHANGED_MEANWHILE: {
    status: 409,
    message: ({ what, index, over }: { what: string; index: number; over: number }) =>
      `Cannot write ${what} over index ${over}: ${index === 0 ? 'it does not exist' : `its current index is ${index}`}`,
    hint: () => 'read the object again and reapply the change to the current version',
  },
  REMOTE_ERROR: { status: 500, message: ({ text }: { text: string }) => text },
  REMOTE_REFUSED: { status: 403, message: ({ text }: { text: string }) => text },
  REMOTE_NOT_FOUND: { status: 404, message: ({ text }: { text: string }) => text },
  REMOTE_CHANGED: { status: 409, message: ({ text }: { text: string }) => text },
  REMOTE_LOGGED_OUT: { status: 401, message: ({ text }: { text: string }) => text },
  INTENTION_ID_INVALID: {
    status: 400,
    message: () => 'failed config entry lookup: index error: UUID must be 36 characters',
  },
  NOT_PRIMARY: {
    status: 500,
    message: (facts: { operation: string; datacenter: string; primaryDatacenter: string }) =>
      `Cannot run ${facts.operation} in "${facts.datacenter}": not the primary datacenter. The primary is "${facts.primaryDatacenter}"`,
    hint: () => 'Give all datacenters the same primary_datacenter',
  },
  PRIMARY_CHANGING: {
    status: 503,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot write global data: datacenter "${datacenter}" is transferring the primary role to another datacenter`,
    hint: () => 'nothing was written; retry in a few seconds',
  },
  KEY_TOO_LONG: {
    status: 400,
    message: ({ keyBytes, limitBytes }: { keyBytes: number; limitBytes: number }) =>
      `Cannot write key: its name has ${keyBytes} bytes and the limit is ${limitBytes}`,
  },
  VALUE_TOO_LARGE: {
    status: 413,
    message: ({ valueBytes, limitBytes }: { valueBytes: number; limitBytes: number }) =>
      `Value exceeds ${limitBytes} byte limit: it has ${valueBytes}`,
  },
  TXN_TOO_LARGE: {
    status: 413,
    message: ({ operations, limit }: { operations: number; limit: number }) =>
      `Transaction contains too many operations (${operations} > ${limit})`,
    hint: () => 'Split it into several transactions',
  },
  TOKEN_NOT_CHECKED: {
    status: 503,
    message: ({ reason }: { reason: string }) => `Cannot check the token with the primary datacenter: ${reason}`,
    hint: () => 'retry the request; with acl.enable_token_replication a secondary datacenter resolves tokens locally',
  },
  TOKEN_LOOKUPS_FULL: {
    status: 429,
    message: ({ limit }: { limit: number }) => `Cannot check the token: ${limit} lookups are waiting for the servers`,
    hint: () => 'retry the request, and look for a client that sends many different tokens',
  },
  NEEDS_SERVER: {
    status: 403,
    message: ({ operation }: { operation: string }) =>
      `Permission denied: a client agent may not forward ${operation}, send the request to the HTTP API of a server`,
    hint: () => 'pass the address of a server with -http-addr',
  },
  EVENTS_NOT_SERVED: {
    status: 500,
    message: ({ name }: { name: string }) => `Cannot fire event "${name}": this server has no gossip pool`,
  },
})
