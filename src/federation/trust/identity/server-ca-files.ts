/**
 * Loads the operator-supplied server CA (`federation.server_ca`), and validates it before any server depends on it.
 */
import { createPublicKey } from 'node:crypto'
import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import { connect, createServer } from 'node:tls'
import { type Clock, errorMessageOf, type Random } from '#base'
import { signerFromPem, splitPem } from '#codec'
import { type TlsIdentity, toSecureContextOptions } from '#net'
import { joinError } from '../join/errors.ts'
import { readSmallFile } from '../join/polled-file.ts'
import type { SigningCa } from './server-cas.ts'
import {
  computeCaId,
  generateServerKey,
  issueServerCertificate,
  parseFirstCertificate,
  trustAnchorsPem,
} from './server-certificates.ts'

const MAX_FILE_BYTES = 32 * 1024
const TRIAL_TIMEOUT_MS = 5_000

export interface ServerCaFileLoaderOptions {
  readonly certFile: string
  readonly keyFile: string
  readonly datacenter: string
  readonly domain: string
  readonly clock: Clock
  readonly random: Random
}

export class ServerCaFileLoader {
  readonly #options: ServerCaFileLoaderOptions
  #checked: SigningCa | undefined

  constructor(options: ServerCaFileLoaderOptions) {
    this.#options = options
  }

  get certFile(): string {
    return this.#options.certFile
  }

  /** Returns the CA that the files contain now. @throws SERVER_CA_UNUSABLE */
  async read(): Promise<SigningCa> {
    const { certFile, keyFile, clock } = this.#options
    try {
      // Extract only the certificates: the file may also contain the key, which must stay out of the trust record.
      const certPem = splitPem(await readSmallFile(certFile, MAX_FILE_BYTES)).join('')
      const keyPem = await readSmallFile(keyFile, MAX_FILE_BYTES)
      const { notAfterMs } = signerFromPem(certPem, keyPem, certFile)
      if (notAfterMs <= clock.wallMs()) throw new Error(`it expired at ${new Date(notAfterMs).toISOString()}`)
      if (this.#checked?.certPem === certPem && this.#checked.keyPem === keyPem) return this.#checked
      const ca: SigningCa = { certPem, keyPem, id: computeCaId(parseFirstCertificate(certPem)), source: 'files' }
      await this.#tryHandshake(ca)
      this.#checked = ca
      return ca
    } catch (error) {
      throw joinError('SERVER_CA_UNUSABLE', { source: certFile, reason: errorMessageOf(error) }, error)
    }
  }

  /**
   * Tests the CA with an in-memory TLS handshake, which catches unsuitable name constraints, key usage and validity
   * dates.
   */
  async #tryHandshake(ca: SigningCa): Promise<void> {
    const { datacenter, domain, clock, random } = this.#options
    const keyPem = generateServerKey()
    const member = { Datacenter: datacenter, ID: 'trial' }
    const order = { member, domain, publicKey: createPublicKey(keyPem), wallMs: clock.wallMs(), random }
    const caPem = trustAnchorsPem([{ CertPEM: ca.certPem, Source: ca.source }])
    const identity: TlsIdentity = { caPem, certPem: issueServerCertificate(ca, order), keyPem }
    const options = { ...toSecureContextOptions(identity), rejectUnauthorized: false }
    const [near, far] = duplexPair()
    const server = createServer({ ...options, requestCert: true })
    const client = connect({ ...options, socket: near, servername: `server.${datacenter}.${domain}` })
    try {
      const signal = AbortSignal.timeout(TRIAL_TIMEOUT_MS)
      const secured = Promise.all([
        once(server, 'secureConnection', { signal }),
        once(client, 'secureConnect', { signal }),
      ])
      server.emit('connection', far)
      const [[accepted]] = await secured
      accepted.on('error', () => {})
      const problem = client.authorizationError ?? accepted.authorizationError
      if (problem) throw new Error(`server certificates signed by this CA fail TLS verification (${problem})`)
    } finally {
      client.on('error', () => {}).destroy()
      far.destroy()
    }
  }
}
