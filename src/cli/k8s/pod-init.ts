/**
 * `hanse k8s pod-init`: the init container of an injected pod. Writes the Envoy bootstrap files and sets up traffic
 * redirection.
 *
 * Kubernetes may rerun the init container with the same volume. The rerun has the same network namespace if the
 * container was killed, and a new network namespace after a node restart.
 */
import { existsSync, readdirSync } from 'node:fs'
import { isIP } from 'node:net'
import { join } from 'node:path'
import {
  formatHostPort,
  HanseError,
  type HostPort,
  type PodRuleResults,
  RetryLoop,
  type RetryPolicy,
  SIDECAR_PORTS,
  splitQualifiedName,
  systemClock,
  systemRandom,
  trustSystemCas,
  wildcardAddress,
  withoutBrackets,
} from '#base'
import { type ClientTls, clientError, HttpClient, type HttpClientOptions } from '#client'
import type { ProxyLoginSettings } from '#xds'
import { AgentApi } from '../agent-api.ts'
import type { Command, CommandContext } from '../command.ts'
import { POD_RULE_FLAGS } from '../connect/pod-rules.ts'
import { redirectToProxy } from '../connect/redirect-traffic.ts'
import { findProxy } from '../connect/registered-proxy.ts'
import { cliError } from '../errors.ts'
import { writeFileSet } from '../file-set.ts'
import { PodAclTokenCache } from './pod-logins.ts'
import { type RegisteredProxy, waitForProxyRegistrations } from './pod-proxies.ts'
import { isRedirectedToProxy } from './pod-redirection.ts'
import {
  bootstrapWithRules,
  earlierResults,
  parseRedirectorResults,
  reportFailures,
  withNameServerCheck,
} from './pod-rule-report.ts'

/**
 * Backoff for requests to the Hanse servers. The pod cannot start without the servers, so the requests are retried for
 * as long as the servers are starting or being replaced.
 */
const RETRY: RetryPolicy = { name: 'pod_init', minMs: 100, maxMs: 2_000 }
/** Mode of the generated files. They contain ACL tokens, so only the owner and Envoy's group may read them. */
const FILE_MODE = 0o440

