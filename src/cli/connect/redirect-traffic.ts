/**
 * `hanse connect redirect-traffic`: redirects the TCP traffic of a host or network namespace to its sidecar.
 */
import { isIPv4, isIPv6 } from 'node:net'
import { parseHostPort } from '#base'
import { withAgent } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { installRules } from './packet-filter.ts'
import type { Redirection } from './redirect-rules.ts'
import { checkPorts, findProxy, type ProxyService } from './registered-proxy.ts'

export const OUTBOUND_PORT = 15_001
const DNS_PORT = 53
const MAX_PORT = 65_535
/** What may stand for a user in a rule: nothing that a packet filter would read as more than one word. */
const USER = /^(\d{1,10}|[A-Za-z_][\w.-]{0,31})$/

const port = (flag: string, text: string): number => {
  const number = /^\d{1,5}$/.test(text) ? Number(text) : 0
  if (number >= 1 && number <= MAX_PORT) return number
  throw cliError('FLAG_VALUE', { flag, value: text, wanted: `a port from 1 to ${MAX_PORT}` })
}
const user = (flag: string, text: string): string => {
  if (USER.test(text)) return text
  throw cliError('FLAG_VALUE', { flag, value: text, wanted: 'the name or number of a user' })
}
const network = (flag: string, text: string): string => {
  const [, address = '', length = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? []
  if ((isIPv4(address) && Number(length) <= 32) || (isIPv6(address) && Number(length) <= 128)) return text
  throw cliError('FLAG_VALUE', {
    flag,
    value: text,
    wanted: 'a network of IPv4 or IPv6, such as 10.0.0.0/8 or fd00::/8',
  })
}

/** What a proxy that is registered says of itself. */
interface Known {
  readonly inboundPort?: number
  readonly outboundPort?: number
  /** Ports that others ask without the mesh. */
  readonly open: readonly number[]
}

/**
 * @param checks - ports at which the agent asks the application's checks
 * @throws PROXY_NOT_TRANSPARENT where nothing would take what is led there
 */
function knownOf({ ID, Port, Proxy: proxy }: ProxyService, checks: readonly number[]): Known {
  if (proxy.Mode !== 'transparent') throw cliError('PROXY_NOT_TRANSPARENT', { id: ID })
  const { bind_port: bound, envoy_prometheus_bind_addr: metrics, envoy_stats_bind_addr: stats } = proxy.Config ?? {}
  const shown = [metrics, stats].flatMap((text) => (typeof text === 'string' ? (parseHostPort(text)?.port ?? []) : []))
  const outboundPort = proxy.TransparentProxy.OutboundListenerPort
  return {
    inboundPort: Number(bound ?? 0) || Port,
    ...(outboundPort === 0 ? {} : { outboundPort }),
    open: [...shown, ...checks, ...(proxy.Expose.Paths ?? []).map(({ ListenerPort }) => ListenerPort)].filter(
      (each) => each > 0,
    ),
  }
}

/** @throws ARGUMENTS, FLAG_VALUE */
function redirectionOf(flags: Flags, known: Known): Redirection {
  const each = <T>(name: string, read: (flag: string, text: string) => T) =>
    flags.list(name).flatMap((text) => text.split(',').map((word) => read(name, word.trim())))
  const [uid] = each('proxy-uid', user)
  if (uid === undefined) throw cliError('ARGUMENTS', { message: '-proxy-uid is required' })
  const inboundPort = each('proxy-inbound-port', port).at(-1) ?? known.inboundPort
  if (!inboundPort) throw cliError('ARGUMENTS', { message: 'either -proxy-id or -proxy-inbound-port is required' })
  const address = flags.string('consul-dns-ip')
  if (address !== undefined && !isIPv4(address)) {
    throw cliError('FLAG_VALUE', { flag: 'consul-dns-ip', value: address, wanted: 'an address of IPv4' })
  }
  const dnsPort = each('consul-dns-port', port).at(-1)
  const dns = { address: address ?? '127.0.0.1', port: dnsPort ?? DNS_PORT }
  return {
    inboundPort,
    outboundPort: each('proxy-outbound-port', port).at(-1) ?? known.outboundPort ?? OUTBOUND_PORT,
    withoutInboundPorts: [...each('exclude-inbound-port', port), ...known.open],
    withoutOutboundPorts: each('exclude-outbound-port', port),
    withoutNetworks: each('exclude-outbound-cidr', network),
    withoutUsers: [uid, ...each('exclude-uid', user)],
    ...(address === undefined && dnsPort === undefined ? {} : { dns }),
  }
}

export const command: Command = {
  name: 'connect redirect-traffic',
  help: `Redirects the host's TCP traffic to its sidecar, whose \`proxy.mode\` is "transparent": outbound connections to its
outbound port, inbound connections to its inbound port. Loopback traffic and connections of the sidecar's own user are not
redirected, and IPv6 only with -ipv6. Needs root, and nftables or iptables. A second run replaces the rules of the first.`,
  flags: {
    ...API_FLAGS,
    'proxy-id': {
      kind: 'string',
      value: 'id',
      help: 'ID of the registered sidecar, whose ports are taken from its registration; those open to all are left alone',
    },
    'node-name': {
      kind: 'string',
      value: 'node',
      help: 'Node that it is registered on, where that is not the agent’s own',
    },
    'proxy-uid': { kind: 'string', value: 'user', help: 'User that the sidecar runs as, of nobody else (required)' },
    'proxy-inbound-port': { kind: 'string', value: 'port', help: 'Required without -proxy-id' },
    'proxy-outbound-port': { kind: 'string', value: 'port', help: `Default ${OUTBOUND_PORT}` },
    'exclude-inbound-port': { kind: 'list', value: 'port', help: 'Port that others call directly' },
    'exclude-outbound-port': {
      kind: 'list',
      value: 'port',
      help: 'Port that is called directly, whatever the address',
    },
    'exclude-outbound-cidr': { kind: 'list', value: 'network', help: 'Network or address that is called directly' },
    'exclude-uid': { kind: 'list', value: 'user', help: 'Another user whose connections are left alone' },
    'consul-dns-ip': { kind: 'string', value: 'address', help: 'Where questions for names are led; default nowhere' },
    'consul-dns-port': { kind: 'string', value: 'port', help: `Its port, default ${DNS_PORT}` },
    ipv6: {
      kind: 'bool',
      help: 'Redirect IPv6 too, or block it if the kernel cannot. The sidecar accepts it with dual_stack in proxy.config',
    },
    netns: { kind: 'string', value: 'path', help: 'Network namespace to do this in, such as /run/netns/web' },
  },
  async run(context) {
    const { flags, print, warn } = context
    const id = flags.string('proxy-id')
    const apply = async (known: Known) => {
      const ipv6 = await installRules(context, redirectionOf(flags, known), { ipv6: flags.bool('ipv6') })
      if (ipv6 === 'block') warn('The kernel cannot redirect IPv6: TCP over IPv6 is blocked instead')
      print('Successfully applied traffic redirection rules')
      return 0
    }
    if (id === undefined) return apply({ open: [] })
    return withAgent(context, async (agent) => {
      const node = flags.string('node-name')
      const proxy = await findProxy(agent, { id }, node)
      return apply(knownOf(proxy, await checkPorts(agent, proxy, node)))
    })
  },
}
