/**
 * Flags and environment variables shared by all commands that call an agent, and the HTTP client that these settings
 * configure.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessageOf, HanseError } from '#base'
import { AutoLoginHttpClient, HttpClient, type HttpClientOptions, TokenSource } from '#client'
import { decodePemFileText, privateKeyFromPem } from '#codec'
import type { CommandContext, FlagSpec, FlagSpecs } from './command.ts'
import { cliError } from './errors.ts'

export const DEFAULT_HTTP_ADDRESS = '127.0.0.1:8500'

/** For a command that works with an agent on this machine, and so has no `-context`. */
export const LOCAL_AGENT_FLAGS: FlagSpecs = {
  'http-addr': {
    kind: 'string',
    value: 'address',
    help: 'HTTP address of the agent (CONSUL_HTTP_ADDR; default: 127.0.0.1:8500)',
  },
  token: {
    kind: 'string',
    value: 'token',
    help: 'ACL token (CONSUL_HTTP_TOKEN). A flag overrides both variables; otherwise a token file overrides a token',
  },
  'token-file': { kind: 'string', value: 'file', help: 'File containing the ACL token (CONSUL_HTTP_TOKEN_FILE)' },
  'ca-file': { kind: 'string', value: 'file', help: 'CA certificate used to verify the agent (CONSUL_CACERT)' },
  'ca-path': {
    kind: 'string',
    value: 'directory',
    help: 'Directory of CA certificates used to verify the agent (CONSUL_CAPATH)',
  },
  'client-cert': { kind: 'string', value: 'file', help: 'Client certificate for mTLS (CONSUL_CLIENT_CERT)' },
  'client-key': { kind: 'string', value: 'file', help: 'Private key of the client certificate (CONSUL_CLIENT_KEY)' },
  'tls-server-name': {
    kind: 'string',
    value: 'name',
    help: 'Server name used to verify the agent’s certificate (CONSUL_TLS_SERVER_NAME)',
  },
}

export const RELEASE_FLAG: FlagSpec = {
  kind: 'string',
  value: 'name',
  help: 'With -context: name of the Helm release, if the namespace has several',
}

const CLUSTER_FLAGS: FlagSpecs = {
  context: {
    kind: 'string',
    value: 'name',
    help: 'Reach the servers of this kubeconfig context through kubectl, and log in with your Kubernetes role. Ignores the CONSUL_* variables',
  },
  'release-namespace': {
    kind: 'string',
    value: 'name',
    help: 'With -context: namespace of the Helm release (default: consul)',
  },
  release: RELEASE_FLAG,
  'access-role': {
    kind: 'string',
    value: 'role',
    help: 'With -context: log in as viewer, operator or administrator (default: your strongest role, or else the management token)',
  },
  'use-management-token': {
    kind: 'bool',
    help: 'With -context: read the management token from its Secret instead of logging in',
  },
  'server-pod': {
    kind: 'string',
    value: 'name',
    help: 'With -context: the pod to connect to (default: a ready server)',
  },
}

/** The dispatcher implements `-context` for every command that has these flags. */
export const HTTP_CLIENT_FLAGS: FlagSpecs = { ...LOCAL_AGENT_FLAGS, ...CLUSTER_FLAGS }

export const DATACENTER_AND_STALE_FLAGS: FlagSpecs = {
  datacenter: { kind: 'string', value: 'name', help: 'Datacenter to query (default: the agent’s datacenter)' },
  stale: { kind: 'bool', help: 'Allow stale reads from any server' },
}

export const API_FLAGS: FlagSpecs = { ...HTTP_CLIENT_FLAGS, ...DATACENTER_AND_STALE_FLAGS }
export const LOCAL_API_FLAGS: FlagSpecs = { ...LOCAL_AGENT_FLAGS, ...DATACENTER_AND_STALE_FLAGS }

