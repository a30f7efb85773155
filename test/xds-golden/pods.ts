/**
 * Turns Kubernetes workloads into the writes and Envoys of a scenario.
 */
import type { TestCluster } from '../../src/kubernetes/registration/testing/cluster-fixture.ts'
import { deploy, type Workload } from '../../src/kubernetes/registration/testing/workloads-fixture.ts'
import { currentEnvoy, withPodRules } from '../xds-diff/envoys.ts'
import type { EnvoySettings, Write } from '../xds-diff/scenario.ts'

type Inputs = Parameters<typeof deploy>

/** The registrations and records that the controller has written for some workloads. */
export class Deployed {
  readonly #cluster: TestCluster

  constructor(workloads: Inputs[0], settings: Inputs[1] = {}, before?: Inputs[2]) {
    this.#cluster = deploy(workloads, settings, before)
  }

  get #registrations() {
    return [...this.#cluster.registered.values()].flat()
  }

  get records() {
    return [...this.#cluster.published.values()].flat()
  }

  /** @param before - an earlier state, whose other registrations and records are deleted */
  writes(before: Deployed = this): Write[] {
    const ids = this.#registrations.map(({ Service }) => Service.ID)
    const gone = before.#registrations.filter(({ Service }) => !ids.includes(Service.ID))
    const Delete = before.records.map(({ ID }) => ID).filter((id) => !this.records.some(({ ID }) => ID === id))
    return [
      ...this.#registrations.map((body): Write => ({ type: 'register', body })),
      { type: 'services', body: { Put: this.records, Delete } },
      ...gone.map(({ Node, Service }): Write => ({ type: 'deregister', body: { Node, ServiceID: Service.ID } })),
    ]
  }

  sidecarOf({ name }: Workload): EnvoySettings {
    const { Node, Service } = this.#cluster.registered.get(name)!.find((each) => each.Service['Kind'])!
    return withPodRules(currentEnvoy(Service.ID, { node: Node }))
  }
}
