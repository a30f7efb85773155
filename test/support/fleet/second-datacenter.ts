/**
 * A secondary datacenter for a fleet: a real server that joins the fleet's over the WAN, with a mesh gateway and pods
 * that have no Envoys.
 */
import { join } from 'node:path'
import { loadConfig, startServer } from '#agent'
import { LogSink, systemClock, systemRandom } from '#base'
import { Workloads } from '../../../src/kubernetes/testing/workloads-fixture.ts'
import type { Datacenter } from '../datacenter.ts'
import { eventually } from '../eventually.ts'
import { addressOf, type Fleet, type FleetPod, keyOf, numbers, podOf } from './fleet.ts'
import { registerGateway } from './gateways.ts'

const ANONYMOUS_TOKEN = '00000000-0000-0000-0000-000000000002'

export const wanAddress = ({ ports }: { readonly ports: { readonly serf_wan: number } }) =>
  `127.0.0.1:${ports.serf_wan}`

/** Starts a server without a process of its own, which is quicker. */
export function startInThisProcess(configFile: string) {
  const reloadConfig = () => loadConfig({ args: ['-config-file', configFile] })
  const logSink = new LogSink({ level: 'error', json: false, write: () => undefined })
  return startServer(
    { config: reloadConfig().config, reloadConfig },
    { logSink, clock: systemClock, random: systemRandom },
  )
}

export class SecondDatacenter {
  datacenter!: Datacenter
  readonly #fleet: Fleet
  readonly #workloads = new Workloads()
  readonly #pods = new Map<number, readonly FleetPod[]>()
  #agent: Awaited<ReturnType<typeof startInThisProcess>> | undefined
  #createdPods = 0

  constructor(fleet: Fleet) {
    this.#fleet = fleet
  }

  /** The fleet must have started. */
  async start(): Promise<void> {
    const fleet = this.#fleet
    const { bed, token } = fleet
    // A pod's token is local, so its proxy reads another datacenter's catalog anonymously.
    const Rules = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
    await fleet.put('/v1/acl/policy', { Name: 'discovery', Rules })
    await fleet.put(`/v1/acl/token/${ANONYMOUS_TOKEN}`, { Policies: [{ Name: 'discovery' }] })
    const tokens = { replication: token, agent: token }
    const settings = {
      connect: { enabled: true },
      acl: { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens },
      retry_join_wan: [wanAddress(fleet.datacenter)],
    }
    this.datacenter = await bed.make({ name: 'dc2', token, settings })
    this.#agent = await startInThisProcess(join(bed.root, 'dc2', 'server.json'))
    await eventually('dc2 accepts the token', () => registerGateway(this.datacenter, 'mesh-gateway', 0))
  }

  /** Replaces the oldest pod of a Service, and adds or removes others. Without pods, the Service is deleted too. */
  async scale(service: number, count: number, isReady = true): Promise<void> {
    const workloads = this.#workloads
    const before = this.#pods.get(service) ?? []
    const create = () => podOf(service, this.#createdPods++, 0, { hosts: '10.17', pods: '10.18' })
    const pods = numbers(count).map((at) => before[at + 1] ?? create())
    this.#pods.set(service, pods)
    for (const pod of before) if (!pods.includes(pod)) workloads.deletePod(pod)
    for (const pod of pods) workloads.putPod(pod, isReady)
    if (count > 0) workloads.putService(keyOf(service), addressOf('10.97', service))
    else workloads.deleteService(keyOf(service))
    await workloads.write(this.datacenter.client)
  }

  async stop(): Promise<void> {
    await this.#agent?.shutdown()
  }
}
