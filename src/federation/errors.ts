/**
 * Errors between datacenters. Those of the connections to them are in net/.
 */
import { errorTable } from '#base'

/** What becomes of tokens that a primary's data do not replace, for who decides to take them. */
export const LOSING_TOKENS = 'tokens of this datacenter alone that would lose a denial by that are deleted'

/** Who decides for a primary, where there is access control: its own tokens do not count before. */
export const AS_OPERATOR =
  '(with access control: by a token of this datacenter with operator:write, or by "recovery.token" in the data directory of its server)'

export const federationError = errorTable({
  REPLICATION_TOKEN_TOO_WEAK: {
    status: 500,
    message: () => 'Cannot copy tokens: the primary hides their secrets from the replication token',
    hint: () => 'the replication token needs acl = "write"',
  },
  ACCESSOR_TAKEN_HERE: {
    status: 500,
    message: () => 'Cannot copy the token: this datacenter has one of its own with that accessor ID',
    hint: () => 'delete one of the two',
  },
  LOCAL_SERVER_ADDRESS: {
    status: 500,
    message: ({ address }: { address: string }) => `Cannot call server at "${address}": it is no "ip:port"`,
    hint: () => 'look at the tags of the server in `hanse members -detailed`',
  },
  REPLICATION_TOKEN_MISSING: {
    status: 500,
    message: () => 'Cannot copy from the primary: no replication token is set',
    hint: () => 'set acl.tokens.replication, or `hanse acl set-agent-token replication <token>`',
  },
  PRIMARY_REPLACED: {
    status: 500,
    /** `known`: empty where the primary has the same cluster ID, and other data. */
    message: ({ datacenter, known, found }: { datacenter: string; known: string; found: string }) =>
      known === ''
        ? `Cannot copy from primary "${datacenter}": it ${found === '' ? 'has' : `is cluster "${found}" with`} data that began anew, and what is here is of those before`
        : `Cannot copy from primary "${datacenter}": ${found === '' ? 'it does not say which cluster it is' : `it is cluster "${found}"`}, and what is here is of cluster "${known}"`,
    hint: ({ found }: { found: string }) =>
      `restore the primary from its snapshot; or, to take the new one, whose data replace those here, while ${LOSING_TOKENS}: ${found === '' ? 'set connect.enabled there, which gives it an ID to follow it by' : `hanse federation follow-primary ${found} ${AS_OPERATOR}`}`,
  },
  REPLICATED_ELSEWHERE: {
    status: 500,
    message: () => 'Cannot write copies: another server of this datacenter has begun to copy the primary',
    hint: () => 'nothing: if this server still leads, all is compared anew',
  },
  PRIMARY_SERVER_BEHIND: {
    status: 500,
    message: () => 'Cannot copy from the primary: the server that answers has lost the way to its store',
    hint: () => 'see in the primary whether all servers reach the store: hanse operator autopilot state',
  },
  OWN_DATA: {
    status: 500,
    message: ({ datacenter, amount }: { datacenter: string; amount: string; found: string }) =>
      `Cannot copy from primary "${datacenter}" yet: that would delete what this datacenter has made by itself: ${amount}`,
    hint: ({ found }: { found: string }) =>
      found === ''
        ? 'the primary has no certificate authority yet, by which it is known: set connect.enabled there'
        : `to keep it, run in this datacenter: hanse federation follow-primary -keep ${found}; to let it go, while ${LOSING_TOKENS}: the same without -keep ${AS_OPERATOR}`,
  },
  REPLICATION_FILTERED: {
    status: 500,
    message: ({ type }: { type: string }) =>
      `Cannot copy ${type} from the primary: the replication token may not read all of them`,
    hint: () => 'give its policy operator = "write", service_prefix "" { policy = "read" intentions = "read" }',
  },
  STATUS_OF_CONSUL: {
    status: 501,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot ask datacenter "${datacenter}" how it sees the federation: its servers are of Consul`,
    hint: () => 'ask another datacenter: each says how it reaches that one',
  },
  PROXIES_OF_CONSUL: {
    status: 501,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot ask datacenter "${datacenter}" for its proxies: its servers are of Consul`,
    hint: () => 'ask the Envoy itself, on its machine: hanse troubleshoot upstreams',
  },
  SECRET_NOT_A_MANIFEST: {
    status: 400,
    message: ({ source, reason }: { source: string; reason: string }) =>
      `Read federation secret "${source}": not a Secret manifest: ${reason}`,
    hint: () =>
      'give the file that `hanse federation secret` or `kubectl get secret consul-federation --output yaml` wrote',
  },
  SECRET_KEY_MISSING: {
    status: 400,
    message: ({ source, key }: { source: string; key: string }) =>
      `Read federation secret "${source}": key "${key}" is missing`,
    hint: () => 'export it again in the primary datacenter',
  },
  SECRET_KEY_INVALID: {
    status: 400,
    message: ({ source, key, reason }: { source: string; key: string; reason: string }) =>
      `Read federation secret "${source}": key "${key}" is not usable: ${reason}`,
    hint: () => 'export it again in the primary datacenter',
  },
  SECRET_OWN_DATACENTER: {
    status: 400,
    message: ({ source, datacenter }: { source: string; datacenter: string }) =>
      `Import federation secret "${source}": it is of primary "${datacenter}", and the datacenter that joins has the same name`,
    hint: () => 'each datacenter needs a name of its own: -dc',
  },
  SECRET_NOT_PRIMARY: {
    status: 400,
    message: ({ datacenter, primaryDatacenter }: { datacenter: string; primaryDatacenter: string }) =>
      `Export federation secret: this is datacenter "${datacenter}": its primary is "${primaryDatacenter}"`,
    hint: () => 'ask a server of the primary datacenter: -http-addr',
  },
  SECRET_NO_GATEWAY: {
    status: 500,
    message: ({ datacenter }: { datacenter: string }) =>
      `Export federation secret: no healthy mesh gateway of "${datacenter}" is registered for federation`,
    hint: () => 'start one: hanse connect proxy -gateway=mesh -register -expose-servers',
  },
})
