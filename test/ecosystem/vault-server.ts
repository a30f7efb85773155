/**
 * A real Vault on loopback with file storage, set up as docs/operations/vault-ca.md describes: a PKI mount with a root,
 * the minimal policy, and a token and an AppRole that have it.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { VaultSettings } from '#ca'
import { freePort } from '../e2e-agent/server-process.ts'
import { eventually } from '../support/eventually.ts'
import type { CommandResult } from '../support/pages.ts'

export const VAULT_MOUNT = 'mesh-root'
export const VAULT_POLICY = 'hanse-mesh-ca'
const TEN_YEARS = '87600h'
/** `HANSE_VAULT` may also name a later Vault, or OpenBao, which has no file storage. */
const IS_OPENBAO = basename(process.env['HANSE_VAULT'] ?? '') === 'bao'

export interface VaultServerOptions {
  /** The address to listen on, for clients in a cluster. */
  readonly host?: string
  /** Makes Vault serve HTTPS. Its certificate must be for "localhost". With `clientCa`, clients need one too. */
  readonly tls?: {
    readonly caFile: string
    readonly certFile: string
    readonly keyFile: string
    readonly clientCa?: true
  }
}

export class VaultServer {
  readonly address: string
  /** A periodic token with only the minimal policy. */
  token = ''
  roleId = ''
  secretId = ''
  rootToken = ''
  /** The current root of `VAULT_MOUNT`, with a final newline. */
  rootPem = ''
  output = ''
  readonly #directory = mkdtempSync(join(tmpdir(), 'hanse-vault-'))
  readonly #tls: VaultServerOptions['tls']
  #unsealKey = ''
  #process: ChildProcess | undefined

