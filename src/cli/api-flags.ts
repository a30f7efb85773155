/**
 * Flags and environment that every command that talks to an agent has, and the client made of them.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { HanseError, messageOf } from '#base'
import { HttpClient, type HttpClientOptions, LoginClient } from '#client'
import { pemTextOf, privateKeyFromPem } from '#codec'
import type { CommandContext, FlagSpecs } from './command.ts'
import { cliError } from './errors.ts'

export const DEFAULT_HTTP_ADDRESS = '127.0.0.1:8500'

export const CLIENT_FLAGS: FlagSpecs = {
  'http-addr': {
    kind: 'string',
    value: 'address',
    help: 'Address of the agent (CONSUL_HTTP_ADDR), default 127.0.0.1:8500',
  },
  token: { kind: 'string', value: 'token', help: 'ACL token (CONSUL_HTTP_TOKEN)' },
  'token-file': { kind: 'string', value: 'file', help: 'File that holds the ACL token (CONSUL_HTTP_TOKEN_FILE)' },
  'ca-file': { kind: 'string', value: 'file', help: 'CA that signed the agent’s certificate (CONSUL_CACERT)' },
  'ca-path': { kind: 'string', value: 'directory', help: 'Directory of such CAs (CONSUL_CAPATH)' },
  'client-cert': { kind: 'string', value: 'file', help: 'Certificate to show to the agent (CONSUL_CLIENT_CERT)' },
  'client-key': { kind: 'string', value: 'file', help: 'Its key (CONSUL_CLIENT_KEY)' },
  'tls-server-name': {
    kind: 'string',
    value: 'name',
    help: 'Name in the agent’s certificate (CONSUL_TLS_SERVER_NAME)',
  },
}

export const SERVER_FLAGS: FlagSpecs = {
  datacenter: { kind: 'string', value: 'name', help: 'Datacenter to ask, default that of the agent' },
  stale: { kind: 'bool', help: 'Any server may answer' },
}

export const API_FLAGS: FlagSpecs = { ...CLIENT_FLAGS, ...SERVER_FLAGS }

/** Reads a file that a flag or a variable names. @throws FILE_UNREADABLE, TEXT_ENCODING */
export function readTextFile(path: string): string {
  try {
    return pemTextOf(readFileSync(path), path)
  } catch (error) {
    if (error instanceof HanseError) throw error
    throw cliError('FILE_UNREADABLE', { path, reason: messageOf(error) }, error)
  }
}

/** An empty CA stands for none, and with none every public one is trusted. @throws FILE_UNREADABLE */
export function refuseEmptyCa(pem: string | undefined, path = ''): void {
  if (pem?.trim() === '')
    throw cliError('FILE_UNREADABLE', { path, reason: 'it is empty, and must hold the certificate of a CA' })
}

/** All certificates of a directory, as one text. @throws FILE_UNREADABLE */
export function readCaDirectory(path: string): string {
  let names: string[]
  try {
    names = readdirSync(path, { withFileTypes: true })
      .filter((entry) => entry.isFile() || entry.isSymbolicLink())
      .map((entry) => entry.name)
  } catch (error) {
    throw cliError('FILE_UNREADABLE', { path, reason: messageOf(error) }, error)
  }
  return names
    .sort()
    .map((name) => readTextFile(join(path, name)))
    .join('\n')
}

type Where = Pick<CommandContext, 'flags' | 'env'> & Partial<Pick<CommandContext, 'warn'>>

/** The client of the agent that flags and environment name. @throws FILE_UNREADABLE, ADDRESS_INVALID, X509_* */
export function apiClient(where: Where): HttpClient {
  return new HttpClient(clientOptions(where))
}

/**
 * The client of programs that go on running: where the environment names an auth method, it logs in with what CONSUL_LOGIN_* say,
 * and again when it must.
 */
