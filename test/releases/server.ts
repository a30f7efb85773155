/**
 * A single server of any release, with ACLs and a CA, whose data directory survives restarts.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { eventually } from '../support/eventually.ts'
import type { Program, Programs } from '../support/programs.ts'

/** The management token. */
export const TOKEN = '5f6e1f8a-2f0b-4f2a-9a55-6f0d1c3b2a11'

/** A server's directory and ports, which stay the same across restarts and releases. */
export class Place {
  readonly directory: string
  readonly client: HttpClient
  readonly #file: string

  private constructor(directory: string, ports: readonly number[], more: object, defaults: string) {
    const [http = 0, dns = 0, server = 0, serf_lan = 0] = ports
    this.directory = directory
    this.client = new HttpClient({ address: `127.0.0.1:${http}`, token: TOKEN })
    this.#file = join(directory, 'server.json')
    mkdirSync(join(directory, 'data'), { recursive: true, mode: 0o700 })
    const config = {
      datacenter: 'dc1',
      node_name: 's1',
      server: true,
      bootstrap_expect: 1,
      data_dir: join(directory, 'data'),
      bind_addr: '127.0.0.1',
      client_addr: '127.0.0.1',
      ports: { http, dns, server, serf_lan, serf_wan: -1, grpc_tls: -1 },
      connect: { enabled: true },
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN, agent: TOKEN } },
      ...(defaults && {
        defaults,
        encrypt: '',
        tls: { internal_rpc: { verify_incoming: false, verify_outgoing: false } },
      }),
      ...more,
    }
    writeFileSync(this.#file, JSON.stringify(config), { mode: 0o600 })
  }

  static async make(directory: string, more: object = {}, defaults = ''): Promise<Place> {
    return new Place(directory, await findFreePorts(4), more, defaults)
  }

  get address(): string {
    return this.client.address
  }

  /** Starts a server with the given `hanse` command, and waits until it serves requests. */
  async start(programs: Programs, name: string, hanse: string, flags = ['-config-file', this.#file]): Promise<Program> {
    const program = programs.start(name, [hanse, 'agent', ...flags])
    await eventually(`${name} has a leader`, async () => {
      if (!program.running) return
      assert.notEqual(await this.client.json('GET', '/v1/status/leader'), '')
      await this.client.expect('GET', '/v1/connect/ca/roots')
    })
    if (!program.running) throw new Error(`${name} exited:\n${program.output.slice(-3_000)}`)
    return program
  }
}
