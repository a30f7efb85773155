/**
 * Replaces namespaces with all that is in them. No name or address is used twice, and each step waits until its effect
 * has reached the server, the client agent and the Envoys.
 */
import { numbers } from '../../test/support/fleet/fleet.ts'
import type { ClientAgent } from './client-agent.ts'
import type { Cluster, Workload } from './cluster.ts'
import type { RealPod } from './real-pod.ts'
import { until } from './wait.ts'

const REPLICAS = 2

/** A namespace, whose frontend calls its database and the permanent Services, and is called by them. */
interface Tenant {
  readonly frontend: Workload
  readonly database: Workload
  readonly removeApplication: () => Promise<void>
}

export class Churn {
  readonly #cluster: Cluster
  readonly #agent: ClientAgent
  readonly #real: RealPod
  /** A Service that stays while its pods are replaced. */
  readonly #rolling: Workload
  readonly #tenants: Tenant[] = []
  readonly #callers = new Set<Workload>()

  constructor(cluster: Cluster, agent: ClientAgent, real: RealPod) {
    this.#cluster = cluster
    this.#agent = agent
    this.#real = real
    this.#rolling = cluster.addWorkload(real.workload.namespace, 'http')
  }

  /** Adds a namespace, and a pod of the rolling Service. */
  async add(): Promise<void> {
    const [cluster, real] = [this.#cluster, this.#real]
    const namespace = cluster.addNamespace()
    const [frontend, database] = [cluster.addWorkload(namespace, 'http'), cluster.addWorkload(namespace, 'tcp')]
    this.#callers.add(frontend)
    await Promise.all([
      cluster.allow(frontend, [real.workload, this.#rolling]),
      cluster.allow(database, [real.workload, frontend]),
      this.#allowCallers(),
      cluster.addPod(this.#rolling),
      ...numbers(REPLICAS).flatMap(() => [cluster.addPod(frontend), cluster.addPod(database)]),
    ])
    const [removeApplication] = await Promise.all([
      this.#agent.addApplication(frontend),
      real.call(frontend),
      real.call(database),
      real.acceptCallFrom(frontend),
    ])
    this.#tenants.push({ frontend, database, removeApplication })
  }

  /** Deletes the oldest namespace, and the oldest pod of the rolling Service. */
  async remove(): Promise<void> {
    const tenant = this.#tenants.shift()
    if (!tenant) return
    const { frontend, database } = tenant
    this.#callers.delete(frontend)
    await Promise.all([
      this.#allowCallers(),
      this.#cluster.deleteOldestPod(this.#rolling),
      this.#cluster.deleteWorkload(frontend),
      this.#cluster.deleteWorkload(database),
    ])
    this.#cluster.deleteNamespace(frontend.namespace)
    await tenant.removeApplication()
    await until(
      `Envoy has lost the upstream ${frontend.service}`,
      async () => !(await this.#real.hasUpstream(frontend)),
    )
  }

  async #allowCallers(): Promise<void> {
    await this.#cluster.allow(this.#real.workload, [...this.#callers])
    await this.#cluster.allow(this.#rolling, [this.#real.workload, ...this.#callers])
  }
}
