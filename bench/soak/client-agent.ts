/**
 * The soak's client agent, and the applications on its machine, which come and go with the Services that they use.
 */
import { Resolver } from 'node:dns/promises'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SHORTHAND } from '#base'
import { HttpClient } from '#client'
import type { Fleet } from '../../test/support/fleet/fleet.ts'
import { HANSE, type Program } from '../../test/support/programs.ts'
import { INSPECTED } from '../fleet/inspector.ts'
import type { Workload } from './cluster.ts'
import { retried, until } from './wait.ts'

const LOOPBACK = '127.0.0.1'
const PORTS = { http: 8_500, dns: 8_600 }

export class ClientAgent {
  readonly program: Program
  readonly #fleet: Fleet
  readonly #client = new HttpClient({ address: `${LOOPBACK}:${PORTS.http}` })
  readonly #resolver = new Resolver()

  constructor(fleet: Fleet) {
    const { bed, datacenter, token } = fleet
    const config = {
      defaults: SHORTHAND,
      datacenter: 'dc1',
      node_name: 'machine',
      data_dir: join(bed.root, 'machine'),
      bind_addr: LOOPBACK,
      ports: PORTS,
      retry_join: [`${LOOPBACK}:${datacenter.ports.serf_lan}`],
      encrypt: bed.gossipKey,
      acl: { enabled: true, default_policy: 'deny', tokens: { agent: token } },
      tls: {
        internal_rpc: {
          ca_file: join(bed.root, 'dc1', 'ca.pem'),
          cert_file: join(bed.root, 'dc1', 'cert.pem'),
          key_file: join(bed.root, 'dc1', 'key.pem'),
          verify_outgoing: true,
          verify_server_hostname: true,
        },
      },
      telemetry: { prometheus_retention_time: '1h' },
    }
    const file = join(bed.root, 'machine.json')
    writeFileSync(file, JSON.stringify(config), { mode: 0o600 })
    this.#fleet = fleet
    this.#resolver.setServers([`${LOOPBACK}:${PORTS.dns}`])
    this.program = bed.programs.start('client agent', [...INSPECTED, HANSE, 'agent', '-config-file', file])
  }

  /**
   * Starts an application with a policy and a token of its own. It registers itself, gets a leaf certificate, and finds
   * its upstream by DNS, a cached read and a blocking query.
   *
   * @returns a function that removes the application, once the upstream is gone
   */
  async addApplication({ service, number }: Workload): Promise<() => Promise<void>> {
    const [client, server] = [this.#client, this.#fleet.datacenter.client]
    const Name = `local${number}`
    const Rules = `service "${Name}" { policy = "write" }
      service "${service}" { policy = "read" }
      node_prefix "" { policy = "read" }`
    const put = (path: string, body: object) => retried(`${path} is written`, () => this.#fleet.put(path, body))
    const { ID } = (await put('/v1/acl/policy', { Name, Rules })) as { ID: string }
    const created = await put('/v1/acl/token', { Policies: [{ ID }] })
    const { SecretID: token, AccessorID } = created as { SecretID: string; AccessorID: string }
    const has = async (name: string, query = {}) =>
      ((await client.json('GET', `/v1/health/service/${name}`, { token, query })) as readonly unknown[]).length > 0
    const body = { Name, Port: PORTS.http, Check: { TCP: `${LOOPBACK}:${PORTS.http}`, Interval: '30s' } }
    await until(`${Name} registers`, () => client.expect('PUT', '/v1/agent/service/register', { token, body }))
    await until(`${Name} is in the catalog`, () => has(Name))
    await until(`${Name} has a certificate`, () => client.expect('GET', `/v1/agent/connect/ca/leaf/${Name}`, { token }))
    await until(`DNS has ${service}`, () => this.#resolver.resolve4(`${service}.service.consul`))
    await until(`the agent's cache has ${service}`, () => has(service, { cached: true }))
    let isGone = false
    void this.#watchUntilGone(service, token).then(() => {
      isGone = true
    })
    return async () => {
      await until(`a blocking query reports that ${service} is gone`, () => isGone)
      await until(`the agent's cache has lost ${service}`, async () => !(await has(service, { cached: true })))
      await until(`${Name} deregisters`, () => client.expect('PUT', `/v1/agent/service/deregister/${Name}`, { token }))
      await until(`${Name} has left the catalog`, async () => !(await has(Name)))
      for (const path of [`/v1/acl/token/${AccessorID}`, `/v1/acl/policy/${ID}`])
        await until(`${path} is deleted`, () => server.expect('DELETE', path))
    }
  }

  async #watchUntilGone(service: string, token: string): Promise<void> {
    let [index, count] = [0, 1]
    while (count > 0) {
      await until(`a blocking query for ${service} returns`, async () => {
        const query = { index, wait: '20s' }
        const response = await this.#client.expect('GET', `/v1/health/service/${service}`, { token, query })
        index = response.index
        count = JSON.parse(String(response.body)).length
      })
    }
  }
}
