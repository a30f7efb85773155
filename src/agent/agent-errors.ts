/**
 * Errors of agent startup and agent operations, other than configuration errors.
 */
import { errorTable } from '#base'

export const agentError = errorTable({
  TOKENS_NOT_WRITTEN: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) => `Failed to persist tokens in "${path}": ${reason}`,
    hint: () => 'the token is in effect until the next restart; free up space in data_dir, then set the token again',
  },
  PROXY_RELAY_FAILED: {
    status: 503,
    message: ({ reason }: { reason: string }) => `Failed to relay a proxy's request to a server: ${reason}`,
  },
  TOKEN_TOO_LONG: {
    status: 400,
    message: ({ limit }: { limit: number }) => `Failed to set token: it is longer than ${limit} characters`,
  },
  DATA_DIR_UNWRITABLE: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Failed to open data directory "${path}": ${reason}`,
    hint: () => 'set data_dir to a directory that this user can write to',
  },
  ETCD_CERTIFICATE: {
    status: 500,
    message: ({ host, reason }: { host: string; reason: string; remedy: string }) =>
      `Cannot run an etcd member advertised at "${host}": ${reason}. In a datacenter with multiple servers, each server runs an etcd member to store the data`,
    hint: ({ remedy }: { host: string; reason: string; remedy: string }) =>
      `the server needs a server certificate of its datacenter. If the datacenter has no CA yet, \`hanse tls ca create\` creates it. ${remedy}`,
  },
  ETCD_ADDRESS_TAKEN: {
    status: 500,
    message: ({ peerUrl, name }: { peerUrl: string; name: string }) =>
      `Cannot join etcd at "${peerUrl}": the address is in use by live server "${name}"`,
    hint: () =>
      'give each server a unique combination of advertise_addr (or store.etcd.advertise_host) and store.etcd.peer_port',
  },
  ETCD_NAME_TAKEN: {
    status: 500,
    message: ({ name, peerUrl }: { name: string; peerUrl: string }) =>
      `Cannot join etcd as "${name}": a live server at "${peerUrl}" has the same name`,
    hint: () =>
      'give each server a unique node_name; if you are replacing a server, first stop the old server and its etcd member',
  },
  ETCD_REMOVED: {
    status: 500,
    message: ({ name }: { name: string }) => `Failed to join etcd as "${name}": the other servers removed this member`,
    hint: () => 'restart the server, and check whether another server has the same node name',
  },
  ETCD_FOREIGN: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Cannot use the etcd data in "${path}": ${reason}; nothing was changed`,
    hint: () => 'set data_dir to this server’s own directory, or move the etcd data away to rejoin as a new member',
  },
  DATA_ELSEWHERE: {
    status: 500,
    message: ({ kept, configured }: { kept: string; configured: string }) =>
      `Cannot start with an empty store in "${configured}": this server has existing data in "${kept}", which would be abandoned`,
    hint: ({ kept }: { kept: string; configured: string }) =>
      `to migrate the data: (1) start with the previous settings, (2) run "hanse snapshot save data.snap", (3) move "${kept}" away, (4) start with the new settings, (5) run "hanse snapshot restore data.snap". To start with an empty store, just move the old data away`,
  },
  DATA_OF_CONSUL: {
    status: 500,
    message: ({ path }: { path: string }) =>
      `Cannot use data directory "${path}": it contains the Raft data of a Consul server, which Hanse cannot read (see docs/guides/migrate-from-consul.md)`,
    hint: () =>
      'follow docs/guides/migrate-from-consul.md and give Hanse a separate data_dir. If this server has run Hanse before and the Consul data is no longer needed, move "raft" out of the data directory',
  },
  CONSUL_SERVERS_ALIVE: {
    status: 500,
    message: ({ datacenter, servers }: { datacenter: string; servers: string }) =>
      `Cannot serve datacenter "${datacenter}": its Consul servers are running in the same gossip pool: ${servers}. Agents would alternate between two sets of data`,
    hint: () =>
      'remove the Hanse servers from retry_join and retry_join_wan of all Consul servers and agents, and start this server again. Then run: hanse takeover -consul-addr ADDRESS (see docs/guides/migrate-from-consul.md)',
  },
  UNPROTECTED_DATACENTER: {
    status: 400,
    message: ({ datacenter }: { datacenter: string }) =>
      `Cannot create datacenter "${datacenter}": this server listens beyond loopback, and its settings mention none of TLS, ACLs and gossip encryption`,
    hint: () =>
      'run `hanse init`, which writes the recommended settings. To run without protection, as when you take over an unprotected Consul datacenter, add: acl { enabled = false }',
  },
  SWITCH_OMITTED: {
    status: 400,
    message: ({ path, names }: { path: string; names: string; on: string; off: string }) =>
      `Cannot start without these settings, which were on when an agent last ran in "${path}": ${names}`,
    hint: ({ on, off }: { path: string; names: string; on: string; off: string }) =>
      `to keep the protection, set ${on}. To turn it off, set ${off}`,
  },
  SERVER_TOO_OLD: {
    status: 500,
    message: ({ datacenter, servers }: { datacenter: string; servers: string }) =>
      `Cannot upgrade datacenter "${datacenter}" while it has a server of a release before 0.6.0: ${servers}`,
    hint: () => 'upgrade all servers to 0.6.0 first, or stop all servers and start the new ones on the same data',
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
      const own =
        facts.ownSince === undefined
          ? 'this server would start with an empty store'
          : `this server's store was created at ${facts.ownSince}`
      return `Cannot serve datacenter "${facts.datacenter}": server "${facts.server}" (${facts.address}) has a store created at ${facts.since}, but ${own}. All servers of a datacenter must share one store`
    },
    hint: () =>
      'multiple servers must share an etcd cluster: set bootstrap_expect = 3 on each server. First restart the server that has the data, so that it migrates the data to etcd. Then restart the other servers. Alternatively, configure an external etcd in store.etcd.endpoints. This server’s existing data is not modified',
  },
  UNKNOWN_USER: {
    status: 500,
    message: ({ user }: { user: string }) =>
      `Cannot set the owner of Unix sockets to "${user}": no such user on this host`,
    hint: () => 'set unix_sockets.user to a user name from /etc/passwd or to a numeric UID',
  },
  NODE_ID_CORRUPT: {
    status: 500,
    message: ({ path }: { path: string }) => `Failed to read node ID from "${path}": not a valid UUID`,
    hint: ({ path }: { path: string }) => `set node_id, or remove "${path}" to generate a new ID`,
  },
  TLS_CERTIFICATE_EXPIRED: {
    status: 400,
    message: ({ problem }: { problem: string; remedy: string }) => problem,
    hint: ({ remedy }: { problem: string; remedy: string }) => remedy,
  },
  TLS_FILE_UNREADABLE: {
    status: 500,
    message: ({ setting, path, reason }: { setting: string; path: string; reason: string }) =>
      `Failed to read ${setting} "${path}": ${reason}`,
    hint: ({ setting }: { setting: string; path: string; reason: string }) =>
      `check that ${setting} is the path of a readable file`,
  },
  JOIN_FAILED: {
    status: 500,
    /** The message omits `address`, because each failure reason already names the address that it applies to. */
    message: ({ reasons }: { address: string; reasons: readonly string[] }) =>
      `${reasons.length} error${reasons.length === 1 ? '' : 's'} occurred:\n${reasons.map((reason) => `\t* ${reason}\n`).join('')}\n`,
  },
  DATA_OF_SERVER: {
    status: 500,
    message: ({ path }: { path: string }) =>
      `Cannot start a client agent in data directory "${path}": it contains the data of a server`,
    hint: () => 'set server = true (or -server) to run a server, or give the client agent another data_dir',
  },
  NO_KNOWN_SERVERS: {
    status: 500,
    mayRepeat: true,
    message: (_: Record<never, never>) => 'No known Consul servers',
    hint: () => 'no server is alive in the LAN pool: check `hanse members`, retry_join and the gossip key',
  },
  SERVER_CLOSED: {
    status: 500,
    mayRepeat: true,
    message: ({ address, usesTls }: { address: string; usesTls: boolean }) =>
      `Cannot connect to server "${address}": it closed the connection, ${usesTls ? 'perhaps because it rejects the certificate of this agent' : 'perhaps because it requires TLS'}`,
    hint: () => 'the log of the server has the reason; compare "tls" and "auto_encrypt" with its settings',
  },
  NO_AGENT_CERTIFICATE: {
    status: 500,
    mayRepeat: true,
    message: ({ reason }: { reason: string }) =>
      `Cannot connect to the servers, because auto_encrypt has no certificate yet: ${reason}`,
    hint: () => 'the agent token needs node:write on this node',
  },
  AUTO_ENCRYPT_NOT_OFFERED: {
    status: 500,
    message: ({ node }: { node: string }) =>
      `Cannot request a certificate from server "${node}": it closed the connection, as it does without auto_encrypt.allow_tls`,
  },
  NO_SERVER_JOINED: {
    status: 500,
    message: ({ attempts, reason }: { attempts: number; reason: string }) =>
      `Failed to join a server within retry_max = ${attempts}: ${reason}`,
    hint: () => 'check retry_join and the gossip key, or remove retry_max to keep trying',
  },
  LEAVE_FAILED: {
    status: 500,
    message: ({ failure }: { failure: string }) => `The agent stops, but failed to ${failure}`,
    hint: () => 'if other members list it as failed, run `hanse force-leave NODE`',
  },
  CONNECT_OFF: {
    status: 500,
    message: (_: Record<never, never>) => 'Connect must be enabled in order to use this endpoint',
    hint: () => 'set connect { enabled = true }',
  },
  NO_WAN_POOL: {
    status: 500,
    message: (_: Record<never, never>) =>
      'This agent has no WAN pool: it is a client agent, or ports.serf_wan is disabled',
  },
  UNKNOWN_MEMBER: {
    status: 500,
    message: ({ node }: { node: string }) => `agent: No node found with name '${node}'`,
  },
})
