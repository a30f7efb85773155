/**
 * `hanse connect redirect-traffic`: redirects the TCP traffic of a host or network namespace to its sidecar.
 */
import { isIPv4, isIPv6 } from 'node:net'
import { DNS_PORT, type PodRuleResults, parseHostPort } from '#base'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { LOCAL_API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { type AgentPorts, fetchClientAgentPorts } from './agent-ports.ts'
import { installRedirectRules, type RedirectScope } from './packet-filter.ts'
import { describePodRuleFailures, installPodRules } from './pod-rules.ts'
import type { TrafficRedirectConfig } from './redirect-rules.ts'
import { fetchExposedCheckPorts, findProxy, type ProxyService } from './registered-proxy.ts'

export const DEFAULT_PROXY_OUTBOUND_PORT = 15_001
const MAX_PORT = 65_535
/** A user name or UID. The pattern is strict because the value is interpolated into packet filter rules. */
const USER = /^(\d{1,10}|[A-Za-z_][\w.-]{0,31})$/

const port = (flag: string, text: string): number => {
  const number = /^\d{1,5}$/.test(text) ? Number(text) : 0
  if (number >= 1 && number <= MAX_PORT) return number
  throw cliError('FLAG_VALUE', { flag, value: text, wanted: `a port from 1 to ${MAX_PORT}` })
}
const user = (flag: string, text: string): string => {
  if (USER.test(text)) return text
  throw cliError('FLAG_VALUE', { flag, value: text, wanted: 'a user name or UID' })
}
const network = (flag: string, text: string): string => {
  const [, address = '', length = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? []
  if ((isIPv4(address) && Number(length) <= 32) || (isIPv6(address) && Number(length) <= 128)) return text
  throw cliError('FLAG_VALUE', {
    flag,
    value: text,
    wanted: 'an IPv4 or IPv6 CIDR, such as 10.0.0.0/8 or fd00::/8',
  })
}

const MACHINE: RedirectScope = { ipv6: true, isMachine: true }

/** Ports taken from a proxy's registration. */
interface RegisteredPorts {
  readonly inboundPort?: number
  readonly outboundPort?: number
  /** Inbound ports that bypass the proxy: metrics, health checks and exposed paths. */
  readonly open: readonly number[]
  readonly ofAgent?: AgentPorts | undefined
}

/**
 * Collects the ports that the redirection rules need from a proxy's registration.
 * @param checks - listener ports of the application's exposed health checks
 * @throws PROXY_NOT_TRANSPARENT if the proxy has no outbound listener to accept redirected traffic
 */
function registeredPorts({ ID, Port, Proxy: proxy }: ProxyService, checks: readonly number[]): RegisteredPorts {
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

/** Builds the redirection settings from the flags and the proxy's registered ports. @throws ARGUMENTS, FLAG_VALUE */
function redirectionOf(flags: Flags, known: RegisteredPorts): TrafficRedirectConfig {
  const each = <T>(name: string, read: (flag: string, text: string) => T) =>
    flags.list(name).flatMap((text) => text.split(',').map((word) => read(name, word.trim())))
  const [uid] = each('proxy-uid', user)
  if (uid === undefined) throw cliError('ARGUMENTS', { message: '-proxy-uid is required' })
  const inboundPort = each('proxy-inbound-port', port).at(-1) ?? known.inboundPort
  if (!inboundPort) throw cliError('ARGUMENTS', { message: 'either -proxy-id or -proxy-inbound-port is required' })
  const address = flags.string('consul-dns-ip')
  if (address !== undefined && !isIPv4(address)) {
    throw cliError('FLAG_VALUE', { flag: 'consul-dns-ip', value: address, wanted: 'an IPv4 address' })
  }
  const dnsPort = each('consul-dns-port', port).at(-1)
  const dns = { address: address ?? '127.0.0.1', port: dnsPort ?? DNS_PORT }
  return {
    inboundPort,
    outboundPort: each('proxy-outbound-port', port).at(-1) ?? known.outboundPort ?? DEFAULT_PROXY_OUTBOUND_PORT,
    withoutInboundPorts: [...each('exclude-inbound-port', port), ...known.open, ...(known.ofAgent?.inbound ?? [])],
    withoutOutboundPorts: [...each('exclude-outbound-port', port), ...(known.ofAgent?.outbound ?? [])],
    withoutNetworks: each('exclude-outbound-cidr', network),
    withoutUsers: [uid, ...each('exclude-uid', user)],
    ...(address === undefined && dnsPort === undefined ? {} : { dns }),
  }
}

/**
 * Redirects traffic to a registered sidecar, using the ports in the sidecar's registration.
 *
 * @param context - supplies `-proxy-uid`, `-ipv6`, `-syn-filter` and the `-exclude-*` flags, which `k8s pod-init` accepts too
 * @param node - the sidecar's catalog node, if the sidecar is not registered on the agent's node
 * @throws PROXY_NOT_TRANSPARENT, REDIRECT_FAILED, REQUEST_FAILED, ARGUMENTS, FLAG_VALUE
 */
export async function redirectToProxy(
  context: CommandContext,
  agent: AgentApi,
  id: string,
  node: string | undefined,
  ofAgent?: AgentPorts,
  scope?: RedirectScope,
): Promise<PodRuleResults> {
  const proxy = await findProxy(agent, { id }, node)
  return redirect(context, scope, {
    ...registeredPorts(proxy, await fetchExposedCheckPorts(agent, proxy, node)),
    ofAgent,
  })
}

/** Installs the rules that the flags describe. @throws REDIRECT_FAILED, ARGUMENTS, FLAG_VALUE */
export async function redirect(
  context: CommandContext,
  scope: RedirectScope = { ipv6: context.flags.bool('ipv6') },
  known: RegisteredPorts = { open: [] },
): Promise<PodRuleResults> {
  const { flags, print, warn } = context
  const wanted = redirectionOf(flags, known)
  const ipv6 = await installRedirectRules(context, wanted, scope)
  if (ipv6 === 'block') warn('The kernel cannot redirect IPv6: TCP over IPv6 is blocked instead')
  const results = await installPodRules(context, wanted)
  print('Successfully applied traffic redirection rules')
  return results
}

export const command: Command = {
  name: 'connect redirect-traffic',
  help: `Redirects the host's TCP traffic to its sidecar. The sidecar's \`proxy.mode\` must be "transparent". Outbound connections go to
the sidecar's outbound port, and inbound connections go to its inbound port. Loopback traffic and connections opened by the -proxy-uid user
are not redirected. IPv6 connections are refused unless the sidecar's proxy.config has dual_stack. Needs root, and nftables or
iptables. A second run replaces the rules of the first.`,
  flags: {
    ...LOCAL_API_FLAGS,
    'proxy-id': {
      kind: 'string',
      value: 'id',
      help: 'ID of the sidecar. The inbound and outbound ports are read from its registration. The ports for metrics, health checks and exposed paths are not redirected, nor are the gossip and server ports of a client agent on this host',
    },
    'node-name': {
      kind: 'string',
      value: 'node',
      help: 'Node that the sidecar is registered on (default: the agent’s node)',
    },
    'proxy-uid': {
      kind: 'string',
      value: 'user',
      help: 'User that the sidecar runs as; no other process should run as this user (required)',
    },
    'proxy-inbound-port': {
      kind: 'string',
      value: 'port',
      help: 'Inbound port of the sidecar (required without -proxy-id)',
    },
    'proxy-outbound-port': {
      kind: 'string',
      value: 'port',
      help: `Outbound port of the sidecar (default: ${DEFAULT_PROXY_OUTBOUND_PORT})`,
    },
    'exclude-inbound-port': { kind: 'list', value: 'port', help: 'Inbound port to exclude from redirection' },
    'exclude-outbound-port': {
      kind: 'list',
      value: 'port',
      help: 'Outbound destination port to exclude from redirection',
    },
    'exclude-outbound-cidr': {
      kind: 'list',
      value: 'network',
      help: 'Outbound destination CIDR or IP address to exclude from redirection',
    },
    'exclude-uid': { kind: 'list', value: 'user', help: 'Additional user whose traffic is not redirected' },
    'consul-dns-ip': {
      kind: 'string',
      value: 'address',
      help: 'Redirect DNS queries to this address (default: no redirection)',
    },
    'consul-dns-port': {
      kind: 'string',
      value: 'port',
      help: `Redirect DNS queries to this port (default: ${DNS_PORT})`,
    },
    ipv6: { kind: 'bool', help: 'No effect: the rules always cover IPv6' },
    'syn-filter': {
      kind: 'bool',
      help: 'In a pod, refuse other sidecars’ plaintext connections to strict ports before they send data. Requires nftables',
    },
    netns: { kind: 'string', value: 'path', help: 'Network namespace to install the rules in, such as /run/netns/web' },
  },
  async run(context) {
    const id = context.flags.string('proxy-id')
    const finish = (results: PodRuleResults) => {
      for (const line of describePodRuleFailures(results)) context.warn(line)
      return 0
    }
    if (id === undefined) return finish(await redirect(context, MACHINE))
    return withAgentApi(context, async (agent) => {
      const node = context.flags.string('node-name')
      const isBesideAgent = node === undefined && !context.flags.has('netns')
      const ofAgent = isBesideAgent ? await fetchClientAgentPorts(agent) : undefined
      return finish(await redirectToProxy(context, agent, id, node, ofAgent, MACHINE))
    })
  },
}
