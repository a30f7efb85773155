/**
 * The calls to Vault's HTTP API. Credential and TLS files are read for each call, so that they can be replaced.
 *
 * Source: Vault's public API reference.
 */
import type { X509Certificate } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { httpsTransport } from '#acl'
import {
  type Clock,
  environment,
  errorCodeOf,
  errorMessageOf,
  escapeControlCharacters,
  redactSecrets,
  SECOND_MS,
  sleep,
  tlsServerName,
} from '#base'
import { certificatesFromPem } from '#codec'
import { proxyFor, urlAddress } from '#net'
import { caError } from '../errors.ts'
import { readText } from '../root-files.ts'
import { vaultError } from './errors.ts'
import { REJECTED_LOGIN_PAUSE_MINUTES, type VaultLoginGuard } from './login-guard.ts'
import type { VaultSettings, VaultTlsSettings } from './settings.ts'

const MAX_CA_FILES = 1_000
const TOKEN = /^[\x21-\x7e]{1,8192}$/
const PUBLIC_PARAMS = ['role']
/** A performance standby answers 412 until it knows a new token. Another login would only start that race again. */
const STALE_STANDBY_DELAYS_MS = [100, 500, 2_000]

interface VaultResponse {
  readonly status: number
  readonly body: string
  /** The status and Vault's explanation, without secrets. */
  readonly reason: string
}

interface VaultRequest {
  readonly path: string
  readonly namespace: string | undefined
  readonly token?: string
  /** Makes the request a POST. */
  readonly body?: object
  readonly secrets?: readonly string[]
  readonly signal?: AbortSignal
}

/** Returns the value at a path in a JSON text, or undefined. */
function jsonField(body: string, ...path: string[]): unknown {
  try {
    return path.reduce((value, key) => value?.[key], JSON.parse(body))
  } catch {
    return undefined
  }
}

function firstCertificate(pem: unknown): X509Certificate | undefined {
  try {
    return typeof pem === 'string' ? certificatesFromPem(pem, 'Vault')[0] : undefined
  } catch {
    return undefined
  }
}

async function readCaDirectory(path: string): Promise<string> {
  const unusable = (reason: string) => caError('CA_BAD_FILE', { path, reason })
  const names = await readdir(path).catch((error) => Promise.reject(unusable(errorCodeOf(error) ?? 'it is unreadable')))
  const texts: string[] = []
  // A mounted Secret also contains directories, which are skipped.
  for (const name of names.slice(0, MAX_CA_FILES)) texts.push(await readText(join(path, name)).catch(() => ''))
  return texts.join('\n')
}

async function readTlsOptions({ caFile, caPath, certFile, keyFile, serverName, skipVerify }: VaultTlsSettings) {
  const caPem = caFile ? await readText(caFile) : caPath ? await readCaDirectory(caPath) : undefined
  // An empty list of CAs would stand for the system's CAs.
  if (caPem !== undefined && !caPem.includes('-----BEGIN CERTIFICATE-----'))
    throw caError('CA_BAD_FILE', { path: caFile || caPath || '', reason: 'it contains no certificate' })
  const tls = {
    ...(certFile && keyFile ? { cert: await readText(certFile), key: await readText(keyFile) } : {}),
    ...tlsServerName(serverName),
    rejectUnauthorized: !skipVerify,
  }
  return { tls, ...(caPem === undefined ? {} : { caPem }) }
}

/** A standby redirects to the same path on the active Vault. The credentials follow no other redirect. */
function activeVaultUrl(from: string, location = ''): string {
  const [asked, target] = [new URL(from), URL.canParse(location) ? new URL(location) : undefined]
  if (target?.pathname !== asked.pathname) throw new Error('it redirects to another path')
  if (target.protocol !== 'https:' && target.protocol !== asked.protocol)
    throw new Error('it redirects to an address without TLS')
  return target.origin + target.pathname
}

function routeTo(url: string) {
  return {
    url,
    proxy: url.startsWith('https:') ? proxyFor(urlAddress(new URL(url)), 'https', environment()) : undefined,
  }
}

