/**
 * `hanse connect redirect-traffic`: leads all connections of a machine, or of a network namespace, to its sidecar.
 */
import { accessSync, constants } from 'node:fs'
import { isIPv4 } from 'node:net'
import { delimiter, join } from 'node:path'
import { FirstBytes, parseHostPort, runProgram } from '#base'
import { withAgent } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { IPTABLES_JUMPS, iptablesRules, nftRules, type Redirection } from './redirect-rules.ts'
import { checkPorts, findProxy, type ProxyService } from './registered-proxy.ts'

export const OUTBOUND_PORT = 15_001
const DNS_PORT = 53
const MAX_PORT = 65_535
const GRACE_MS = 1_000
const OUTPUT_BYTES = 4_096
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
  const [address = '', length = '32', ...more] = text.split('/')
  if (isIPv4(address) && /^\d{1,2}$/.test(length) && Number(length) <= 32 && more.length === 0) return text
  throw cliError('FLAG_VALUE', { flag, value: text, wanted: 'a network of IPv4, such as 10.0.0.0/8' })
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

/** Runs the tools of one packet filter, in the namespace that is meant. */
class Tools {
  readonly #context: CommandContext

  constructor(context: CommandContext) {
    this.#context = context
  }

  has(program: string): boolean {
    return (this.#context.env.PATH ?? '').split(delimiter).some((folder) => {
      try {
        accessSync(join(folder, program), constants.X_OK)
        return true
      } catch {
        return false
      }
    })
  }

  /** @returns what was wrong; undefined when it worked */
  async run(words: readonly string[], input = ''): Promise<string | undefined> {
    const { env, signal, flags } = this.#context
    const place = flags.string('netns')
    const inside = place === undefined ? [] : ['nsenter', `--net=${place}`, '--']
    const output = new FirstBytes(OUTPUT_BYTES)
    const streams = { stdout: output, stderr: output }
    const end = await runProgram({ words: [...inside, ...words], env, input, ...streams, signal, graceMs: GRACE_MS })
    signal.throwIfAborted()
    if (end.kind === 'exit' && end.code === 0) return undefined
    return end.kind === 'failure' ? end.reason : output.text || `${words[0]} failed`
  }

  nft(wanted: Redirection): Promise<string | undefined> {
    return this.run(['nft', '-f', '-'], nftRules(wanted))
  }

  async iptables(wanted: Redirection): Promise<string | undefined> {
    const missing: string[] = []
    for (const jump of IPTABLES_JUMPS) {
      const problem = await this.run(['iptables', '-w', '-t', 'nat', '-C', ...jump.split(' ')])
      if (problem !== undefined) missing.push(jump)
    }
    return this.run(['iptables-restore', '-w', '--noflush'], iptablesRules(wanted, missing))
  }
}

/** Sets the rules with the first filter that works here. @throws REDIRECT_FAILED */
async function redirect(context: CommandContext, wanted: Redirection): Promise<void> {
  const tools = new Tools(context)
  const problems: string[] = []
  for (const [program, set] of [
    ['nft', () => tools.nft(wanted)],
    ['iptables-restore', () => tools.iptables(wanted)],
  ] as const) {
    if (!tools.has(program)) continue
    const problem = await set()
    if (problem === undefined) return
    problems.push(problem)
  }
  const reason = problems.length === 0 ? 'neither nft nor iptables is in PATH' : problems.join('; ')
  throw cliError('REDIRECT_FAILED', { reason })
}

export const command: Command = {
  name: 'connect redirect-traffic',
  help: `Leads all TCP connections of this machine to its sidecar, whose \`proxy.mode\` is "transparent": what programs call is
led to its outbound port, what calls them to its inbound port. Connections within the machine, those of the sidecar's own user and
IPv6 are left alone. Needs root, and nftables or iptables. Called again, it replaces its rules.`,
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
    netns: { kind: 'string', value: 'path', help: 'Network namespace to do this in, such as /run/netns/web' },
  },
  async run(context) {
    const { flags, print } = context
    const id = flags.string('proxy-id')
    const apply = async (known: Known) => {
      await redirect(context, redirectionOf(flags, known))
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
