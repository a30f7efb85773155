/**
 * The pods that Consul's chart injected and registered before its datacenter was imported.
 *
 * Such a pod keeps its registration, which has details that the controller cannot derive from the pod, such as the ports of its
 * rewritten probes. The controller only mirrors the pod's readiness in its checks, and deregisters it like any other pod.
 */
import { encodePathSegment, type HttpClient, nonNullList } from '#client'
import { HealthCheck } from '#codec'
import { POD_UID_META_KEY } from '#mesh'
import { isPodReady } from '../api/resources.ts'
import { serverAddressFlagOf } from './pod-authorization.ts'
import { shouldRegisterPod } from './pod-plan.ts'
import { type MeshPod, namespacedNameOf, podIPsOf } from './trimmed-objects.ts'

/** A pod's instance in the catalog that this controller has not written. */
interface UnknownInstance {
  readonly ID: string
  readonly Address: string
  readonly CreateIndex: number
  readonly Meta: Readonly<Record<string, string>> | null
}

const isInjectedByConsul = (pod: MeshPod): boolean => shouldRegisterPod(pod) && serverAddressFlagOf(pod) === undefined
const statusOf = (pod: MeshPod) =>
  isPodReady(pod) && pod.metadata.deletionTimestamp === undefined ? 'passing' : 'critical'

export class InheritedPods {
  readonly #pods: () => readonly MeshPod[]
  readonly #podOf: (uid: string) => MeshPod | undefined
  /** The checks of each inherited pod, by pod UID. Those of its oldest instance come first. */
  #checks = new Map<string, readonly HealthCheck[]>()

  /** @param pods - lists the injected pods */
  constructor(
    pods: () => readonly MeshPod[] = () => [],
    podOf: (uid: string) => MeshPod | undefined = () => undefined,
  ) {
    this.#pods = pods
    this.#podOf = podOf
  }

  /** Starts to collect the inherited pods during a read of the catalog. */
  beginRead() {
    const pods = new Map(
      this.#pods()
        .filter(isInjectedByConsul)
        .map((pod) => [namespacedNameOf(pod), pod]),
    )
    const found = new Map<string, { readonly index: number; readonly checks: readonly HealthCheck[] }[]>()
    // Consul's older charts record no UID. The address then distinguishes the pods of a StatefulSet, whose names are reused.
    const uidOf = ({ Address, Meta }: UnknownInstance): string | undefined => {
      const pod = pods.get(`${Meta?.['k8s-namespace']}/${Meta?.['pod-name']}`)
      const uid = pod?.metadata.uid
      return pod && (Meta?.[POD_UID_META_KEY] ?? uid) === uid && podIPsOf(pod).includes(Address) ? uid : undefined
    }
    return {
      uidOf,
      /** Reads the checks of one node's inherited instances. @throws the servers' errors */
      async add(client: HttpClient, node: string, instances: readonly UnknownInstance[]): Promise<void> {
        if (!instances.some(uidOf)) return
        const path = `/v1/health/node/${encodePathSegment(node)}`
        const checks = Map.groupBy(await client.get({ path, kind: nonNullList(HealthCheck) }), (each) => each.ServiceID)
        for (const instance of instances) {
          const uid = uidOf(instance)
          // The checks of maintenance mode have the prefix "_", and belong to the operator.
          const own = checks.get(instance.ID)?.filter(({ CheckID }) => !CheckID.startsWith('_')) ?? []
          if (uid !== undefined)
            found.set(uid, [...(found.get(uid) ?? []), { index: instance.CreateIndex, checks: own }])
        }
      },
      /**
       * A pod's oldest instance decides whether it is inherited, because any service can add instances that name the pod.
       * @param firstWritten - by pod UID, the lowest CreateIndex of the instances with this controller's hash
       * @returns the inherited pods, whose checks may be out of date
       */
      finish: (firstWritten: ReadonlyMap<string, number>): ReadonlySet<string> => {
        this.#checks = new Map()
        for (const [uid, instances] of found) {
          instances.sort((a, b) => a.index - b.index)
          if (instances.some(({ index }) => index < (firstWritten.get(uid) ?? Infinity)))
            this.#checks.set(
              uid,
              instances.flatMap(({ checks }) => checks),
            )
        }
        return new Set(this.#checks.keys())
      },
    }
  }

  /**
   * Sets an inherited pod's checks to its readiness.
   * @returns false if the pod is not inherited, or has finished
   */
  async mirrorReadiness(uid: string, transact: (operations: readonly object[]) => Promise<void>): Promise<boolean> {
    const [checks, pod] = [this.#checks.get(uid), this.#podOf(uid)]
    if (checks === undefined || pod === undefined || !isInjectedByConsul(pod)) return false
    const Status = statusOf(pod)
    if (checks.every((check) => check.Status === Status)) return true
    const setStatus = (status: string) =>
      this.#checks.set(
        uid,
        checks.map((check) => ({ ...check, Status: status })),
      )
    const Output = Status === 'passing' ? 'The pod is ready' : 'The pod is not ready'
    // Until the response arrives, it is unknown which status the catalog holds.
    setStatus('')
    // One transaction per instance, so that the removal of an added instance cannot block the pod's own checks.
    for (const same of Map.groupBy(checks, ({ Node, ServiceID }) => `${Node}/${ServiceID}`).values()) {
      await transact(
        same.map(({ Node, CheckID, Name, Type, ServiceID }) => ({
          Check: { Verb: 'set', Check: { Node, CheckID, Name, Type, ServiceID, Status, Output } },
        })),
      )
    }
    setStatus(Status)
    return true
  }
}