/** Every method throws CA_VAULT_FAILED or CA_VAULT_DENIED. */
export class VaultApi {
  readonly #settings: VaultSettings
  readonly #signal: AbortSignal
  readonly #name: string
  readonly #clock: Clock | undefined
  readonly #logins: VaultLoginGuard | undefined

  /** @param clock - lets a request with a token wait for a standby that lags behind */
  constructor(settings: VaultSettings, signal: AbortSignal, clock?: Clock, logins?: VaultLoginGuard) {
    this.#logins = logins
    this.#clock = clock
    this.#settings = settings
    this.#signal = signal
    this.#name = `Vault at ${settings.address}`
  }

  /** Returns the mount's own CA certificate. Its parents must not become trust anchors of the mesh. */
  async readRoot(): Promise<X509Certificate> {
    const { status, body, reason } = await this.#send({ ...this.#inMount('ca/pem'), signal: this.#signal })
    const root = status === 200 ? firstCertificate(body) : undefined
    if (root) return root
    const mount = this.#settings.rootPkiPath
    // Vault requires a token for a path that is not mounted, so it answers that a token is missing.
    if (status >= 300) throw this.failure(`has no readable PKI mount "${mount}" (${reason})`)
    throw this.failure(`has no CA certificate in the mount "${mount}"`)
  }

  /** Returns the certificate, or why Vault rejects the request itself. */
  async signIntermediate(body: object): Promise<X509Certificate | { readonly rejection: string }> {
    const target = this.#inMount('root/sign-intermediate')
    const response = await this.#withToken((token) => this.#send({ ...target, token, body, signal: this.#signal }))
    const { status, reason } = response
    if (status === 400) return { rejection: reason }
    if (status === 403) throw this.#denial(`rejects the token, or does not let it update "${target.path}" (${reason})`)
    if (status !== 200) throw this.failure(`cannot sign with "${target.path}" (${reason})`)
    const certificate = firstCertificate(jsonField(response.body, 'data', 'certificate'))
    if (!certificate) throw this.failure(`returned no certificate from "${target.path}"`)
    return certificate
  }

  /** Renews a static token. @returns its remaining lifetime; undefined if there is none or it is not renewable */
  async renewToken(): Promise<number | undefined> {
    const { auth, namespace } = this.#settings
    if (!('token' in auth)) return undefined
    const token = await this.#current('token', auth.token)
    const request = { path: 'auth/token/renew-self', namespace, token, body: {}, signal: this.#signal }
    const seconds = jsonField((await this.#send(request)).body, 'auth', 'lease_duration')
    return typeof seconds === 'number' && seconds > 0 ? seconds * SECOND_MS : undefined
  }

  /** @param predicate - what Vault does, such as "is sealed" */
  failure(predicate: string): Error {
    return vaultError('CA_VAULT_FAILED', { problem: `${this.#name} ${predicate}` })
  }

  #denial(predicate: string): Error {
    return vaultError('CA_VAULT_DENIED', { problem: `${this.#name} ${predicate}` })
  }

  #inMount(path: string) {
    const { rootPkiPath, rootPkiNamespace, namespace } = this.#settings
    return { path: `${rootPkiPath}/${path}`, namespace: rootPkiNamespace || namespace }
  }

  /** Keeps the loaded value while its file is unusable, because an operator may remove the file after the start. */
  async #current(name: string, loaded: string): Promise<string> {
    const file = this.#settings.valueFiles?.[name]
    const text = file === undefined ? '' : (await readText(file).catch(() => '')).trim()
    return TOKEN.test(text) ? text : loaded
  }

  async #withToken<T>(use: (token: string) => Promise<T>): Promise<T> {
    const { auth, namespace } = this.#settings
    if ('token' in auth) return use(await this.#current('token', auth.token))
    const path = `auth/${auth.mountPath}/login`
    const body: Record<string, string> = {}
    for (const [name, loaded] of Object.entries(auth.params)) body[name] = await this.#current(name, loaded)
    for (const [name, file] of Object.entries(auth.paramFiles ?? {})) {
      const text = await readText(file).catch((error) => {
        throw this.failure(`needs a login, but the server ${errorMessageOf(error)}`)
      })
      body[name] = text.trim()
    }
    const secrets = Object.entries(body).flatMap(([name, value]) => (PUBLIC_PARAMS.includes(name) ? [] : [value]))
    const response = await this.#logIn({ path, namespace, body, secrets, signal: this.#signal })
    if (response.status !== 200) throw this.#denial(`rejects the login at "${path}" (${response.reason})`)
    const token = jsonField(response.body, 'auth', 'client_token')
    if (typeof token !== 'string' || !TOKEN.test(token)) throw this.#denial(`returned no token from "${path}"`)
    try {
      return await use(token)
    } finally {
      // A token that cannot be revoked, such as a batch token, expires.
      await this.#send({ path: 'auth/token/revoke-self', namespace, token, body: {} }).catch(() => undefined)
    }
  }