  private constructor(port: number, { tls, host = '127.0.0.1' }: VaultServerOptions) {
    this.address = `${tls ? 'https' : 'http'}://${host}:${port}`
    this.#tls = tls
    const clients = tls?.clientCa && { tls_require_and_verify_client_cert: true, tls_client_ca_file: tls.caFile }
    const security = tls
      ? { tls_cert_file: tls.certFile, tls_key_file: tls.keyFile, ...clients }
      : { tls_disable: true }
    const storage = IS_OPENBAO
      ? { storage: { raft: { path: this.#directory } }, cluster_addr: `https://${host}:${port + 1}` }
      : { storage: { file: { path: join(this.#directory, 'data') } } }
    const config = {
      ...storage,
      listener: { tcp: { address: `${host}:${port}`, ...security } },
      api_addr: this.address,
      disable_mlock: true,
    }
    writeFileSync(join(this.#directory, 'vault.json'), JSON.stringify(config))
  }

  /** Starts an unsealed Vault, which ends with the test. */
  static async start(
    context: { after(end: () => unknown): void },
    options: VaultServerOptions = {},
  ): Promise<VaultServer> {
    const vault = new VaultServer(await freePort(), options)
    context.after(async () => {
      await vault.stop()
      rmSync(vault.#directory, { recursive: true, force: true })
    })
    await vault.restart()
    const { keys, root_token } = await vault.api('PUT', 'sys/init', { secret_shares: 1, secret_threshold: 1 })
    vault.#unsealKey = keys[0]
    vault.rootToken = root_token
    await vault.unseal()
    await vault.mountPki(VAULT_MOUNT)
    await vault.newRoot()
    const policy = `path "${VAULT_MOUNT}/root/sign-intermediate" { capabilities = ["update"] }`
    await vault.api('PUT', `sys/policy/${VAULT_POLICY}`, { policy })
    const policies = [VAULT_POLICY]
    vault.token = (await vault.api('POST', 'auth/token/create-orphan', { policies, period: '72h' })).auth.client_token
    await vault.api('POST', 'sys/auth/approle', { type: 'approle' })
    await vault.api('POST', 'auth/approle/role/hanse', { policies, token_ttl: '5m' })
    vault.roleId = (await vault.api('GET', 'auth/approle/role/hanse/role-id')).data.role_id
    vault.secretId = (await vault.api('POST', 'auth/approle/role/hanse/secret-id', {})).data.secret_id
    return vault
  }

  /** The settings of a `VaultRoot` that uses the token. */
  get settings(): VaultSettings {
    return { address: this.address, rootPkiPath: VAULT_MOUNT, auth: { token: this.token } }
  }

  /** The `connect` section of a server's configuration. */
  connectConfig(login: 'token' | 'approle' = 'token') {
    const auth_method = { type: 'approle', params: { role_id: this.roleId, secret_id: this.secretId } }
    const credentials = login === 'token' ? { token: this.token } : { auth_method }
    return { ca_provider: 'vault', ca_config: { address: this.address, root_pki_path: VAULT_MOUNT, ...credentials } }
  }

  /** Calls Vault with the root token. @returns the JSON of a successful response */
  async api(method: string, path: string, body?: object) {
    const tls = this.#tls && {
      servername: 'localhost',
      ca: readFileSync(this.#tls.caFile),
      cert: readFileSync(this.#tls.certFile),
      key: readFileSync(this.#tls.keyFile),
    }
    const options = {
      method,
      headers: { 'X-Vault-Token': this.rootToken },
      signal: AbortSignal.timeout(30_000),
      ...tls,
    }
    const request = (tls ? httpsRequest : httpRequest)(`${this.address}/v1/${path}`, { ...options, agent: false })
    const [response] = await once(request.end(body && JSON.stringify(body)), 'response')
    const answer = await text(response)
    assert.ok(response.statusCode < 300, `${path} returned ${response.statusCode}: ${answer}`)
    return answer && JSON.parse(answer)
  }

  /** Runs a shell command whose `vault` has the root token. Vault must serve plain HTTP. */
  try(command: string): CommandResult {
    const { PATH, HANSE_VAULT } = process.env
    const env = { PATH, HANSE_VAULT, HOME: this.#directory, VAULT_ADDR: this.address, VAULT_TOKEN: this.rootToken }
    const script = `exec 2>&1; vault() { "$HANSE_VAULT" "$@"; }\n${command}`
    const { status, stdout } = spawnSync('bash', ['-c', script], { env, encoding: 'utf8', timeout: 60_000 })
    return { status, output: stdout }
  }

  async mountPki(mount: string, maxLeaseTtl = TEN_YEARS): Promise<void> {
    await this.api('POST', `sys/mounts/${mount}`, { type: 'pki', config: { max_lease_ttl: maxLeaseTtl } })
  }

  /** Replaces the root of `VAULT_MOUNT`. @param parameters - for `root/generate/internal` @returns its PEM */
  async newRoot(parameters: object = {}): Promise<string> {
    await this.api('DELETE', `${VAULT_MOUNT}/root`)
    const root = { common_name: 'Mesh Root', key_type: 'ec', key_bits: 256, ttl: TEN_YEARS, ...parameters }
    this.rootPem = `${(await this.api('POST', `${VAULT_MOUNT}/root/generate/internal`, root)).data.certificate}\n`
    return this.rootPem
  }

  async seal(): Promise<void> {
    await this.api('PUT', 'sys/seal')
  }

  async unseal(): Promise<void> {
    await this.api('PUT', 'sys/unseal', { key: this.#unsealKey })
    await eventually('Vault is active', () => this.api('GET', 'sys/mounts'), { timeoutMs: 60_000 })
  }

  async stop(): Promise<void> {
    const running = this.#process
    if (running?.kill('SIGKILL')) await once(running, 'exit')
  }

  /** Starts Vault again with the same data and port. It is then sealed. */
  async restart(): Promise<void> {
    await this.stop()
    const program = process.env['HANSE_VAULT'] ?? assert.fail('this test needs Vault: run "npm run test:ecosystem"')
    const args = ['server', '-config', join(this.#directory, 'vault.json')]
    this.#process = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], env: {} })
    for (const stream of [this.#process.stdout, this.#process.stderr])
      stream?.on('data', (data) => (this.output += data))
    await eventually('Vault listens', () => this.api('GET', 'sys/seal-status'), { timeoutMs: 60_000 })
  }
}
