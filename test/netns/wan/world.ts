/**
 * A federation in which each datacenter is behind a WAN link of its own, with ACLs, invitations,
 * Envoy and default timings. It needs network and mount namespaces of its own (`runScenario()`).
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Datacenter } from '../../support/datacenter.ts'
import { eventually } from '../../support/eventually.ts'
import { TestBed } from '../../support/federation.ts'
import { GLOBAL_MANAGEMENT, joined } from '../../support/invited.ts'
import { Link } from './link.ts'
import { Site, type SiteOptions } from './site.ts'

/** The global management token. */
export const MANAGEMENT = GLOBAL_MANAGEMENT
const PORTS = { http: 8500, dns: 8600, server: 8300, serf_lan: 8301, serf_wan: 8302, grpc: 8502 }

const settingsOf = ({ defaults, settings }: SiteOptions) => ({ ...(defaults && { defaults }), ...settings })

/** Start the primary first. Secondaries may start concurrently. */
export class WanWorld {
  readonly bed = new TestBed()
  #primary!: Site

  /** Starts dc1 with one gateway. Sidecars use their local gateways. */
  async startPrimary(options: SiteOptions = {}): Promise<Site> {
    const { link, place } = await this.#startLink('dc1', options)
    const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
    const datacenter = await this.bed.make({ ...place, token: MANAGEMENT, settings: { acl, ...settingsOf(options) } })
    this.#primary = await this.#startServer(datacenter, link, options)
    await this.config({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
    await this.#primary.startGateway(options.gateway)
    return this.#primary
  }

  /** Invites a datacenter, starts it with one gateway, and waits until the primary can query it. */
  async startSecondary(name: string, options: SiteOptions = {}): Promise<Site> {
    const { link, place } = await this.#startLink(name, options)
    const { token, generated } = await this.#join(name, await this.#invite(name, options))
    const settings = { primary_datacenter: undefined, ...generated, ...settingsOf(options) }
    const datacenter = await this.bed.make({ ...place, token, settings })
    const site = await this.#startServer(datacenter, link, options)
    await joined(datacenter, this.#primary.datacenter)
    await site.startGateway(options.gateway)
    await eventually(`dc1 reads ${name}`, () => this.#primary.datacenter.reads(name), { pollMs: 250 })
    return site
  }

  async config(entry: object): Promise<void> {
    await this.#primary.write('PUT', '/v1/config', entry)
  }

  async allow(source: string, destination: string): Promise<void> {
    const path = `/v1/connect/intentions/exact?source=${source}&destination=${destination}`
    await this.#primary.write('PUT', path, { Action: 'allow' })
  }

  /** The end of each server's and proxy's log. */
  logs(): string {
    return this.bed.programs.started
      .filter(({ name }) => !/^(hanse|link) /.test(name))
      .map(({ name, output }) => `── ${name}\n${output.slice(-3_000)}`)
      .join('\n')
  }

  async stop(): Promise<void> {
    // An Envoy is the child of its tunnel agent, and would outlive a killed one.
    for (const line of this.bed.programs.running()) {
      try {
        process.kill(Number.parseInt(line, 10), 'SIGKILL')
      } catch {
        // It has exited with its parent or child.
      }
    }
    await this.bed.stop()
  }

  async #startLink(name: string, { link: shape, env = {}, prepare }: SiteOptions) {
    const link = await Link.start(this.bed.programs, shape)
    prepare?.(link)
    const serverPrefix = [...link.prefix, 'env', ...Object.entries(env).map((entry) => entry.join('='))]
    return { link, place: { name, host: link.host, ports: PORTS, serverPrefix } }
  }

  async #startServer(datacenter: Datacenter, link: Link, options: SiteOptions): Promise<Site> {
    datacenter.startServer()
    await datacenter.ready()
    return new Site(datacenter, link, this.bed.programs, options)
  }

  /** Returns the local management token and the settings that `federation join` generates. */
  async #join(name: string, invitation: string): Promise<{ token: string; generated: object }> {
    const [file, folder] = [join(this.bed.root, `${name}.invitation`), join(this.bed.root, name)]
    writeFileSync(file, invitation, { mode: 0o600 })
    const words = ['federation', 'join', '-invitation-file', file, '-config-dir', folder]
    const { code, output } = await this.bed.programs.hanse(words)
    assert.equal(code, 0, output)
    const read = (written: string) => readFileSync(join(folder, written), 'utf8').trim()
    return { token: read('management.token'), generated: JSON.parse(read('federation.json')) }
  }

  async #invite(name: string, { outboundOnly }: SiteOptions): Promise<string> {
    const words = ['federation', 'invite', '-dc', name, ...(outboundOnly ? ['-outbound-only'] : [])]
    let invitation = ''
    const attempt = async () => {
      const { code, output } = await this.#primary.hanse(words)
      assert.equal(code, 0, output)
      invitation = /^\S+$/m.exec(output)?.[0] ?? assert.fail(output)
    }
    await eventually(`dc1 invites ${name}`, attempt, { pollMs: 1_000 })
    return invitation
  }
}