export const command: Command = {
  name: 'k8s pod-init',
  help: `Logs in with the pod's ServiceAccount, waits until the controller has registered the pod, writes a bootstrap file for each
Envoy, and redirects the pod's traffic to Envoy. The admission webhook adds this command to injected pods as an init container.`,
  flags: {
    pod: { kind: 'string', value: 'namespace/name', help: 'Namespace and name of the pod (required)' },
    'pod-uid': {
      kind: 'string',
      value: 'uid',
      help: 'UID of the pod, used to find the pod’s ACL token after the pod is deleted',
    },
    node: { kind: 'string', value: 'name', help: 'Kubernetes node that the pod runs on (required)' },
    cluster: { kind: 'string', value: 'name', help: 'Name of the Kubernetes cluster, if its servers are external' },
    gateway: { kind: 'bool', help: 'Treat the pod as a gateway, which is registered under the pod’s name' },
    services: { kind: 'number', value: 'count', help: 'Number of services in the pod (default: 1)' },
    namespaced: {
      kind: 'bool',
      help: 'Use namespace-qualified service names, and bind the ACL token to the pod instead of to the ServiceAccount name',
    },
    folder: { kind: 'string', value: 'folder', help: 'Directory for the Envoy bootstrap files (required)' },
    'http-addr': { kind: 'string', value: 'address', help: 'Address of the servers’ HTTP API (required)' },
    'grpc-addr': {
      kind: 'string',
      value: 'address',
      help: 'Address of the servers’ xDS (gRPC) port (required)',
    },
    'tls-server-name': {
      kind: 'string',
      value: 'name',
      help: 'Name in the servers’ certificates (default: the host of the address)',
    },
    method: { kind: 'string', value: 'name', help: 'Auth method to log in with (default: no login)' },
    'bearer-token-file': { kind: 'string', value: 'file', help: 'File with the ServiceAccount token to log in with' },
    'service-token-file': {
      kind: 'list',
      value: 'service=file',
      help: 'ServiceAccount token file for one service of a multi-port pod; the file is used as soon as it exists',
    },
    'proxy-uid': {
      kind: 'string',
      value: 'user',
      help: 'User that Envoy runs as; traffic from all other users is redirected to Envoy',
    },
    ipv6: { kind: 'bool', help: 'Also redirect IPv6 traffic; see `hanse connect redirect-traffic`' },
    'syn-filter': { kind: 'bool', help: 'Also install the SYN filter; see `hanse connect redirect-traffic`' },
    ...POD_RULE_FLAGS,
    'termination-log': {
      kind: 'string',
      value: 'file',
      help: 'Existing file in which to list the rules that could not be installed (default: /dev/termination-log)',
    },
    'admin-socket': {
      kind: 'string',
      value: 'path',
      help: 'Unix socket for the admin interface of a gateway’s Envoy, instead of a port',
    },
    'answer-lifecycle': {
      kind: 'bool',
      help: 'Serve /graceful_startup and /graceful_shutdown; see `hanse connect envoy`',
    },
    'prometheus-port': {
      kind: 'number',
      value: 'port',
      help: 'Port on which a gateway’s Envoy serves metrics, in addition to envoy_prometheus_bind_addr',
    },
    'prometheus-scrape-path': {
      kind: 'string',
      value: 'path',
      help: 'HTTP path at which Envoy serves metrics; see `hanse connect envoy`',
    },
    'prometheus-service-metrics-url': {
      kind: 'string',
      value: 'url',
      help: 'URL of the application’s metrics, which are merged with Envoy’s metrics',
    },
    redirector: {
      kind: 'string',
      value: 'address',
      help: 'Address of the node’s redirector, which sets up traffic redirection on behalf of unprivileged pods',
    },
    'redirector-port': { kind: 'number', value: 'port', help: 'Port of the redirector' },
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
  },
  async run(context) {
    const { flags, signal } = context
    // Imported on demand, so that `hanse -help` does not load the mesh code.
    const { virtualNodeName } = await import('#mesh')
    const address = required(context, 'http-addr')
    const http: HttpClientOptions = { address, signal, tls: tlsOf(context, address) }
    const node = virtualNodeName(required(context, 'node'), flags.string('cluster') ?? '')
    const folder = required(context, 'folder')
    const pod = required(context, 'pod')
    const logins = loginsOf(context, http, pod)
    required(context, 'grpc-addr')
    // A pod with transparent proxy has only one Envoy.
    const bootstrapFile = join(folder, 'envoy-bootstrap.json')
    if (await isInitialized(context, folder, address)) {
      reportFailures(context, await earlierResults(context, bootstrapFile))
      context.print('The pod is already initialized')
      return 0
    }
    // Retry, because a failed init container would fail a Job permanently. Retry all steps together, because between
    // attempts the pod's service name can change and its ACL token can become invalid.
    const { token, proxyId } = await retryUntilSuccess(context, () => writeBootstraps(context, http, logins, node))
    const client = new HttpClient(withToken(http, token))
    let results: PodRuleResults = {}
    try {
      const redirector = flags.string('redirector')
      if (redirector !== undefined) {
        const at = formatHostPort(redirector, flags.number('redirector-port') ?? 0)
        results = await retryUntilSuccess(context, () => requestRedirection(context, at, pod))
      } else if (flags.has('proxy-uid')) {
        results = await redirectToProxy(context, new AgentApi(client, signal), proxyId, node)
      }
    } finally {
      client.close()
    }
    results = withNameServerCheck(context, results)
    const amended = await bootstrapWithRules(bootstrapFile, results)
    if (amended) write(bootstrapFile, amended)
    reportFailures(context, results)
    return 0
  },
}

/** Returns the value of a required flag. @throws ARGUMENTS */
function required({ flags }: CommandContext, name: string): string {
  const value = flags.string(name)
  if (value === undefined) throw cliError('ARGUMENTS', { message: `Missing required '-${name}' flag` })
  return value
}

