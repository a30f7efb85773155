/**
 * The federation of a row: the primary dc1 and the member dc2, with ACLs and default timings.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseFederationSecret } from '#federation'
import { newCa, newGossipKey } from '../../support/datacenter.ts'
import { killAll } from '../../support/etcd-datacenter.ts'
import { eventually } from '../../support/eventually.ts'
import { TestBed } from '../../support/federation.ts'
import { GLOBAL_MANAGEMENT, invite, localManagementToken } from '../../support/invited.ts'
import { HANSE } from '../../support/programs.ts'
import { commandEnv } from '../../support/tunnel-gateways.ts'
import { CompanyCas } from './company-cas.ts'
import { DENYING_ACLS, Site, type SiteOptions } from './site.ts'
import type { Row } from './table.ts'
import { until } from './until.ts'

/** A rotation has no timeout of its own, and can wait twice for client agents, a minute each time. */
const COMMAND_TIMEOUT_MS = 240_000
const REPLICATION_RULES = `acl = "write"
operator = "write"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "read" intentions = "read" }`

export class World {
  readonly bed = new TestBed()
  readonly company = new CompanyCas(this.bed.root)
  readonly row: Row
  readonly primary: Site
  readonly sites: Site[]

  constructor(row: Row) {
    const { ca, gossipKey } = this.bed
    const token = GLOBAL_MANAGEMENT
    const settings = {
      acl: { ...DENYING_ACLS, tokens: { initial_management: token } },
      ...(row.ca === 'company' && this.company.settings),
    }
    this.row = row
    this.primary = new Site(this.bed, row, { name: 'dc1', ca, gossipKey, token, settings })
    this.sites = [this.primary]
  }

  async start(): Promise<void> {
    const isOutboundOnly = this.row.member === 'outbound-only'
    await this.primary.start(isOutboundOnly ? ['-accept-tunnels'] : [])
    const options = this.row.join === 'invitation' ? await this.#invite(isOutboundOnly) : await this.#shareSecret()
    const member = new Site(this.bed, this.row, options)
    this.sites.push(member)
    await member.start(isOutboundOnly ? ['-outbound-only'] : [])
  }

  async stop(): Promise<void> {
    // etcd and Envoy outlive a parent that is killed.
    await until('all processes have exited', async () => {
      killAll(this.bed.programs)
      assert.deepEqual(this.bed.programs.running(), [])
    })
    await this.bed.stop()
  }

  /** Runs a command in the primary, and asserts that it succeeds. */
  async hanse(...words: readonly string[]): Promise<void> {
    const name = `hanse ${words.join(' ')}`
    const program = this.bed.programs.start(name, [HANSE, ...words], { env: commandEnv(this.primary.server) })
    await eventually(`${name} exits`, () => assert.ok(!program.running, program.output), {
      timeoutMs: COMMAND_TIMEOUT_MS,
    })
    assert.equal((await program.ended).code, 0, program.output)
  }

  /** Writes to the primary, which may be electing a leader. */
  async put(path: string, body: object): Promise<void> {
    await until(`dc1 accepts ${path}`, () => this.primary.server.client.expect('PUT', path, { body }))
  }

  async #invite(OutboundOnly: boolean): Promise<SiteOptions> {
    const invitation_file = this.#save('invitation', await invite(this.primary.server, 'dc2', { OutboundOnly }))
    const token = localManagementToken('dc2')
    const settings = {
      primary_datacenter: undefined,
      federation: { invitation_file, outbound_only: OutboundOnly },
      acl: { ...DENYING_ACLS, tokens: { local_management: token } },
    }
    return { name: 'dc2', ca: newCa(), gossipKey: newGossipKey(), token, settings }
  }

  async #shareSecret(): Promise<SiteOptions> {
    const SecretID = randomUUID()
    await this.put('/v1/acl/policy', { Name: 'replication', Rules: REPLICATION_RULES })
    await this.put('/v1/acl/token', { SecretID, Policies: [{ Name: 'replication' }] })
    const { ca, root } = this.bed
    const { cert_file, key_file } =
      this.row.ca === 'company'
        ? this.company.files('server')
        : { cert_file: this.#save('ca.pem', ca.certPem), key_file: this.#save('ca-key.pem', ca.keyPem) }
    const out = join(root, 'secret.yaml')
    const flags = ['-ca', cert_file, '-ca-key', key_file, '-replication-token-file', this.#save('token', SecretID)]
    await until('dc1 exports the secret', () => this.hanse('federation', 'secret', '-out', out, ...flags))
    const secret = parseFederationSecret(readFileSync(out, 'utf8'), out)
    return {
      name: 'dc2',
      ca: { certPem: secret.caCert, keyPem: secret.caKey },
      gossipKey: secret.gossipEncryptionKey,
      primaryGateways: secret.serverConfig.primaryGateways,
      token: GLOBAL_MANAGEMENT,
      settings: {
        acl: { ...DENYING_ACLS, enable_token_replication: true, tokens: { replication: secret.replicationToken } },
      },
    }
  }

  #save(name: string, text: string): string {
    const path = join(this.bed.root, name)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }
}
