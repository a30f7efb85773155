/**
 * `hanse k8s pod-init`: prepares an injected pod for its sidecars. The webhook starts it before the pod's programs.
 *
 * Kubernetes starts it again in the same folder: with the same network where it was killed, and with a new one after the node has restarted.
 */
import { existsSync, readdirSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { join } from 'node:path'
import { Backoff, formatHostPort, HanseError, type HostPort, messageOf, systemClock, systemRandom } from '#base'
import { HttpClient, type HttpClientOptions, listOf, type Question, segment, valuesOf } from '#client'
import { int, map, string, struct } from '#codec'
import { type Command, type CommandContext, parseFlags } from '../command.ts'
import { command as envoy } from '../connect/envoy.ts'
import { command as redirect } from '../connect/redirect-traffic.ts'
import { cliError } from '../errors.ts'
import { writeFileSet } from '../file-set.ts'
import { PodLogins } from './pod-logins.ts'
import { isLedToProxy } from './pod-redirection.ts'

/** Servers that start, or are replaced, are waited for: the pod has nothing else to do. */
const RETRY = { minMs: 100, maxMs: 2_000 }
/** Envoy's group reads what is written here, and nobody else. */
const FILE_MODE = 0o440
/** Where Envoys say that they are ready, and their admin interfaces: the first port of each. */
const READY_PORT = 20_600
const ADMIN_PORT = 19_000

interface Registered {
  readonly ID: string
  readonly Kind: string
  readonly Address: string
  readonly Port: number
  readonly Proxy: { readonly DestinationServiceName: string }
}
const servicesOf = (node: string): Question<{ readonly Services: readonly Registered[] }> => ({
  path: `/v1/catalog/node-services/${segment(node)}`,
  kind: struct('NodeServices', {
    Services: listOf(
      struct('NodeService', {
        ...{ ID: string, Kind: string, Address: string, Port: int, Meta: map(string) },
        Proxy: struct('Proxy', { DestinationServiceName: string }),
      }),
    ),
  }),
})

export const command: Command = {
  name: 'k8s pod-init',
  help: `Logs in as the pod's ServiceAccount, waits until the controller has registered the pod, writes what each of its Envoys is
started with, and leads the pod's connections to them. The admission webhook starts it in injected pods.`,
  flags: {
    pod: { kind: 'string', value: 'namespace/name', help: 'The pod (required)' },
    'pod-uid': { kind: 'string', value: 'uid', help: 'Its UID, by which its token is known when it is gone' },
    node: { kind: 'string', value: 'name', help: 'The node of Kubernetes that it runs on (required)' },
    gateway: { kind: 'bool', help: 'The pod is a gateway, registered under its own name' },
    services: { kind: 'number', value: 'count', help: 'How many services the pod has, default 1' },
    folder: { kind: 'string', value: 'folder', help: 'Where it writes what Envoy is started with (required)' },
    'http-addr': { kind: 'string', value: 'address', help: 'The HTTP API of the servers (required)' },
    'grpc-addr': {
      kind: 'string',
      value: 'address',
      help: 'Where the servers tell Envoy its configuration (required)',
    },
    method: { kind: 'string', value: 'name', help: 'Auth method to log in with; without it nobody logs in' },
    'bearer-token-file': { kind: 'string', value: 'file', help: 'What to log in with' },
    'service-token-file': {
      kind: 'list',
      value: 'service=file',
      help: 'What to log in with for one of several services, as soon as the file is there',
    },
    'proxy-uid': { kind: 'string', value: 'user', help: 'User of Envoy: all other connections are led to it' },
    ipv6: { kind: 'bool', help: 'As of connect redirect-traffic' },
    'admin-socket': {
      kind: 'string',
      value: 'path',
      help: 'Unix socket for the admin interface of a gateway’s Envoy, instead of a port',
    },
    'answer-lifecycle': { kind: 'bool', help: 'As of connect envoy' },
    'prometheus-scrape-path': { kind: 'string', value: 'path', help: 'As of connect envoy' },
    'prometheus-service-metrics-url': { kind: 'string', value: 'url', help: 'As of connect envoy' },
    redirector: {
      kind: 'string',
      value: 'address',
      help: 'What leads the connections there, where this pod has no right to: the redirector of its node',
    },
    'redirector-port': { kind: 'number', value: 'port', help: 'Its port' },
    'exclude-inbound-port': { kind: 'list', value: 'port', help: 'As of connect redirect-traffic' },
    'exclude-outbound-port': { kind: 'list', value: 'port', help: 'As of connect redirect-traffic' },
    'exclude-outbound-cidr': { kind: 'list', value: 'network', help: 'As of connect redirect-traffic' },
    'exclude-uid': { kind: 'list', value: 'user', help: 'As of connect redirect-traffic' },
  },
  async run(context) {
    const { flags, env, signal } = context
    const required = (name: string): string => {
      const value = flags.string(name)
      if (value === undefined) throw cliError('ARGUMENTS', { message: `Missing required '-${name}' flag` })
      return value
    }
    const caPem = env['HANSE_CA_PEM']
    const address = required('http-addr')
    const options: HttpClientOptions = { address, signal, ...(caPem ? { tls: { caPem } } : {}) }
    const node = `${required('node')}-virtual`
    const folder = required('folder')
    const logins = loginsOf(context, options, required('pod'))
    if (await isPrepared(context, folder, address)) {
      context.print('The pod is prepared already')
      return 0
    }
    const token = await persistently(context, () => logins.own())
    const client = new HttpClient({ ...options, ...(token === '' ? {} : { token }) })
    try {
      const proxies = await persistently(context, () => registered(client, node, required('pod'), context))
      const caFile = join(folder, 'ca.pem')
      if (caPem) write(caFile, caPem)
      const common = ['-http-addr', address, '-node-name', node, ...(caPem ? ['-ca-file', caFile] : [])]
      const isGateway = flags.bool('gateway')
      for (const [index, { ID, Address, Proxy: proxy }] of proxies.entries()) {
        const service = proxy.DestinationServiceName
        const itsToken = isGateway ? token : await persistently(context, () => logins.of(service))
        const own = { ...context, env: { ...env, CONSUL_HTTP_TOKEN: itsToken } }
        const name = proxies.length === 1 ? 'envoy-bootstrap' : `envoy-bootstrap-${service}`
        // The kubelet probes the pod's primary IP, which is the registered one.
        const all = isIPv6(Address) ? '::' : '0.0.0.0'
        const ready = ['-envoy-ready-bind-address', all, '-envoy-ready-bind-port', String(READY_PORT + index)]
        const socket = isGateway ? flags.string('admin-socket') : undefined
        const adminBind = socket === undefined ? `127.0.0.1:${ADMIN_PORT + index}` : `unix://${socket}`
        const admin = ['-admin-bind', adminBind, '-grpc-addr', required('grpc-addr')]
        const metrics = METRICS.flatMap((flag) => (flags.has(flag) ? [`-${flag}`, required(flag)] : []))
        const lifecycle = flags.bool('answer-lifecycle') ? ['-answer-lifecycle'] : []
        const words = ['-bootstrap', '-proxy-id', ID, ...common, ...ready, ...lifecycle, ...admin, ...metrics]
        // A Job would fail for good if this did.
        const text = await persistently(context, () => printed(own, envoy, words))
        write(join(folder, `${name}.json`), text)
      }
      const redirector = flags.string('redirector')
      if (redirector !== undefined) {
        const at = formatHostPort(redirector, flags.number('redirector-port') ?? 0)
        await persistently(context, () => askRedirector(at, required('pod'), signal))
      } else if (flags.has('proxy-uid')) {
        const excluded = ['proxy-uid', ...EXCLUSIONS].flatMap((name) =>
          flags.list(name).flatMap((value) => [`-${name}`, value]),
        )
        const own = { ...context, env: { ...env, CONSUL_HTTP_TOKEN: token } }
        const words = ['-proxy-id', proxies[0]?.ID ?? '', `-ipv6=${flags.bool('ipv6')}`, ...common, ...excluded]
        context.print(await printed(own, redirect, words))
      }
    } finally {
      client.close()
    }
    return 0
  },
}

const METRICS = ['prometheus-scrape-path', 'prometheus-service-metrics-url']
const EXCLUSIONS = ['exclude-inbound-port', 'exclude-outbound-port', 'exclude-outbound-cidr', 'exclude-uid']

/** Puts a new file in the place of that of an earlier run, which not even its owner may write to. */
function write(path: string, text: string): void {
  writeFileSet([{ path, text, mode: FILE_MODE }], { replace: true })
}

/**
 * Whether an earlier run has done its last step in this network. Its rules lead the calls of this run to an Envoy that does not start
 * before this run has ended, so nothing could be done again.
 */
async function isPrepared(context: CommandContext, folder: string, address: string): Promise<boolean> {
  const { flags, signal } = context
  const redirector = flags.string('redirector')
  if (redirector === undefined && !flags.has('proxy-uid')) return false
  if (!existsSync(folder) || !readdirSync(folder).some((name) => /^envoy-bootstrap.*\.json$/.test(name))) return false
  const url = URL.parse(address.includes('://') ? address : `http://${address}`)
  const called: HostPort[] = []
  if (url?.hostname) {
    const port = Number(url.port) || (url.protocol === 'https:' ? 443 : 80)
    called.push({ host: url.hostname.replace(/^\[|\]$/g, ''), port })
  }
  // The pod may have excluded either of them from the rules.
  if (redirector !== undefined) called.push({ host: redirector, port: flags.number('redirector-port') ?? 0 })
  for (const each of called) if (await persistently(context, () => isLedToProxy(each, signal))) return true
  return false
}

/** Has the connections of this pod led to its proxy from outside of it. @throws what is in the way */
async function askRedirector(address: string, pod: string, signal: AbortSignal): Promise<void> {
  const client = new HttpClient({ address, signal })
  try {
    await client.expect('POST', '/redirect', { query: { pod } })
  } finally {
    client.close()
  }
}

/** Does something again until it works, and says why it does not yet. @throws the signal's reason */
async function persistently<T>({ signal, warn }: CommandContext, work: () => Promise<T>): Promise<T> {
  const backoff = new Backoff(RETRY, { clock: systemClock, random: systemRandom })
  for (let last = ''; ; ) {
    try {
      return await work()
    } catch (error) {
      signal.throwIfAborted()
      const hint = error instanceof HanseError && error.hint ? `: ${error.hint}` : ''
      const reason = messageOf(error) + hint
      if (reason !== last) warn(`waiting: ${reason}`)
      last = reason
      await backoff.pause(signal)
    }
  }
}

function loginsOf({ flags }: CommandContext, client: HttpClientOptions, pod: string): PodLogins {
  const uid = flags.string('pod-uid')
  const fileByService = flags.list('service-token-file').map((text) => {
    const [service = '', ...file] = text.split('=')
    if (file.length === 0)
      throw cliError('FLAG_VALUE', { flag: 'service-token-file', value: text, wanted: 'service=file' })
    return [service, file.join('=')] as const
  })
  return new PodLogins({
    method: flags.string('method') ?? '',
    meta: { pod, ...(uid === undefined ? {} : { uid }) },
    file: flags.string('bearer-token-file') ?? '',
    fileByService: new Map(fileByService),
    client,
  })
}

/** The sidecars of the pod in the order of its services, once the controller has registered all of them. */
async function registered(
  client: HttpClient,
  node: string,
  pod: string,
  { flags, signal }: CommandContext,
): Promise<readonly Registered[]> {
  const [namespace = '', name = ''] = pod.split('/')
  const uid = flags.string('pod-uid')
  // What stands there of a former pod of this name says nothing of this one.
  const own = [
    'Kind == "connect-proxy"',
    `Meta["pod-name"] == "${name}"`,
    `Meta["k8s-namespace"] == "${namespace}"`,
    ...(uid === undefined ? [] : [`Meta["pod-uid"] == "${uid}"`]),
  ]
  const filter = flags.bool('gateway') ? `ID == "${name}"` : own.join(' and ')
  const answers = valuesOf(client, servicesOf(node), { query: { filter } }, { clock: systemClock, signal })
  for await (const { Services } of answers) {
    // Their ports follow each other as the pod's services do, and as its containers expect those that Envoys open.
    if (Services.length >= (flags.number('services') ?? 1)) return Services.toSorted((a, b) => a.Port - b.Port)
  }
  throw cliError('PROXY_UNKNOWN', { id: name, node })
}

/** What a command prints. @throws what it throws */
async function printed(context: CommandContext, command: Command, words: readonly string[]): Promise<string> {
  const lines: string[] = []
  const parsed = parseFlags(words, command.flags, command)
  await command.run({ ...context, ...parsed, print: (line) => void lines.push(line) })
  return lines.join('\n')
}
