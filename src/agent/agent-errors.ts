/**
 * What can keep an agent from starting or from doing what it is asked, beyond its configuration.
 */
import { errorTable } from '#base'

export const agentError = errorTable({
  TOKENS_NOT_WRITTEN: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) => `Remember tokens in "${path}": ${reason}`,
    hint: () => 'the token is in use until the next start; make room in data_dir, then set it again',
  },
  TOKEN_TOO_LONG: {
    status: 400,
    message: ({ limit }: { limit: number }) => `Set token: it is longer than ${limit} characters`,
  },
  DATA_DIR_UNWRITABLE: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) => `Open data directory "${path}": ${reason}`,
    hint: () => 'set data_dir to a directory that this user may write',
  },
  ETCD_CERTIFICATE: {
    status: 500,
    message: ({ host, reason }: { host: string; reason: string }) =>
      `Several servers keep their data in an etcd that they run. Run a member of etcd that others reach at "${host}": ${reason}`,
    hint: ({ host }: { host: string; reason: string }) =>
      `\`hanse tls ca create\` makes an authority, \`hanse tls cert create -server -additional-ipaddress=${host}\` (or -additional-dnsname) this server's certificate; store.etcd.advertise_host is the address`,
  },
  ETCD_ADDRESS_TAKEN: {
    status: 500,
    message: ({ peerUrl, name }: { peerUrl: string; name: string }) =>
      `Join etcd at "${peerUrl}": that is the address of server "${name}", which is alive`,
    hint: () => 'give each server an advertise_addr (or store.etcd.advertise_host) and store.etcd.peer_port of its own',
  },
  ETCD_NAME_TAKEN: {
    status: 500,
    message: ({ name, peerUrl }: { name: string; peerUrl: string }) =>
      `Join etcd as "${name}": another server of that name is alive, at "${peerUrl}"`,
    hint: () =>
      'give each server a node_name of its own; if this one takes the place of the other, stop that one first, with the etcd beside it',
  },
  ETCD_REMOVED: {
    status: 500,
    message: ({ name }: { name: string }) => `Join etcd as "${name}": the other servers have taken it out again`,
    hint: () => 'start the server again; see whether another one has the same node name',
  },
  ETCD_FOREIGN: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Use the data of etcd in "${path}": ${reason}; nothing was changed`,
    hint: () => 'set data_dir to the directory of this server, or move the data of etcd away to join the others anew',
  },
  DATA_ELSEWHERE: {
    status: 500,
    message: ({ kept, configured }: { kept: string; configured: string }) =>
      `Begin with no data in "${configured}": this server has data in "${kept}", which would be left behind`,
    hint: ({ kept }: { kept: string; configured: string }) =>
      `to take it along, start with the settings from before, "hanse snapshot save data.snap", move "${kept}" away, start with the new ones, and "hanse snapshot restore data.snap"; to begin anew, only move it away`,
  },
  DATA_OF_CONSUL: {
    status: 500,
    message: ({ path }: { path: string }) =>
      `Cannot use data directory "${path}": it holds the Raft data of a Consul server, which Hanse cannot read (see docs/moving-from-consul.md)`,
    hint: () =>
      'follow that page, and give Hanse a data_dir of its own; if this server has run Hanse before and the data of Consul is no longer needed, move "raft" out of the directory',
  },
  OTHER_DATA: {
    status: 500,
    message: (facts: {
      datacenter: string
      server: string
      address: string
      since: string
      ownSince?: string | undefined
    }) => {
      const own = facts.ownSince === undefined ? 'this one would begin with none' : `this one's is of ${facts.ownSince}`
      return `Serve datacenter "${facts.datacenter}": server "${facts.server}" (${facts.address}) has its data, of ${facts.since}, and ${own}: the two do not share it`
    },
    hint: () =>
      'several servers share an etcd: set bootstrap_expect = 3 on each, restart the one with the data first (it takes it along), then the others; or name an etcd in store.etcd.endpoints. Data that this server has stays where it is',
  },
  UNKNOWN_USER: {
    status: 500,
    message: ({ user }: { user: string }) => `Give Unix sockets to user "${user}": this machine has no such user`,
    hint: () => 'set unix_sockets.user to a name of /etc/passwd, or to a number',
  },
  NODE_ID_CORRUPT: {
    status: 500,
    message: ({ path }: { path: string }) => `Read node ID "${path}": it is no UUID`,
    hint: ({ path }: { path: string }) => `set node_id, or remove "${path}" to get a new one`,
  },
  TLS_FILE_UNREADABLE: {
    status: 500,
    message: ({ setting, path, reason }: { setting: string; path: string; reason: string }) =>
      `Read ${setting} "${path}": ${reason}`,
    hint: ({ setting }: { setting: string; path: string; reason: string }) =>
      `compare the setting ${setting} with where the file is`,
  },
  JOIN_FAILED: {
    status: 500,
    /** Each reason names its address. */
    message: ({ reasons }: { address: string; reasons: readonly string[] }) =>
      `${reasons.length} error${reasons.length === 1 ? '' : 's'} occurred:\n${reasons.map((reason) => `\t* ${reason}\n`).join('')}\n`,
  },
  CONNECT_OFF: {
    status: 500,
    message: (_: Record<never, never>) => 'Connect must be enabled in order to use this endpoint',
    hint: () => 'set connect { enabled = true }',
  },
  NO_WAN_POOL: {
    status: 500,
    message: (_: Record<never, never>) => 'This server has no WAN pool: ports.serf_wan is off',
  },
  UNKNOWN_MEMBER: {
    status: 500,
    message: ({ node }: { node: string }) => `agent: No node found with name '${node}'`,
  },
})
