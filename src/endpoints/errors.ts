/**
 * Errors of the operations: what a request lacks, where it could not be sent, what is not served.
 *
 * Texts that Consul's clients match on stay as they are, byte for byte.
 */
import { errorTable } from '#base'

/** Names that one message has; of more only the number is told. */
const MAX_NAMES_SHOWN = 8
/** The same where the next step deletes what is named. */
const MAX_NAMES_AT_STAKE = 100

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
  CALLER_DATACENTER_UNKNOWN: {
    status: 409,
    message: ({ callers, servers }: { callers: string; servers: readonly string[] }) =>
      `Cannot write an intention about callers ${callers}: servers in the federation cannot enforce it: ${someOf(servers)}`,
    hint: () =>
      'upgrade these servers, or name the callers without a datacenter; a datacenter that was not heard of yet may only need time; a server that is gone for good is forgotten with "hanse force-leave"',
  },
  INVALID_REQUEST: { status: 500, message: ({ text }: { text: string }) => text },
  NO_CLUSTER_LEADER: {
    status: 500,
    message: (_: Record<never, never>) => 'No cluster leader',
    hint: () => 'Ask again in a few seconds; "hanse operator raft list-peers -stale" shows the servers',
  },
  DATACENTER_NAME_TAKEN: {
    status: 409,
    message: ({ datacenter, holder, refused }: { datacenter: string; holder: string; refused: string }) =>
      `Datacenter name "${datacenter}" is taken: it belongs to ${holder}; refused: ${refused}`,
    hint: () => 'give each datacenter of the federation its own name (setting "datacenter")',
  },
  PRIMARY_NOT_OFFERED: {
    status: 400,
    message: ({ asked, offered }: { asked: string; offered: string }) =>
      `Cannot follow primary of cluster "${asked}": ${offered === '' ? 'the primary is the one that is copied already' : `the primary is of cluster "${offered}"`}`,
    hint: () => 'see `hanse federation status`',
  },
  PRIMARY_CHANGED: {
    status: 409,
    message: ({ primary }: { primary: string }) =>
      `Cannot follow primary "${primary}" yet: its data are others than when this was asked for`,
    hint: () => 'see whether it has lost them; if it is to be followed all the same, repeat the command',
  },
  PRIMARY_REFUSES: {
    status: 403,
    message: ({ primary, reason }: { primary: string; reason: string }) =>
      `Cannot keep what is here: primary "${primary}" refuses the token, so give one of its own with -primary-token-file: ${reason}`,
    hint: () => 'repeat the command with -primary-token-file FILE, which holds a management token of the primary',
  },
  PRIMARY_HAS_OTHERS: {
    status: 409,
    message: ({ primary, names }: { primary: string; names: readonly string[] }) =>
      `Cannot keep all that is here: primary "${primary}" has something else under the same name: ${someOf(names, MAX_NAMES_AT_STAKE)}`,
    hint: () =>
      'make them in the primary what they should be, then follow it without -keep; until then nothing is deleted here',
  },
  KEEP_UNFINISHED: {
    status: 409,
    message: ({ primary }: { primary: string }) =>
      `Cannot follow primary "${primary}" without -keep yet: an attempt with it may not have ended, and tokens of this datacenter alone need what it keeps`,
    hint: () =>
      'repeat it with -keep; or run the same again, and these tokens lose what only this datacenter has, and those that would lose a denial are deleted',
  },
  SERVERS_ONLY: {
    status: 403,
    message: ({ operation, datacenter, remote }: { operation: string; datacenter: string; remote: string }) =>
      `Permission denied: only servers${datacenter === '*' ? '' : ` of datacenter "${datacenter}"`} may call ${operation}: ${remote} has shown no certificate of one`,
    hint: () => 'the certificate of a server has the name server.<datacenter>.<domain>: hanse tls cert create -server',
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
    hint: () => 'the lead goes to another server that is alive; "hanse operator raft list-peers" shows them',
  },
  LEAD_NOT_TAKEN: {
    status: 500,
    message: ({ node }: { node: string }) => `Cannot hand the lead to server "${node}": another server has taken it`,
    hint: () => 'look at the log of that server, then try again',
  },
  CHANGED_MEANWHILE: {
    status: 409,
    message: ({ what, index, over }: { what: string; index: number; over: number }) =>
      `Cannot write ${what} over index ${over}: ${index === 0 ? 'there is none' : `it has index ${index}`}`,
    hint: () => 'read it again, and repeat the change on what is there',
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
      `Cannot run ${facts.operation} in "${facts.datacenter}": not the primary datacenter, which is "${facts.primaryDatacenter}"`,
    hint: () => 'Give all datacenters the same primary_datacenter',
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
  TOO_MANY_WAITERS: {
    status: 429,
    message: ({ limit }: { limit: number }) =>
      `Cannot go on waiting for a change: ${limit} requests wait, that is the limit, and most of them are of this client`,
    hint: () => 'Open fewer watches, close those that nobody reads, or spread them over servers',
  },
  TOKEN_NOT_CHECKED: {
    status: 503,
    message: ({ reason }: { reason: string }) => `Cannot check the token with the primary datacenter: ${reason}`,
    hint: () => 'ask again; with acl.enable_token_replication a secondary knows the tokens by itself',
  },
  EVENTS_NOT_SERVED: {
    status: 500,
    message: ({ name }: { name: string }) => `Cannot fire event "${name}": this server has no gossip pool`,
  },
  REQUEST_CANCELLED: {
    status: 500,
    message: ({ operation }: { operation: string }) => `Cannot finish ${operation}: the caller has gone`,
  },
})
