/**
 * `hanse up`: runs a federation of datacenters on this host.
 */
import { rejectShorthandOff } from '#base'
import type { Command } from './command.ts'
import { cliError } from './errors.ts'

export const command: Command = {
  name: 'up',
  help: `Starts two or more federated datacenters, each with a server, a mesh gateway and a demo service. Verifies cross-datacenter queries
and service calls through the gateways, then runs until Ctrl-C and cleans up. ACLs are enabled with a default deny policy; the
output shows which file contains the bootstrap token. TLS between servers and between services is always enabled, because mesh
gateways route by SNI.`,
  flags: {
    datacenters: {
      kind: 'string',
      value: 'names',
      help: 'Comma-separated datacenter names, primary first (default: dc1,dc2)',
    },
    'data-dir': {
      kind: 'string',
      value: 'directory',
      help: 'Persist all state in this directory, and resume from it on the next run',
    },
    servers: {
      kind: 'number',
      value: 'count',
      help: 'Servers per datacenter (default: 1); more than one requires etcd to be installed',
    },
    'base-port': {
      kind: 'number',
      value: 'port',
      help: 'Use fixed ports, starting at this one (default: any free ports)',
    },
    envoy: {
      kind: 'bool',
      help: 'Use Envoy instead of the built-in proxies for sidecars and mesh gateways; Envoy must be installed',
    },
    'outbound-only': {
      kind: 'bool',
      help: 'Make the secondaries outbound-only: other datacenters reach them only through the tunnels that they open to the primary; implies -envoy',
    },
    defaults: {
      kind: 'string',
      value: 'value',
      help: 'Has no effect: TLS is always on, and -acls and -gossip-encryption decide the rest',
    },
    acls: { kind: 'bool', help: 'Enable ACLs with a default deny policy; -acls=false disables ACLs' },
    'gossip-encryption': { kind: 'bool', help: 'Encrypt gossip; -gossip-encryption=false disables encryption' },
    'demo-traffic': {
      kind: 'bool',
      help: 'After verifying the federation, generate a few calls per second. Unless -data-dir is set, also run a demo shop whose services call each other, as "hanse demo" does',
    },
    check: { kind: 'bool', help: 'Verify cross-datacenter queries and calls, then exit (status 0 on success)' },
  },
  async run({ flags, env, print, signal }) {
    rejectShorthandOff(flags.string('defaults'), 'pass -acls=false or -gossip-encryption=false')
    if (flags.bool('outbound-only') && flags.has('envoy') && !flags.bool('envoy'))
      throw cliError('ARGUMENTS', { message: '-outbound-only needs Envoy, so it cannot be used with -envoy=false' })
    const { runLocalFederation } = await import('#local')
    const datacenters = flags.string('datacenters')
    const dataDir = flags.string('data-dir')
    const basePort = flags.number('base-port')
    const servers = flags.number('servers')
    return runLocalFederation({
      ...(datacenters === undefined ? {} : { datacenters }),
      ...(dataDir === undefined ? {} : { dataDir }),
      ...(basePort === undefined ? {} : { basePort }),
      ...(servers === undefined ? {} : { servers }),
      ...(flags.has('envoy') ? { envoy: flags.bool('envoy') } : {}),
      ...(flags.has('outbound-only') ? { outboundOnly: flags.bool('outbound-only') } : {}),
      ...(flags.has('acls') ? { acls: flags.bool('acls') } : {}),
      ...(flags.has('gossip-encryption') ? { gossipEncryption: flags.bool('gossip-encryption') } : {}),
      demoTraffic: flags.bool('demo-traffic'),
      check: flags.bool('check'),
      env,
      print,
      signal,
    })
  },
}