export function programClient(where: Where): HttpClient {
  const { env } = where
  const { CONSUL_LOGIN_AUTH_METHOD: method = '', CONSUL_LOGIN_BEARER_TOKEN_FILE: bearerTokenFile = '' } = env
  if (method === '') return apiClient(where)
  const datacenter = env.CONSUL_LOGIN_DATACENTER
  const pairs = (env.CONSUL_LOGIN_META ?? '').split(',').filter((pair) => pair.includes('='))
  const meta = Object.fromEntries(pairs.map((pair) => [pair.split('=')[0], pair.slice(pair.indexOf('=') + 1)]))
  return new LoginClient(clientOptions(where), { method, bearerTokenFile, meta, ...(datacenter ? { datacenter } : {}) })
}

/** Consul's usual port for HTTPS: with this port and a CA, an address without a protocol is one of HTTPS. */
const HTTPS_PORT = /:8501$/

/** Whether this is another namespace or partition than "default", which every datacenter has. */
const isOther = (name: string | undefined): name is string => name !== undefined && name !== '' && name !== 'default'

/** What flags and environment say of the agent and the token. @throws FILE_UNREADABLE, X509_* */
export function clientOptions({ flags, env, warn }: Where): HttpClientOptions {
  const pick = (flag: string, variable: string) => flags.string(flag) ?? (env[variable] || undefined)
  const file = (flag: string, variable: string) => {
    const path = pick(flag, variable)
    return path === undefined ? undefined : readTextFile(path)
  }
  const address = pick('http-addr', 'CONSUL_HTTP_ADDR') ?? DEFAULT_HTTP_ADDRESS
  const token = file('token-file', 'CONSUL_HTTP_TOKEN_FILE')?.trim() ?? pick('token', 'CONSUL_HTTP_TOKEN')
  const caPath = pick('ca-path', 'CONSUL_CAPATH')
  const caPem = file('ca-file', 'CONSUL_CACERT') ?? (caPath === undefined ? undefined : readCaDirectory(caPath))
  const secure =
    !address.includes('://') &&
    (env.CONSUL_HTTP_SSL ? /^(1|t|true)$/i.test(env.CONSUL_HTTP_SSL) : caPem !== undefined && HTTPS_PORT.test(address))
  if (secure || URL.parse(address)?.protocol === 'https:')
    refuseEmptyCa(caPem, pick('ca-file', 'CONSUL_CACERT') ?? caPath)
  const certPem = file('client-cert', 'CONSUL_CLIENT_CERT')
  const keyPem = file('client-key', 'CONSUL_CLIENT_KEY')
  if (keyPem !== undefined) privateKeyFromPem(keyPem, 'client-key')
  const serverName = pick('tls-server-name', 'CONSUL_TLS_SERVER_NAME')
  const datacenter = flags.string('datacenter')
  const { CONSUL_HTTP_AUTH: basicAuth, CONSUL_NAMESPACE: namespace, CONSUL_PARTITION: partition } = env
  return {
    address: secure ? `https://${address}` : address,
    ...(token === undefined ? {} : { token }),
    ...(datacenter === undefined ? {} : { datacenter }),
    ...(basicAuth ? { basicAuth } : {}),
    ...(isOther(namespace) ? { namespace } : {}),
    ...(isOther(partition) ? { partition } : {}),
    stale: flags.bool('stale'),
    ...(warn && { onNote: once(warn) }),
    tls: {
      verify: !/^(0|f|false)$/i.test(env.CONSUL_HTTP_SSL_VERIFY ?? ''),
      ...(caPem === undefined ? {} : { caPem }),
      ...(certPem === undefined ? {} : { certPem }),
      ...(keyPem === undefined ? {} : { keyPem }),
      ...(serverName === undefined ? {} : { serverName }),
    },
  }
}

/** Says each thing once, however often it is told. */
function once(say: (line: string) => void): (line: string) => void {
  const said = new Set<string>()
  return (line) => {
    if (!said.has(line)) say(line)
    said.add(line)
  }
}
