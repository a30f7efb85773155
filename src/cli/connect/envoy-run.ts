/** `hanse connect envoy`: finds or registers the proxy, and starts Envoy for it. */
import { type HostPort, parseHostPort } from '#base'
import { HttpClient, type HttpClientOptions } from '#client'
import { FREEBIND_WAN } from '#mesh'
import { gatewayDefinition } from '#proxy'
import { bootstrapOf } from '#xds'
import { AgentApi } from '../agent-api.ts'
import { clientOptions } from '../api-flags.ts'
import type { CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { addressFlag, advertisedAddresses } from './addresses.ts'
import { becomeEnvoy, checkEnvoy, findEnvoy } from './envoy-program.ts'
import { findProxy, ProxyService, type Wanted } from './registered-proxy.ts'
import { envoyWanBind } from './wan-address.ts'
import { xdsServer } from './xds-server.ts'

const ADMIN: HostPort = { host: '127.0.0.1', port: 19_000 }
const MAX_SOCKET_PATH_BYTES = 107
const METRICS_PATH = '/metrics'
/** Gateways for callers outside of the mesh, whose load balancers ask whether they are ready. */
const ASKED_BY_BALANCERS: ReadonlySet<string> = new Set(['ingress-gateway', 'api-gateway'])

/** Prints the bootstrap, or becomes Envoy. @returns the exit status */
export async function runEnvoy(context: CommandContext): Promise<number> {
  const { flags, args, env, print } = context
  const kind = gatewayKind(flags)
  const wanted = wantedProxy(flags, kind)
  const isPrinted = flags.bool('bootstrap')
  // What is missing on this machine is said before anything is registered.
  const program = isPrinted ? '' : findEnvoy(context)
  if (!isPrinted && !flags.bool('ignore-envoy-compatibility')) await checkEnvoy(program, context)
  const http = clientOptions(context)
  const client = new HttpClient(http)
  let bootstrap: string
  try {
    const agent = new AgentApi(client, context.signal)
    if (flags.bool('register')) await registerGateway(flags, agent, kind)
    bootstrap = await makeBootstrap(context, agent, http, await proxyOf(flags, agent, wanted))
  } finally {
    client.close()
  }
  if (!isPrinted) return becomeEnvoy(program, bootstrap, args, env)
  print(bootstrap)
  return 0
}

async function makeBootstrap(
  context: CommandContext,
  agent: AgentApi,
  http: HttpClientOptions,
  proxy: ProxyService,
): Promise<string> {
  const { flags, env } = context
  const node = flags.string('node-name')
  const { Config, AccessLogs, DestinationServiceName } = proxy.Proxy
  const adminLog = flags.string('admin-access-log-path')
  const ready = readyAddress(flags, proxy)
  const backendPort = flags.number('prometheus-backend-port')
  const service = serviceMetrics(flags)
  const bootstrap = bootstrapOf({
    proxyId: proxy.ID,
    service: DestinationServiceName || proxy.Service,
    datacenter: proxy.Datacenter,
    ...(node === undefined ? {} : { node }),
    server: await xdsServer(context, agent, http, proxy.Datacenter),
    admin: adminAddress(flags),
    ...(adminLog === undefined ? {} : { adminLog }),
    ...(ready === undefined ? {} : { ready }),
    answersLifecycle: flags.bool('answer-lifecycle'),
    prometheus: {
      path: flags.string('prometheus-scrape-path') ?? METRICS_PATH,
      ...(backendPort === undefined ? {} : { backendPort }),
      ...(service === undefined ? {} : { service }),
    },
    omitDeprecatedTags: flags.bool('omit-deprecated-tags'),
    config: Config ?? {},
    accessLogs: AccessLogs,
    environment: env,
  })
  return JSON.stringify(bootstrap, undefined, 2)
}

/** Where a program on this machine shows its metrics. @throws FLAG_VALUE */
function serviceMetrics(flags: Flags) {
  const flag = 'prometheus-service-metrics-url'
  const value = flags.string(flag)
  if (value === undefined) return undefined
  const url = URL.canParse(value) ? new URL(value) : undefined
  if (url?.protocol !== 'http:') {
    throw cliError('FLAG_VALUE', { flag, value, wanted: 'a URL such as http://127.0.0.1:8080/metrics' })
  }
  const host = url.hostname.replace(/^\[|\]$/g, '')
  return { at: { host, port: Number(url.port) || 80 }, path: `${url.pathname}${url.search}` }
}

/** The address of the admin interface, or the path of its Unix socket. @throws FLAG_VALUE */
function adminAddress(flags: Flags): HostPort | string {
  const flag = 'admin-bind'
  const value = flags.string(flag) ?? ''
  if (value.startsWith('unix://')) {
    const path = value.slice('unix://'.length)
    if (path.startsWith('/') && Buffer.byteLength(path) <= MAX_SOCKET_PATH_BYTES) return path
    throw cliError('FLAG_VALUE', {
      flag,
      value,
      wanted: `unix:// and an absolute path of at most ${MAX_SOCKET_PATH_BYTES} bytes`,
    })
  }
  const { host, port } = addressFlag(flags, flag, ADMIN)
  // Envoy resolves no name for a listener.
  return { host: host === 'localhost' ? ADMIN.host : host, port }
}

/** The proxy as it is registered; without what is configured for it, where nobody is to be asked. */
async function proxyOf(flags: Flags, agent: AgentApi, wanted: Wanted): Promise<ProxyService> {
  if (!flags.bool('no-central-config') || !('id' in wanted)) return findProxy(agent, wanted, flags.string('node-name'))
  return { ...ProxyService.zero(), ID: wanted.id, Service: wanted.id, Datacenter: flags.string('datacenter') ?? '' }
}

/** The kind of the gateway in the catalog; undefined for a sidecar. @throws FLAG_VALUE */
function gatewayKind(flags: Flags): string | undefined {
  if (flags.has('gateway')) return `${flags.choice('gateway', ['mesh', 'ingress', 'terminating', 'api'])}-gateway`
  return flags.bool('mesh-gateway') ? 'mesh-gateway' : undefined
}

/** @throws ARGUMENTS where no proxy is named */
function wantedProxy(flags: Flags, kind: string | undefined): Wanted {
  const [id, service, sidecarFor] = ['proxy-id', 'service', 'sidecar-for'].map((name) => flags.string(name))
  if (id !== undefined) return { id }
  if (kind !== undefined) {
    if (flags.bool('register')) return { id: service ?? kind }
    return { gateway: kind, ...(service === undefined ? {} : { service }) }
  }
  if (sidecarFor !== undefined) return { sidecarFor }
  throw cliError('ARGUMENTS', { message: 'Run Envoy: one of -sidecar-for, -proxy-id and -gateway is needed' })
}

async function registerGateway(flags: Flags, agent: AgentApi, kind: string | undefined): Promise<void> {
  if (kind === undefined) throw cliError('ARGUMENTS', { message: 'Run Envoy: -register needs -gateway' })
  const { lan, wan } = advertisedAddresses(flags)
  const service = flags.string('service') ?? kind
  const exposeServers = flags.bool('expose-servers')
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
  const body = gatewayDefinition(
    { service, id: flags.string('proxy-id') ?? service, lan, wan, exposeServers },
    {
      kind,
      ...(deregisterAfter === undefined ? {} : { deregisterAfter }),
      ...(config === undefined ? {} : { config }),
    },
  )
  await agent.send('Error registering the gateway', 'PUT', '/v1/agent/service/register', { body })
}

/** Returns the proxy configuration that makes Envoy listen on the WAN address too; undefined where it cannot. */
async function wanBindConfig(kind: string, lan: HostPort, wan: HostPort, flags: Flags) {
  const how = await envoyWanBind(lan, wan, !flags.bool('bootstrap'))
  if (how === 'bind') return { envoy_gateway_bind_tagged_addresses: true }
  // A key of its own: servers that cannot set freebind ignore it, and send no listener that Envoy would reject.
  return how === 'freebind' && kind === 'mesh-gateway' ? { [FREEBIND_WAN]: true } : undefined
}

/** Where Envoy says that it is ready: where flags say, and of some gateways at the address of their service. */
function readyAddress(flags: Flags, { Kind, Address, Port, TaggedAddresses }: ProxyService): HostPort | undefined {
  const own = ASKED_BY_BALANCERS.has(Kind)
  const host = flags.string('envoy-ready-bind-address') ?? (own ? Address || TaggedAddresses?.['lan']?.Address : '')
  const port = flags.number('envoy-ready-bind-port') ?? (own ? Port : 0)
  if (host && port > 0) return { host, port }
  if (!flags.has('envoy-ready-bind-address') && !flags.has('envoy-ready-bind-port')) return undefined
  throw cliError('ARGUMENTS', {
    message: 'Run Envoy: -envoy-ready-bind-address and -envoy-ready-bind-port need each other',
  })
}
