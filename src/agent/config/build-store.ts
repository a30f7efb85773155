/**
 * Builds and validates the store settings: the storage engine, and how to connect to an external etcd or run a managed
 * etcd.
 */
import { isIP } from 'node:net'
import type { ConfigTreeReader } from './read.ts'
import type { StoreConfig } from './runtime.ts'

/** Callback that reports an invalid store setting. */
export type ReportInvalidSetting = (setting: string, reason: string) => void

/** Selects the store: SQLite, an external etcd, or a managed etcd member next to the server. */
export function buildStoreConfig(reader: ConfigTreeReader, datacenter: string, dev: boolean): StoreConfig {
  const text = (key: string) => reader.text(`store.etcd.${key}`)
  const endpoints = reader.strings('store.etcd.endpoints')
  const bootstrapServers = bootstrapServersOf(reader)
  const chosen = reader.has('store.engine')
  const engine =
    reader.string('store.engine') ?? (endpoints.length > 0 || (bootstrapServers !== 1 && !dev) ? 'etcd' : 'sqlite')
  const prefix = reader.string('store.etcd.prefix') ?? `hanse/${datacenter}/`
  if (engine === 'etcd' && endpoints.length > 0) {
    const files = { caFile: text('ca_file'), certFile: text('cert_file'), keyFile: text('key_file') }
    return { kind: 'named-etcd', endpoints, prefix, ...files, serverName: text('server_name') }
  }
  const member = {
    kind: 'own-etcd',
    chosen,
    prefix,
    binary: reader.text('store.etcd.binary'),
    bootstrapServers,
    advertiseHost: text('advertise_host'),
    clientPort: reader.number('store.etcd.client_port'),
    peerPort: reader.number('store.etcd.peer_port'),
  } as const
  return engine === 'etcd' ? member : { kind: 'sqlite', chosen, member }
}

/**
 * Returns the number of servers that bootstrap etcd together. A server with join addresses but no `bootstrap_expect`
 * only joins an existing cluster, and never bootstraps a cluster.
 */
function bootstrapServersOf(reader: ConfigTreeReader): number {
  const expect = reader.number('bootstrap_expect', reader.bool('bootstrap') ? 1 : 0)
  const hasJoinAddresses = ['retry_join', 'start_join'].some((key) => reader.strings(key).length > 0)
  return expect === 0 && !hasJoinAddresses ? 1 : expect
}

/**
 * Reports invalid or conflicting store settings to `problem`.
 *
 * @param expect - the configured value of `bootstrap_expect`
 */
export function validateStoreConfig(
  reader: ConfigTreeReader,
  dev: boolean,
  expect: number,
  problem: ReportInvalidSetting,
): void {
  const engine = reader.string('store.engine')
  if (engine !== undefined && engine !== 'sqlite' && engine !== 'etcd') {
    problem('store.engine', `"${engine}" is neither "sqlite" nor "etcd"`)
    return
  }
  const endpoints = reader.strings('store.etcd.endpoints')
  if (engine === 'sqlite' && (endpoints.length > 0 || expect > 1)) {
    problem('store.engine', 'sqlite supports only a single server; multiple servers require etcd')
  }
  if (dev && (engine === 'etcd' || endpoints.length > 0))
    problem('store.engine', '-dev keeps its data in memory and cannot use etcd')
  for (const endpoint of endpoints) {
    if (isEndpoint(endpoint)) continue
    problem('store.etcd.endpoints', `"${withoutSecrets(endpoint)}" is not a URL such as "https://10.0.0.1:2379"`)
  }
  validateFiles(reader, endpoints, problem)
  const prefix = reader.string('store.etcd.prefix')
  if (prefix !== undefined && !/^[^/\0].*\/$/.test(prefix)) {
    problem('store.etcd.prefix', `"${prefix}" must end with a slash and not begin with one`)
  }
  validateManagedEtcd(reader, problem)
}

/**
 * Validates the TLS files for an external etcd. A managed etcd needs no such files, because it uses the server's RPC
 * certificates.
 */
function validateFiles(reader: ConfigTreeReader, endpoints: readonly string[], problem: ReportInvalidSetting): void {
  const given = ['ca_file', 'cert_file', 'key_file', 'server_name'].filter(
    (key) => reader.text(`store.etcd.${key}`) !== '',
  )
  const [first] = given
  if (given.includes('cert_file') !== given.includes('key_file')) {
    problem('store.etcd.cert_file', 'cert_file and key_file must be set together')
  }
  const plain = endpoints.filter((each) => each.startsWith('http:')).length
  if (plain > 0 && plain < endpoints.length) {
    problem('store.etcd.endpoints', 'all endpoints must use the same scheme, either "https:" or "http:"')
  } else if (plain > 0 && first !== undefined) {
    problem(`store.etcd.${first}`, 'certificates require "https:" endpoints')
  } else if (endpoints.length === 0 && first !== undefined) {
    problem(
      `store.etcd.${first}`,
      'this setting applies only to an external etcd (store.etcd.endpoints); the managed etcd uses tls.internal_rpc',
    )
  }
}

function validateManagedEtcd(reader: ConfigTreeReader, problem: ReportInvalidSetting): void {
  const portOf = (key: string) => reader.number(`store.etcd.${key}`)
  const ports = { client_port: portOf('client_port'), peer_port: portOf('peer_port') }
  for (const [key, port] of Object.entries(ports)) {
    if (port < 1 || port > 65_535) problem(`store.etcd.${key}`, `${port} is not a valid port`)
  }
  if (ports.client_port === ports.peer_port) {
    problem('store.etcd.peer_port', `${ports.peer_port} is also the client_port; the two ports must differ`)
  }
  const host = reader.text('store.etcd.advertise_host')
  if (host !== '' && isIP(host) === 0 && !/^[a-z\d]([a-z\d.-]{0,251}[a-z\d])?$/i.test(host)) {
    problem('store.etcd.advertise_host', `"${host}" is neither an IP address nor a DNS name`)
  }
}

function isEndpoint(text: string): boolean {
  const url = URL.parse(text)
  if (url === null || !/^https?:$/.test(url.protocol) || url.port === '') return false
  return url.pathname === '/' && url.search === '' && url.username === ''
}

/**
 * Removes credentials from an etcd endpoint URL. Strips everything up to the last @, because a password may contain any
 * character.
 */
function withoutSecrets(endpoint: string): string {
  return endpoint.replace(/^([a-z]+:\/\/)?.*@/is, '$1')
}