/** Without a CA, the system's roots apply. They go into the bootstrap, because Envoy's image may have none. */
function tlsOf({ flags, env }: CommandContext, address: string): ClientTls {
  const serverName = flags.string('tls-server-name') ?? env['CONSUL_TLS_SERVER_NAME']
  const caPem = env['HANSE_CA_PEM'] || (address.startsWith('https://') ? systemRoots() : '')
  return { ...(caPem && { caPem }), ...(serverName && { serverName }) }
}

function systemRoots(): string {
  trustSystemCas()
  return process.getBuiltinModule('node:tls').getCACertificates('default').join('\n')
}

/** Adds an ACL token to the HTTP client options. The token is empty when ACLs are disabled. */
const withToken = (http: HttpClientOptions, token: string): HttpClientOptions =>
  token === '' ? http : { ...http, token }

/**
 * Logs in, waits for the pod's registrations and writes the bootstrap file of each Envoy.
 *
 * @returns the ACL token of the pod's own ServiceAccount, and the ID of the first Envoy's proxy
 */
async function writeBootstraps(
  context: CommandContext,
  http: HttpClientOptions,
  logins: PodAclTokenCache,
  node: string,
) {
  const { flags } = context
  const token = await logins.own()
  const { proxies, additional } = await waitForProxyRegistrations(withToken(http, token), node, context)
  // Check that the token is authorized for each additional service of the pod. Without this check, Envoy would start
  // but would not serve the unauthorized services.
  for (const proxy of additional) await logins.tokenForService(proxy.Proxy.DestinationServiceName)
  for (const [index, proxy] of proxies.entries()) {
    const service = proxy.Proxy.DestinationServiceName
    const proxyToken = flags.bool('gateway') ? token : await logins.tokenForService(service)
    const login = logins.describe(service)
    const bootstrap = await fetchBootstrap(context, withToken(http, proxyToken), { proxy, node, index, login })
    const unqualified = flags.bool('namespaced') ? splitQualifiedName(service).name : service
    const name = proxies.length === 1 ? 'envoy-bootstrap' : `envoy-bootstrap-${unqualified}`
    write(join(required(context, 'folder'), `${name}.json`), bootstrap)
  }
  return { token, proxyId: proxies[0]?.ID ?? '' }
}

/** One of the pod's Envoys. */
interface PodEnvoy {
  readonly proxy: RegisteredProxy
  readonly node: string
  /** The proxy's position in the pod, which is added to the admin and readiness port numbers. */
  readonly index: number
  readonly login: ProxyLoginSettings | undefined
}

/** Returns the Envoy bootstrap JSON for one proxy. */
async function fetchBootstrap(
  context: CommandContext,
  http: HttpClientOptions,
  { proxy, node, index, login }: PodEnvoy,
): Promise<string> {
  const { flags, signal } = context
  // Imported on demand, so that `hanse -help` does not load the xDS code.
  const { parseAdminSocketFlag, generateEnvoyBootstrapJson, parsePrometheusFlags } = await import(
    '../connect/envoy-run.ts'
  )
  const socket = flags.bool('gateway') ? parseAdminSocketFlag(flags) : undefined
  const { service, ...prometheus } = parsePrometheusFlags(flags)
  // Use the pod IP as a fallback for scraping the application's metrics, in case the application does not listen on
  // loopback.
  const hasFallback = service?.at.host === '127.0.0.1' && isIP(proxy.Address) !== 0
  const port = flags.number('prometheus-port')
  const alsoAt = port === undefined ? undefined : { host: wildcardAddress(proxy.Address), port }
  const client = new HttpClient(http)
  try {
    const agent = new AgentApi(client, signal)
    return await generateEnvoyBootstrapJson(context, agent, http, await findProxy(agent, { id: proxy.ID }, node), {
      node,
      admin: socket ?? { host: '127.0.0.1', port: SIDECAR_PORTS.admin + index },
      // Bind the readiness listener to the same IP family as the proxy's registered address. That address is the pod's
      // primary IP, which the kubelet probes.
      ready: { host: wildcardAddress(proxy.Address), port: SIDECAR_PORTS.ready + index },
      servesLifecycle: flags.bool('answer-lifecycle'),
      prometheus: {
        ...prometheus,
        alsoAt,
        service: hasFallback ? { ...service, fallbackHost: proxy.Address } : service,
      },
      omitDeprecatedTags: false,
      renewal: login,
    })
  } finally {
    client.close()
  }
}

