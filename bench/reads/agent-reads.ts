/**
 * Client agent benchmark: the agent's CPU time per DNS answer and per health read, for a service with 25 instances.
 *
 * Baseline: Consul's agent (`HANSE_CONSUL`) with its default settings, in front of the same Hanse server. The datacenter
 * uses ACLs and TLS. The agents are loaded alternately, three times each, and the medians are compared.
 */
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import { ConsulDatacenter, type DatacenterNode } from '../../test/support/consul.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { cpuUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { load as loadDns, query } from './dns.ts'

const INSTANCES = 25
const IN_FLIGHT = 16
const RUN_MS = sized(1_500, 100)
const ROUNDS = sized(3, 1)
/** A count and not a time, because V8 optimizes code by its number of runs. */
const WARM_UP_RESPONSES = sized(10_000, 1)
const GOAL = { ratioAtMost: 0.5 }
const HEALTH = 'health/service/web?passing'
const DNS_TYPES = { A: 1, SRV: 33 }
const HTTP_MODES = { default: '', stale: '&stale', cached: '&cached' }

type Load = (agent: DatacenterNode) => Promise<number>

/** Uses node:http, because Consul sends chunked responses. @returns the number of responses */
async function loadHttp(url: string): Promise<number> {
  const agent = new Agent({ keepAlive: true })
  const endMs = performance.now() + RUN_MS
  let responses = 0
  const loop = async () => {
    while (performance.now() < endMs) {
      const [response] = await once(get(url, { agent }), 'response')
      assert.equal(response.statusCode, 200)
      await once(response.resume(), 'end')
      responses++
    }
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, loop)).finally(() => agent.destroy())
  return responses
}

async function compare(what: string, [hanse, consul]: readonly DatacenterNode[], load: Load): Promise<BenchResult> {
  assert.ok(hanse && consul)
  const costOf = async (agent: DatacenterNode) => {
    const beforeUs = cpuUsOf(agent.program.pid)
    const responses = await load(agent)
    return (cpuUsOf(agent.program.pid) - beforeUs) / responses
  }
  const costs = { hanse: [] as number[], consul: [] as number[] }
  for (const agent of [hanse, consul]) {
    for (let responses = 0; responses < WARM_UP_RESPONSES;) responses += await load(agent)
  }
  for (let round = 0; round < ROUNDS; round++) {
    costs.consul.push(await costOf(consul))
    costs.hanse.push(await costOf(hanse))
  }
  const question = `Client agent's CPU per ${what}; baseline: Consul's agent`
  return benchResult(question, 'µs', median(costs.hanse), median(costs.consul), GOAL)
}

async function startAgents(datacenter: ConsulDatacenter): Promise<DatacenterNode[]> {
  const [server] = await datacenter.startHanseServers()
  await server.serves()
  const Rules = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }'
  await eventually('the policy exists', () => server.api('PUT', 'acl/policy', { Name: 'agents', Rules }))
  await server.api('PUT', 'acl/token', { SecretID: datacenter.agentToken, Policies: [{ Name: 'agents' }] })
  for (let n = 1; n <= INSTANCES; n++) {
    await server.api('PUT', 'catalog/register', {
      Node: `node-${n}`,
      Address: `10.0.0.${n}`,
      Service: { ID: 'web', Service: 'web', Port: 8080, Tags: ['v1'] },
      Check: { CheckID: 'web', Name: 'web', ServiceID: 'web', Status: 'passing' },
    })
  }
  const settings = {
    retry_join: [server.lanAddress],
    acl: datacenter.aclSettings({ agent: datacenter.agentToken, default: datacenter.agentToken }),
  }
  const agents = await Promise.all([
    datacenter.startAgent('hanse-agent', settings, 'hanse'),
    datacenter.startAgent('consul-agent', settings, 'consul'),
  ])
  // The load generators do not check the content of the responses.
  for (const agent of agents) {
    for (const mode of Object.values(HTTP_MODES)) {
      assert.equal((await agent.api<unknown[]>('GET', HEALTH + mode, undefined, '')).length, INSTANCES)
    }
    const resolver = new Resolver()
    resolver.setServers([`${agent.address}:${datacenter.ports.dns}`])
    assert.notDeepEqual(await resolver.resolveSrv('web.service.consul'), [])
  }
  return agents
}

export async function run(): Promise<BenchResult[]> {
  const ends: (() => Promise<void>)[] = []
  const datacenter = await ConsulDatacenter.make({ after: (end) => ends.push(end) })
  try {
    const agents = await startAgents(datacenter)
    const { dns, http } = datacenter.ports
    const results: BenchResult[] = []
    for (const [name, type] of Object.entries(DNS_TYPES)) {
      const message = query('web.service.consul', type)
      const load: Load = ({ address }) => loadDns(dns, message, RUN_MS, IN_FLIGHT, address)
      results.push(await compare(`DNS ${name} answer`, agents, load))
    }
    for (const [name, mode] of Object.entries(HTTP_MODES)) {
      const load: Load = ({ address }) => loadHttp(`http://${address}:${http}/v1/${HEALTH}${mode}`)
      results.push(await compare(`health read, ${name} mode`, agents, load))
    }
    return results
  } finally {
    for (const end of ends) await end()
  }
}