/** Reads a text file named by a flag or an environment variable. @throws FILE_UNREADABLE, TEXT_ENCODING */
export function readTextFile(path: string): string {
  try {
    return decodePemFileText(readFileSync(path), path)
  } catch (error) {
    if (error instanceof HanseError) throw error
    throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/**
 * Rejects an empty CA file. TLS would treat it as "no CA configured" and trust every public CA. @throws FILE_UNREADABLE
 */
export function rejectEmptyCaFile(pem: string | undefined, path = ''): void {
  if (pem?.trim() === '')
    throw cliError('FILE_UNREADABLE', { path, reason: 'the file is empty, but must contain a CA certificate' })
}

/** Concatenates all certificate files in a directory. @throws FILE_UNREADABLE */
export function readCaDirectory(path: string): string {
  let names: string[]
  try {
    names = readdirSync(path, { withFileTypes: true })
      .filter((entry) => entry.isFile() || entry.isSymbolicLink())
      .map((entry) => entry.name)
  } catch (error) {
    throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
  }
  return names
    .sort()
    .map((name) => readTextFile(join(path, name)))
    .join('\n')
}

type ClientContext = Pick<CommandContext, 'flags' | 'env' | 'cluster'> & Partial<Pick<CommandContext, 'warn'>>

/**
 * Creates an HTTP client for the agent that the flags and environment select. It follows a replaced token file.
 *
 * @param token - replaces their token, and the login of `-context`
 * @throws FILE_UNREADABLE, ADDRESS_INVALID, X509_*
 */
export function createApiClient(where: ClientContext, token?: string): HttpClient {
  const options = httpClientOptionsFromFlags(where)
  if (token === undefined) return new HttpClient(withRereadToken(options, where))
  return new HttpClient({ ...options, tokenSource: new TokenSource(async () => token) })
}

/** Returns the file that the flags and environment take the token from. */
export const tokenFilePath = ({ flags, env }: ClientContext): string | undefined =>
  flags.string('token-file') ?? (flags.string('token') ? undefined : env.CONSUL_HTTP_TOKEN_FILE)

/** Reads the token's file again when the servers no longer know the token. A pipe can be read only once. */
export function withRereadToken(options: HttpClientOptions, where: ClientContext): HttpClientOptions {
  const path = tokenFilePath(where)
  const { token: loaded } = options
  if (!path || !loaded) return options
  const read = async () => ((await stat(path)).isFile() && readTextFile(path).trim()) || loaded
  return { ...options, tokenSource: new TokenSource(() => read().catch(() => loaded)) }
}

/**
 * Creates the HTTP client for long-running commands. If the environment names an auth method, the client logs in using
 * the CONSUL_LOGIN_* variables, and logs in again when necessary.
 */
export function createLongRunningApiClient(where: ClientContext): HttpClient {
  const { env } = where
  const { CONSUL_LOGIN_AUTH_METHOD: method = '', CONSUL_LOGIN_BEARER_TOKEN_FILE: bearerTokenFile = '' } = env
  if (method === '') return createApiClient(where)
  const datacenter = env.CONSUL_LOGIN_DATACENTER
  const pairs = (env.CONSUL_LOGIN_META ?? '').split(',').filter((pair) => pair.includes('='))
  const meta = Object.fromEntries(pairs.map((pair) => [pair.split('=')[0], pair.slice(pair.indexOf('=') + 1)]))
  return new AutoLoginHttpClient(httpClientOptionsFromFlags(where), {
    method,
    bearerTokenFile,
    meta,
    ...(datacenter ? { datacenter } : {}),
  })
}

/** Consul's conventional HTTPS port. An address with this port and no scheme uses HTTPS if a CA is configured. */
const HTTPS_PORT = /:8501$/

/** Whether a namespace or partition name is set and differs from "default". */
const isNonDefault = (name: string | undefined): name is string =>
  name !== undefined && name !== '' && name !== 'default'

/**
 * Builds the HTTP client options (address, token, TLS) from the flags and environment. @throws FILE_UNREADABLE, X509_*
 */
export function httpClientOptionsFromFlags({ flags, env, warn, cluster }: ClientContext): HttpClientOptions {
  const datacenter = flags.string('datacenter')
  const common = {
    ...(datacenter === undefined ? {} : { datacenter }),
    stale: flags.bool('stale'),
    ...(warn && { onNote: once(warn) }),
  }
  if (cluster) return { ...cluster.clientOptions, ...common }
  const pick = (flag: string, variable: string) => flags.string(flag) ?? (env[variable] || undefined)
  const file = (flag: string, variable: string) => {
    const path = pick(flag, variable)
    return path === undefined ? undefined : readTextFile(path)
  }
  const address = pick('http-addr', 'CONSUL_HTTP_ADDR') ?? DEFAULT_HTTP_ADDRESS
  const explicitToken = flags.has('token-file') ? undefined : flags.string('token') || undefined
  const token =
    explicitToken ?? file('token-file', 'CONSUL_HTTP_TOKEN_FILE')?.trim() ?? pick('token', 'CONSUL_HTTP_TOKEN')
  const caPath = pick('ca-path', 'CONSUL_CAPATH')
  const caPem = file('ca-file', 'CONSUL_CACERT') ?? (caPath === undefined ? undefined : readCaDirectory(caPath))
  const secure =
    !address.includes('://') &&
    (env.CONSUL_HTTP_SSL ? /^(1|t|true)$/i.test(env.CONSUL_HTTP_SSL) : caPem !== undefined && HTTPS_PORT.test(address))
  if (secure || URL.parse(address)?.protocol === 'https:')
    rejectEmptyCaFile(caPem, pick('ca-file', 'CONSUL_CACERT') ?? caPath)
  const certPem = file('client-cert', 'CONSUL_CLIENT_CERT')
  const keyPem = file('client-key', 'CONSUL_CLIENT_KEY')
  if (keyPem !== undefined) privateKeyFromPem(keyPem, 'client-key')
  const serverName = pick('tls-server-name', 'CONSUL_TLS_SERVER_NAME')
  const { CONSUL_HTTP_AUTH: basicAuth, CONSUL_NAMESPACE: namespace, CONSUL_PARTITION: partition } = env
  return {
    address: secure ? `https://${address}` : address,
    ...(token === undefined ? {} : { token }),
    ...common,
    ...(basicAuth ? { basicAuth } : {}),
    ...(isNonDefault(namespace) ? { namespace } : {}),
    ...(isNonDefault(partition) ? { partition } : {}),
    tls: {
      verify: !/^(0|f|false)$/i.test(env.CONSUL_HTTP_SSL_VERIFY ?? ''),
      ...(caPem === undefined ? {} : { caPem }),
      ...(certPem === undefined ? {} : { certPem }),
      ...(keyPem === undefined ? {} : { keyPem }),
      ...(serverName === undefined ? {} : { serverName }),
    },
  }
}

/** Wraps an output function so that it prints each distinct line only once. */
function once(say: (line: string) => void): (line: string) => void {
  const said = new Set<string>()
  return (line) => {
    if (!said.has(line)) say(line)
    said.add(line)
  }
}
