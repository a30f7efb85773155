/**
 * Machines on loopback addresses that back up to one directory, and are rebuilt from it.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createCertificate, createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import { HANSE, type Program, Programs } from './programs.ts'

export const SLOW = { timeoutMs: 90_000 }

export class RebuildBed {
  readonly token = randomUUID()
  readonly gossipKey = randomBytes(32).toString('base64')
  readonly programs = new Programs()
  readonly #root = mkdtempSync(join(tmpdir(), 'hanse-rebuild-'))
  #httpPort = 0

  at(...names: string[]): string {
    return join(this.#root, ...names)
  }

  /** Writes the configuration of the first machine, 127.0.0.1, to `old`. Without a recipient, it has no backups. */
  async configure(recipient?: string, interval = '1h'): Promise<void> {
    const [http = 0, server, serf_lan, serf_wan] = await findFreePorts(4)
    this.#httpPort = http
    mkdirSync(this.at('old'))
    const file = (name: string, text: string) => {
      writeFileSync(this.at('old', name), text)
      return this.at('old', name)
    }
    const ca = createCertificateAuthority({ domain: 'consul' })
    const commonName = 'server.dc1.consul'
    const names = { commonName, dnsNames: [commonName, `s1.${commonName}`], ipAddresses: ['127.0.0.1'] }
    const { certPem, keyPem } = createCertificate({ ca, ...names, days: 365, serverAuth: true, clientAuth: true })
    const internal_rpc = {
      ca_file: file('ca.pem', ca.certPem),
      cert_file: file('server.pem', certPem),
      key_file: file('server-key.pem', keyPem),
      verify_incoming: true,
      verify_outgoing: true,
      verify_server_hostname: true,
    }
    const settings = {
      server: true,
      node_name: 's1',
      primary_datacenter: 'dc1',
      data_dir: this.at('data'),
      bind_addr: '127.0.0.1',
      client_addr: '127.0.0.1',
      ports: { http, server, serf_lan, serf_wan, dns: -1, grpc_tls: -1 },
      encrypt: this.gossipKey,
      connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: this.token } },
      tls: { internal_rpc },
      ...(recipient && { backup: { recipients: [recipient], interval, directory: this.at('backups') } }),
    }
    file('ca-key.pem', ca.keyPem)
    file('mesh-gateway.token', 'gateway token')
    file('server.json', JSON.stringify(settings))
  }

  startServer(directory: string): Program {
    return this.programs.start(directory, [HANSE, 'agent', '-config-dir', this.at(directory)])
  }

  /** Runs a command that must succeed. */
  async hanse(words: readonly string[], host = '127.0.0.1'): Promise<string> {
    const env = { CONSUL_HTTP_ADDR: `${host}:${this.#httpPort}`, CONSUL_HTTP_TOKEN: this.token }
    // With one pipe, warnings keep their place among the other lines.
    const program = this.programs.start('hanse', ['sh', '-c', 'exec "$@" 2>&1', 'sh', HANSE, ...words], { env })
    assert.equal((await program.ended).code, 0, program.output)
    return program.output.trim()
  }

  async api(host: string, method: string, path: string, body: string | null = null): Promise<string> {
    const headers = { 'X-Consul-Token': this.token }
    const response = await fetch(`http://${host}:${this.#httpPort}/v1/${path}`, { method, headers, body })
    const text = await response.text()
    assert.ok(response.ok, text)
    return text
  }

  async stop(): Promise<void> {
    await this.programs.stop()
    rmSync(this.#root, { recursive: true, force: true })
  }
}
