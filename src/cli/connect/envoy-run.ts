/**
 * Implements `hanse connect envoy`: finds or registers the proxy, builds its bootstrap configuration, and starts Envoy.
 */
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { type HostPort, hostAddresses, parseHostPort, withoutBrackets } from '#base'
import { HttpClient, type HttpClientOptions } from '#client'
import { FREEBIND_WAN_CONFIG_KEY, resolveEnvoyFeatures, tunnelMeta } from '#mesh'
import { buildGatewayServiceDefinition } from '#proxy'
import { ANY_LINUX, type BootstrapOptions, buildBootstrap, isIpv6OnlyHost, linuxVersion } from '#xds'
import { AgentApi } from '../agent-api.ts'
import { httpClientOptionsFromFlags, tokenFilePath, withRereadToken } from '../api-flags.ts'
import type { CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { advertisedAddresses, parseAddressFlag } from './addresses.ts'
import { checkEnvoyVersion, execEnvoy, findEnvoyBinary } from './envoy-binary.ts'
import { findProxy, type ProxySelector, ProxyService } from './registered-proxy.ts'
import { resolveTunnelRole } from './tunnel-role.ts'
import { chooseEnvoyWanBindMode } from './wan-address.ts'
import { resolveXdsServer } from './xds-server.ts'

const DEFAULT_ADMIN_ADDRESS: HostPort = { host: '127.0.0.1', port: 19_000 }
const MAX_SOCKET_PATH_BYTES = 107
const SOCKET_PATH_RULE = `an absolute path of at most ${MAX_SOCKET_PATH_BYTES} bytes`
/** Paths that name a file descriptor, which is another file in Envoy's process. */
const DESCRIPTOR_PATH = /^\/(?:dev\/(?:fd\/|stdin$)|proc\/[^/]+\/fd\/)/
const METRICS_PATH = '/metrics'
/**
 * Gateways that accept traffic from outside the mesh. They get a readiness endpoint by default, for load balancer
 * health checks.
 */
const LOAD_BALANCED_GATEWAYS: ReadonlySet<string> = new Set(['ingress-gateway', 'api-gateway'])

/** Prints the bootstrap configuration, or runs Envoy. @returns the exit status */
export async function runEnvoy(context: CommandContext): Promise<number> {
  const { flags, args, env, print } = context
  const kind = gatewayKind(flags)
  const wanted = proxySelectorOf(flags, kind)
  const isPrinted = flags.bool('bootstrap')
  // Check the Envoy binary first, so that a failure leaves no registration behind.
  const program = isPrinted ? '' : findEnvoyBinary(context)
  const version = isPrinted || flags.bool('ignore-envoy-compatibility') ? '' : await checkEnvoyVersion(program, context)
  const http = httpClientOptionsFromFlags(context)
  const client = new HttpClient(withRereadToken(http, context))
  let bootstrap: string
  try {
    const agent = new AgentApi(client, context.signal)
    const role = await resolveTunnelRole(context, client, kind === 'mesh-gateway' && flags.bool('register'))
    const prepare = async (agentPort?: number) => {
      if (flags.bool('register'))
        await registerGateway(flags, agent, kind, version, role && tunnelMeta(role, agentPort))
      const proxy = await proxyOf(flags, agent, wanted)
      const settings = { ...settingsOf(flags, proxy), renewal: tokenFileRenewal(context) }
      return { id: proxy.ID, bootstrap: await generateEnvoyBootstrapJson(context, agent, http, proxy, settings) }
    }
    if (role && !isPrinted) {
      const { runEnvoyWithTunnels } = await import('./envoy-tunnel.ts')
      return await runEnvoyWithTunnels(context, client, program, prepare)
    }
    if (role) context.warn('This gateway needs a tunnel agent. Beside Envoy, run: hanse connect tunnel')
    bootstrap = (await prepare()).bootstrap
  } finally {
    client.close()
  }
  if (!isPrinted) return execEnvoy(program, bootstrap, args, env)
  print(bootstrap)
  return 0
}

/** The parts of an Envoy bootstrap that come from the command line and not from the proxy's registration. */
export interface EnvoySettings {
  /** The proxy's catalog node. Set only if the proxy is not registered on the agent's node. */
  readonly node?: string
  /** The address of the admin interface, or the path of its Unix socket. */
  readonly admin: HostPort | string
  readonly adminLog?: string
  /** The address of the readiness endpoint. */
  readonly ready?: HostPort
  readonly servesLifecycle: boolean
  readonly prometheus: ReturnType<typeof parsePrometheusFlags>
  readonly omitDeprecatedTags: boolean
  /** Defaults to this host's version. */
  readonly linux?: string
  /** Defaults to whether this host has only IPv6. */
  readonly ipv6Only?: boolean
  /** Defaults to this host's addresses, for a sidecar. */
  readonly hostAddresses?: readonly string[]
  readonly renewal?: BootstrapOptions['renewal']
}

/**
 * Returns the Envoy bootstrap JSON for a registered proxy. The JSON contains the ACL token from the `http` options.
 *
 * @param context - supplies the `-grpc-*` flags and CONSUL_GRPC_* variables, which select the xDS server
 * @throws the errors of resolveXdsServer()
 */
export async function generateEnvoyBootstrapJson(
  context: Pick<CommandContext, 'flags' | 'env' | 'warn'>,
  agent: AgentApi,
  http: HttpClientOptions,
  proxy: ProxyService,
  settings: EnvoySettings,
): Promise<string> {
  const { Config, AccessLogs, DestinationServiceName } = proxy.Proxy
  const bootstrap = buildBootstrap({
    linux: linuxVersion(),
    ipv6Only: isIpv6OnlyHost(),
    ...(proxy.Kind === 'connect-proxy' && { isSidecar: true, hostAddresses: hostAddresses() }),
    ...settings,
    proxyId: proxy.ID,
    service: DestinationServiceName || proxy.Service,
    isPublic: LOAD_BALANCED_GATEWAYS.has(proxy.Kind),
    isMeshGateway: proxy.Kind === 'mesh-gateway',
    datacenter: proxy.Datacenter,
    server: await resolveXdsServer(context, agent, http, proxy.Datacenter),
    config: Config ?? {},
    accessLogs: AccessLogs,
    environment: context.env,
  })
  return JSON.stringify(bootstrap, undefined, 2)
}

function settingsOf(flags: Flags, proxy: ProxyService): EnvoySettings {
  return {
    node: flags.string('node-name'),
    ready: readyAddress(flags, proxy),
    prometheus: parsePrometheusFlags(flags),
    admin: adminAddress(flags),
    adminLog: flags.string('admin-access-log-path'),
    servesLifecycle: flags.bool('answer-lifecycle'),
    omitDeprecatedTags: flags.bool('omit-deprecated-tags'),
    // A printed bootstrap may be used on another host, or after a kernel rollback.
    ...(flags.bool('bootstrap') && linuxVersion() && { linux: ANY_LINUX }),
    ...(flags.bool('bootstrap') && { ipv6Only: false, hostAddresses: [] }),
  }
}

/** Makes Envoy follow the token's file, unless it is a pipe, which would block Envoy. */
function tokenFileRenewal(context: CommandContext): BootstrapOptions['renewal'] {
  const path = tokenFilePath(context)
  if (!path) return undefined
  // Links stay unresolved, because a rotation may replace them.
  const tokenFile = resolve(path)
  const isFollowed = !DESCRIPTOR_PATH.test(tokenFile) && statSync(tokenFile, { throwIfNoEntry: false })?.isFile()
  return isFollowed ? { tokenFile } : undefined
}

/** Parses the `-prometheus-*` flags, which `k8s pod-init` accepts too. @throws FLAG_VALUE */
export function parsePrometheusFlags(flags: Flags): BootstrapOptions['prometheus'] {
  return {
    path: flags.string('prometheus-scrape-path') ?? METRICS_PATH,
    backendPort: flags.number('prometheus-backend-port'),
    service: serviceMetrics(flags),
  }
}

/** Parses the URL of the application's metrics endpoint. @throws FLAG_VALUE */
function serviceMetrics(flags: Flags) {
  const flag = 'prometheus-service-metrics-url'
  const value = flags.string(flag)
  if (value === undefined) return undefined
  const url = URL.canParse(value) ? new URL(value) : undefined
  if (url?.protocol !== 'http:') {
    throw cliError('FLAG_VALUE', { flag, value, wanted: 'a URL such as http://127.0.0.1:8080/metrics' })
  }
  const host = withoutBrackets(url.hostname)
  return { at: { host, port: Number(url.port) || 80 }, path: `${url.pathname}${url.search}` }
}

/** Parses the `-admin-socket` flag of `k8s pod-init`. @throws FLAG_VALUE */
export function parseAdminSocketFlag(flags: Flags): string | undefined {
  const flag = 'admin-socket'
  const value = flags.string(flag)
  if (value === undefined || isSocketPath(value)) return value
  throw cliError('FLAG_VALUE', { flag, value, wanted: SOCKET_PATH_RULE })
}

const isSocketPath = (path: string) => path.startsWith('/') && Buffer.byteLength(path) <= MAX_SOCKET_PATH_BYTES

/** The address of the admin interface, or the path of its Unix socket. @throws FLAG_VALUE */
function adminAddress(flags: Flags): HostPort | string {
  const flag = 'admin-bind'
  const value = flags.string(flag) ?? ''
  if (value.startsWith('unix://')) {
    const path = value.slice('unix://'.length)
    if (isSocketPath(path)) return path
    throw cliError('FLAG_VALUE', { flag, value, wanted: `unix:// and ${SOCKET_PATH_RULE}` })
  }
  const { host, port } = parseAddressFlag(flags, flag, DEFAULT_ADMIN_ADDRESS)
  // Replace `localhost` with its IP address, because Envoy does not resolve host names in listener addresses.
  return { host: host === 'localhost' ? DEFAULT_ADMIN_ADDRESS.host : host, port }
}

/** Fetches the proxy's registration. With -no-central-config, returns a stub instead of querying the agent. */
async function proxyOf(flags: Flags, agent: AgentApi, wanted: ProxySelector): Promise<ProxyService> {
  if (!flags.bool('no-central-config') || !('id' in wanted)) return findProxy(agent, wanted, flags.string('node-name'))
  return { ...ProxyService.zero(), ID: wanted.id, Service: wanted.id, Datacenter: flags.string('datacenter') ?? '' }
}

/** Returns the gateway's service kind, or undefined for a sidecar. @throws FLAG_VALUE */
function gatewayKind(flags: Flags): string | undefined {
  if (flags.has('gateway')) return `${flags.choice('gateway', ['mesh', 'ingress', 'terminating', 'api'])}-gateway`
  return flags.bool('mesh-gateway') ? 'mesh-gateway' : undefined
}

/** Builds the proxy selector from the flags. @throws ARGUMENTS if no flag selects a proxy */
function proxySelectorOf(flags: Flags, kind: string | undefined): ProxySelector {
  const [id, service, sidecarFor] = ['proxy-id', 'service', 'sidecar-for'].map((name) => flags.string(name))
  if (id !== undefined) return { id }
  if (kind !== undefined) {
    if (flags.bool('register')) return { id: service ?? kind }
    return { gateway: kind, ...(service === undefined ? {} : { service }) }
  }
  if (sidecarFor !== undefined) return { sidecarFor }
  throw cliError('ARGUMENTS', { message: 'One of -sidecar-for, -proxy-id or -gateway is required' })
}

/** @param version - Envoy's version; empty if unknown. Every supported version accepts instance SNIs. */
async function registerGateway(
  flags: Flags,
  agent: AgentApi,
  kind: string | undefined,
  version: string,
  tunnel: Readonly<Record<string, string>> | undefined,
): Promise<void> {
  if (kind === undefined) throw cliError('ARGUMENTS', { message: '-register requires -gateway' })
  const { lan, wan } = advertisedAddresses(flags)
  const service = flags.string('service') ?? kind
  const exposeServers = flags.bool('expose-servers') || tunnel !== undefined
  if (exposeServers && kind !== 'mesh-gateway') {
    throw cliError('ARGUMENTS', { message: '-expose-servers can only be used for mesh gateways' })
  }
  const binds = flags.pairs('bind-address').map(([name, text]) => {
    const at = parseHostPort(text)
    if (!at) throw cliError('FLAG_VALUE', { flag: 'bind-address', value: text, wanted: 'name=host:port' })
    return [name, { address: at.host, port: at.port }]
  })
  const config =
    binds.length > 0
      ? { envoy_gateway_no_default_bind: true, envoy_gateway_bind_addresses: Object.fromEntries(binds) }
      : await wanBindConfig(kind, lan, wan, flags)
  const deregisterAfter = flags.string('deregister-after-critical')
  const body = buildGatewayServiceDefinition(
    { service, id: flags.string('proxy-id') ?? service, lan, wan, exposeServers },
    {
      kind,
      meta: tunnel,
      routesInstances:
        kind === 'mesh-gateway' &&
        (version === ''
          ? !flags.bool('ignore-envoy-compatibility')
          : resolveEnvoyFeatures({ version }).selectsInstances),
      ...(deregisterAfter === undefined ? {} : { deregisterAfter }),
      ...(config === undefined ? {} : { config }),
    },
  )
  await agent.send('Error registering the gateway', 'PUT', '/v1/agent/service/register', { body })
}

/**
 * Returns the proxy configuration that makes Envoy also listen on the WAN address, or undefined if Envoy cannot bind
 * that address.
 */
async function wanBindConfig(kind: string, lan: HostPort, wan: HostPort, flags: Flags) {
  const how = await chooseEnvoyWanBindMode(lan, wan, !flags.bool('bootstrap'))
  if (how === 'bind') return { envoy_gateway_bind_tagged_addresses: true }
  // Freebind is requested through a separate proxy config key. A Hanse server without freebind support ignores that
  // key, and so never sends a listener that Envoy cannot bind.
  return how === 'freebind' && kind === 'mesh-gateway' ? { [FREEBIND_WAN_CONFIG_KEY]: true } : undefined
}

/**
 * Returns the address of the readiness endpoint: from the flags or, for ingress and API gateways, the service address.
 */
function readyAddress(flags: Flags, { Kind, Address, Port, TaggedAddresses }: ProxyService): HostPort | undefined {
  const own = LOAD_BALANCED_GATEWAYS.has(Kind)
  const host = flags.string('envoy-ready-bind-address') ?? (own ? Address || TaggedAddresses?.['lan']?.Address : '')
  const port = flags.number('envoy-ready-bind-port') ?? (own ? Port : 0)
  if (host && port > 0) return { host, port }
  if (!flags.has('envoy-ready-bind-address') && !flags.has('envoy-ready-bind-port')) return undefined
  throw cliError('ARGUMENTS', {
    message: '-envoy-ready-bind-address and -envoy-ready-bind-port must be used together',
  })
}