/**
 * Writes a file. Replaces an existing file instead of writing to it in place, because the file from an earlier run is
 * read-only even for its owner.
 */
function write(path: string, text: string): void {
  writeFileSet([{ path, text, mode: FILE_MODE }], { replace: true })
}

/**
 * Checks whether an earlier run of this init container has already installed the redirection rules in this network
 * namespace. If so, this run must skip all steps: its requests would be redirected to Envoy, which starts only after
 * this container exits.
 */
async function isInitialized(context: CommandContext, folder: string, address: string): Promise<boolean> {
  const { flags, signal } = context
  const redirector = flags.string('redirector')
  if (redirector === undefined && !flags.has('proxy-uid')) return false
  if (!existsSync(folder) || !readdirSync(folder).some((name) => /^envoy-bootstrap.*\.json$/.test(name))) return false
  const url = URL.parse(address.includes('://') ? address : `http://${address}`)
  const called: HostPort[] = []
  if (url?.hostname) {
    const port = Number(url.port) || (url.protocol === 'https:' ? 443 : 80)
    called.push({ host: withoutBrackets(url.hostname), port })
  }
  // Probe both the Hanse servers' address and the redirector's address, because the pod may exclude either address from
  // redirection.
  if (redirector !== undefined) called.push({ host: redirector, port: flags.number('redirector-port') ?? 0 })
  for (const each of called) if (await retryUntilSuccess(context, () => isRedirectedToProxy(each, signal))) return true
  return false
}

/** Asks the node's redirector to install this pod's redirection rules. @throws if the request fails */
async function requestRedirection(context: CommandContext, address: string, pod: string): Promise<PodRuleResults> {
  const client = new HttpClient({ address, signal: context.signal })
  const ips = context.flags.string('preserve-caller-ip')
  try {
    const { body } = await client.expect('POST', '/redirect', { query: { pod, ...(ips && { ips }) } })
    return parseRedirectorResults(context, body.toString())
  } finally {
    client.close()
  }
}

const UNREACHABLE_HINT = 'check that the servers are ready, and that no NetworkPolicy blocks them or cluster DNS'

/**
 * Retries `work` with backoff until it succeeds, and logs the error whenever it changes. @throws the signal's abort
 * reason
 */
async function retryUntilSuccess<T>({ signal, warn }: CommandContext, work: () => Promise<T>): Promise<T> {
  const loop = new RetryLoop(RETRY, { clock: systemClock, random: systemRandom })
  return loop.untilSuccess(signal, work, ({ error, reason, isRepeated }) => {
    // The client's own hint is about a local agent.
    const isUnreachable = clientError.is(error, 'API_UNREACHABLE', 'API_TIMEOUT')
    const hint = isUnreachable ? UNREACHABLE_HINT : error instanceof HanseError && error.hint
    if (!isRepeated) warn(`waiting: ${reason}${hint ? `: ${hint}` : ''}`)
  })
}

function loginsOf({ flags }: CommandContext, client: HttpClientOptions, pod: string): PodAclTokenCache {
  const uid = flags.string('pod-uid')
  const fileByService = flags.list('service-token-file').map((text) => {
    const [service = '', ...file] = text.split('=')
    if (file.length === 0)
      throw cliError('FLAG_VALUE', { flag: 'service-token-file', value: text, wanted: 'service=file' })
    return [service, file.join('=')] as const
  })
  return new PodAclTokenCache({
    method: flags.string('method') ?? '',
    meta: { pod, ...(uid === undefined ? {} : { uid }) },
    hasQualifiedNames: flags.bool('namespaced'),
    file: flags.string('bearer-token-file') ?? '',
    fileByService: new Map(fileByService),
    client,
    clock: systemClock,
  })
}
