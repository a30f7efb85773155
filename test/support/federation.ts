/**
 * Test datacenters on loopback, federated through their mesh gateways. `stop` cleans up everything.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findFreePorts } from '#local'
import { Datacenter, type DatacenterOptions, newCa, newGossipKey } from './datacenter.ts'
import { Programs } from './programs.ts'

export class TestBed {
  readonly programs = new Programs()
  readonly root = mkdtempSync(join(tmpdir(), 'hanse-e2e-'))
  readonly ca = newCa()
  readonly gossipKey = newGossipKey()
  readonly #datacenters: Datacenter[] = []
  readonly #shared: Pick<DatacenterOptions, 'defaults'>

  /** @param shared - options for all datacenters */
  constructor(shared: Pick<DatacenterOptions, 'defaults'> = {}) {
    this.#shared = shared
  }

  /**
   * Creates a datacenter without starting it. It uses the test bed's CA and gossip key unless `options` overrides them.
   */
  async make(options: Partial<DatacenterOptions> & { readonly name: string }): Promise<Datacenter> {
    const { root, ca, gossipKey } = this
    const made = await Datacenter.make(
      { primary: 'dc1', root, ca, gossipKey, ...this.#shared, ...options },
      this.programs,
    )
    this.#datacenters.push(made)
    return made
  }

  /** A free "host:port". */
  async address(): Promise<string> {
    const [port = 0] = await findFreePorts(1)
    return `127.0.0.1:${port}`
  }

  /** Stops all processes and asserts that none is left running. */
  async stop(): Promise<void> {
    for (const each of this.#datacenters) each.client.close()
    await this.programs.stop()
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5 })
    assert.deepEqual(this.programs.running(), [])
  }
}
