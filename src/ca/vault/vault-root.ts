/**
 * A mesh root whose key stays in Vault: watches the root certificate of a PKI mount, and has it sign intermediates.
 */
import { X509Certificate } from 'node:crypto'
import { type Clock, HanseError, HOUR_MS, type Logger, MINUTE_MS, SECOND_MS, type Timer } from '#base'
import { parseCertificateRequest, summarizeCertificate } from '#codec'
import { formatCertificateTime } from '../certificates.ts'
import { VaultApi } from './api.ts'
import { vaultError } from './errors.ts'
import { CLOCK_SKEW_MS, findIntermediateProblem } from './intermediate-check.ts'
import type { VaultLoginGuard } from './login-guard.ts'
import type { VaultSettings } from './settings.ts'

const POLL_INTERVAL_MS = MINUTE_MS
const RETRY_INTERVAL_MS = 3 * SECOND_MS
const ACCESS_TEST_INTERVAL_MS = HOUR_MS

/** What the primary asks Vault to sign. */
export interface IntermediateRequest {
  /** Only its key is used. */
  readonly csr: string
  readonly commonName: string
  readonly uri: string
  readonly ttlMs: number
  /** The root that must sign the intermediate. */
  readonly rootPem: string
}

export interface VaultRootContent {
  /** The last root that Vault returned, which is kept while Vault fails. */
  readonly certPem?: string | undefined
  /** Why Vault cannot sign now. */
  readonly problem?: string | undefined
}

/** Never add `use_csr_values`: a member could then choose the name of another datacenter. */
function signingParameters({ csr, commonName, uri, ttlMs }: Omit<IntermediateRequest, 'rootPem'>) {
  const ttl = `${Math.floor(ttlMs / SECOND_MS)}s`
  return { csr, common_name: commonName, exclude_cn_from_sans: true, uri_sans: uri, max_path_length: 0, ttl }
}

export interface VaultRootDependencies {
  readonly clock: Clock
  readonly log: Logger
  /** Without it, a rejected AppRole credential is sent again. */
  readonly logins?: VaultLoginGuard
}

/** The client for one set of settings. Replace it when they change. */
export class VaultRoot {
  readonly #settings: VaultSettings
  readonly #clock: Clock
  readonly #log: Logger
  readonly #logins: VaultLoginGuard | undefined
  #content: VaultRootContent = {}
  #requests = new AbortController()
  #onChange: (() => void) | undefined
  /** The next poll. Undefined while one is running. */
  #timer: Timer | undefined
  #accessTestDueMs = Number.NEGATIVE_INFINITY
  #denials = 0

  constructor(settings: VaultSettings, dependencies: VaultRootDependencies) {
    this.#logins = dependencies.logins
    this.#settings = settings
    this.#clock = dependencies.clock
    this.#log = dependencies.log
  }

  /** Both fields are undefined before the first response. */
  get content(): VaultRootContent {
    return this.#content
  }

  /** Resolves after the first poll, and never rejects. @param onChange - called whenever `content` has changed */
  start(onChange: () => void): Promise<void> {
    this.#onChange = onChange
    return this.#poll()
  }

  /** Also aborts the requests in progress. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#requests.abort()
    this.#requests = new AbortController()
  }

  /**
   * Has Vault sign an intermediate that ends no later than the root. It does not need `start()`.
   *
   * @returns PEM with a final newline
   * @throws CA_VAULT_FAILED, CA_VAULT_DENIED, X509_NO_PEM_DATA, X509_BAD_REQUEST
   */
  async signIntermediate(request: IntermediateRequest): Promise<string> {
    const { publicKey } = parseCertificateRequest(request.csr)
    const api = new VaultApi(this.#settings, this.#requests.signal, this.#clock, this.#logins)
    const root = new X509Certificate(request.rootPem)
    const rootEndMs = summarizeCertificate(root).notAfterMs
    const startMs = this.#clock.wallMs()
    // Depending on its version, Vault signs beyond the end of its root or refuses to.
    const ttlMs = Math.min(request.ttlMs, rootEndMs - startMs - CLOCK_SKEW_MS)
    if (ttlMs < SECOND_MS) throw api.failure(`has a root that is valid only until ${formatCertificateTime(rootEndMs)}`)
    const signed = await api.signIntermediate(signingParameters({ ...request, ttlMs })).catch((error: unknown) => {
      this.#pollSoon()
      throw error
    })
    if ('rejection' in signed) throw api.failure(`rejects the request (${signed.rejection})`)
    const problem = findIntermediateProblem(signed, { ...request, root, publicKey, ttlMs, nowMs: this.#clock.wallMs() })
    if (problem !== undefined) {
      this.#pollSoon()
      throw api.failure(`returned a certificate that ${problem}`)
    }
    const { notAfterMs } = summarizeCertificate(signed)
    if (notAfterMs < startMs + ttlMs - CLOCK_SKEW_MS) {
      this.#log.warn("Vault shortened the lifetime of an intermediate; raise the mount's max_lease_ttl", {
        mount: this.#settings.rootPkiPath,
        name: request.commonName,
        requested: formatCertificateTime(startMs + ttlMs),
        expires: formatCertificateTime(notAfterMs),
      })
    }
    return signed.toString()
  }

  /** Only a poll sets `problem`, so that one datacenter's bad request cannot mark Vault as failing. */
  #pollSoon(): void {
    this.#accessTestDueMs = Number.NEGATIVE_INFINITY
    if (this.#timer && this.#content.problem === undefined) this.#schedule(0)
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(delayMs, () => void this.#poll())
  }

  async #poll(): Promise<void> {
    this.#timer = undefined
    const { signal } = this.#requests
    const api = new VaultApi(this.#settings, signal, this.#clock, this.#logins)
    const before = this.#content
    let { certPem } = before
    let problem: string | undefined
    let delayMs: number
    try {
      certPem = (await api.readRoot()).toString()
      if (before.problem !== undefined || this.#clock.nowMs() >= this.#accessTestDueMs) await this.#testAccess(api)
      this.#denials = 0
      delayMs = Math.max(SECOND_MS, this.#accessTestDueMs - this.#clock.nowMs())
    } catch (error) {
      // Other errors might quote a credential.
      problem = error instanceof HanseError ? String(error.facts.problem) : 'the response of Vault cannot be read'
      // Repeated failed logins fill Vault's audit log.
      delayMs = RETRY_INTERVAL_MS * (vaultError.is(error, 'CA_VAULT_DENIED') ? 2 ** this.#denials++ : 1)
    }
    if (signal.aborted) return
    this.#schedule(Math.min(delayMs, POLL_INTERVAL_MS))
    if (certPem === before.certPem && problem === before.problem) return
    this.#content = { certPem, problem }
    this.#onChange?.()
  }

  /** Vault checks the permission before it finds that the CSR is missing, so this test issues no certificate. */
  async #testAccess(api: VaultApi): Promise<void> {
    const lifetimeMs = (await api.renewToken()) ?? Number.POSITIVE_INFINITY
    this.#accessTestDueMs = this.#clock.nowMs() + Math.min(ACCESS_TEST_INTERVAL_MS, lifetimeMs / 2)
    await api.signIntermediate(signingParameters({ csr: '', commonName: 'access-test', uri: '', ttlMs: HOUR_MS }))
  }
}