  /** Of the supported auth methods, Vault locks only AppRole. */
  async #logIn(request: VaultRequest & { readonly body: object }): Promise<VaultResponse> {
    if (!this.#logins || !('role_id' in request.body)) return this.#send(request)
    const login = async () => {
      const response = await this.#send(request)
      // Vault counts only wrong credentials: no locked role, missing mount, forbidden address or failure of its own.
      const isCounted = (response.status === 400 ? /\binvalid\b/ : /\binvalid (role|secret)/).test(response.reason)
      return isCounted ? { rejection: response.reason } : { response }
    }
    const credential = JSON.stringify([this.#settings.address, request.namespace, request.path, request.body])
    const result = await this.#logins.run(credential, login, this.#signal).catch((error: unknown) => {
      if (vaultError.is(error)) throw error
      throw this.failure(`needs a login, but the server cannot record it: ${errorMessageOf(error)}`)
    })
    if (result.rejection === undefined) return result.response
    // No denial, whose backoff would delay a corrected file.
    throw this.failure(
      `rejects the login at "${request.path}" (${result.rejection}); to avoid Vault's lockout, the servers repeat it only after ${REJECTED_LOGIN_PAUSE_MINUTES} minutes, or with another credential`,
    )
  }

  async #send({ path, namespace, token, body, secrets = [], signal }: VaultRequest): Promise<VaultResponse> {
    const safe = (text: string) =>
      escapeControlCharacters(
        redactSecrets(text, [token ?? '', ...secrets])
          .replace(/\s+/g, ' ')
          .trim(),
      )
    const exchange = async () => {
      const url = `${this.#settings.address}/v1/${path.split('/').map(encodeURIComponent).join('/')}`
      const request = {
        ...(body ? { method: 'POST' as const, body: JSON.stringify(body) } : { method: 'GET' as const }),
        headers: {
          // Vault Agent and Vault Proxy can require this header.
          'X-Vault-Request': 'true',
          ...(body ? { 'Content-Type': 'application/json' } : {}),
          ...(token ? { 'X-Vault-Token': token } : {}),
          ...(namespace ? { 'X-Vault-Namespace': namespace } : {}),
        },
        ...(await readTlsOptions(this.#settings.tls ?? {})),
        caName: 'the configured CA',
        ...(signal ? { signal } : {}),
      }
      const first = await httpsTransport({ ...request, ...routeTo(url) })
      if (first.status !== 307) return first
      return httpsTransport({ ...request, ...routeTo(activeVaultUrl(url, first.location)) })
    }
    const patientExchange = async () => {
      let response = await exchange()
      for (const delayMs of STALE_STANDBY_DELAYS_MS) {
        if (response.status !== 412 || !this.#clock) break
        await sleep(this.#clock, delayMs, signal)
        response = await exchange()
      }
      return response
    }
    const response = await patientExchange().catch((error) => {
      throw this.failure(`cannot be reached: ${safe(errorMessageOf(error) || (errorCodeOf(error) ?? ''))}`)
    })
    const errors = jsonField(response.body, 'errors')
    const said = Array.isArray(errors) ? safe(errors.filter((each) => typeof each === 'string').join('; ')) : ''
    const reason = `HTTP ${response.status}${said && `: ${said}`}`
    if (response.status === 503 && /\bsealed\b/.test(said)) throw this.failure('is sealed')
    if (response.status > 500 || response.status === 429) throw this.failure(`is unavailable (${reason})`)
    return { status: response.status, body: response.body, reason }
  }
}
