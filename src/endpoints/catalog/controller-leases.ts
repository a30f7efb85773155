/**
 * RPC operations for the leases of Kubernetes controllers. controller-tracker.ts has the rules.
 */
import {
  ControllerGrant,
  ControllerLease,
  type ControllerRenewal,
  ControllerRenewalRequest,
  ControllersReply,
  ControllersRequest,
} from '#codec'
import { CLUSTER_LIMITS, CONTROLLER_LEASE, isClusterName } from '#mesh'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { type CallContext, defineCallOperation, defineWriteOperation } from '../operation.ts'
import type { ControllerTracker } from './controller-tracker.ts'
import { holdsName, invalidCluster } from './kubernetes-clusters.ts'

function trackerOf({ ports }: CallContext): ControllerTracker {
  const tracker = ports.controllers?.()
  if (tracker === undefined) throw endpointError('NO_CLUSTER_LEADER', {})
  return tracker
}

/** @throws KUBERNETES_CLUSTER_INVALID */
function requestedLease(renewal: ControllerRenewal): ControllerLease {
  const { Cluster, Pod, Releases, CaughtUp, Obstacle } = renewal
  const { maxItems, maxText } = CONTROLLER_LEASE
  const [terms, watches] = [renewal.Terms ?? [], renewal.FailingWatches ?? []]
  const Term = terms.at(-1)
  if (Cluster.Name !== '' && !isClusterName(Cluster.Name)) throw invalidCluster('Name must be empty or a DNS label')
  if (!Term?.ID || Pod === '') throw invalidCluster('a lease needs a pod and a term')
  const texts = [Pod, CaughtUp, Obstacle, ...[...terms, ...watches, Cluster].flatMap(Object.values)]
  if (Math.max(terms.length, watches.length) > maxItems || texts.some((text) => String(text).length > maxText))
    throw invalidCluster(`a lease's lists have at most ${maxItems} items, and its texts ${maxText} characters`)
  return ControllerLease.of({ Cluster: Cluster.Name, Pod, Term, IsReleased: Releases })
}

/** Acquires, renews or releases a lease. A renewal does not touch the store. */
export const renewControllerLease = defineWriteOperation({
  name: 'Hanse.ControllerRenew',
  args: ControllerRenewalRequest,
  reply: ControllerGrant,
  scope: 'datacenter',
  onLeader: true,
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
  async run(context, { Renewal }) {
    const [asked, tracker] = [requestedLease(Renewal), trackerOf(context)]
    const decide = (tx: ReadTx) => {
      const stored = tx.controllerLeases.get(asked.Cluster)
      // A restore can drop the claim of a cluster that is at work.
      const isKnown = asked.Cluster === '' || holdsName(tx, Renewal.Cluster) || stored !== undefined
      if (!isKnown && tx.controllerLeases.all().length >= CLUSTER_LIMITS.clusters)
        throw invalidCluster(`the datacenter has reached the limit of ${CLUSTER_LIMITS.clusters} clusters`)
      return { stored, lease: tracker.decide(stored, asked, Renewal) }
    }
    const { stored, lease } = context.state.read(decide).value
    if (lease === stored) return tracker.record(lease, Renewal)
    if (stored === undefined && asked.IsReleased) return ControllerGrant.of()
    const written = await context.state.write((tx) => {
      const decided = decide(tx).lease
      tx.putControllerLease(decided)
      return decided
    })
    return tracker.record(written.value, Renewal)
  },
})

/** Lists the controllers, sorted by cluster. */
export const listControllers = defineCallOperation({
  name: 'Hanse.ControllerList',
  args: ControllersRequest,
  reply: ControllersReply,
  scope: 'datacenter',
  onLeader: true,
  authorize({ CatchUp }, permissions) {
    permissions.need(permissions.allows.operatorRead(), 'operator:read')
    // Catching up puts load on the cluster's API server. A token that may deny any call must be able to confirm that.
    if (CatchUp && !permissions.allows.intentionWrite('*'))
      permissions.need(permissions.allows.operatorWrite(), 'operator:write')
  },
  async run(context, { CatchUp, Cluster, MaxAgeMs }) {
    const tracker = trackerOf(context)
    const leases = context.state.read((tx) => tx.controllerLeases.all()).value
    const awaited = CatchUp && leases.find((lease) => lease.Cluster === Cluster)
    if (awaited) tracker.requestCatchUp(awaited, Math.max(0, MaxAgeMs))
    return ControllersReply.of({ Controllers: leases.map((lease) => tracker.statusOf(lease)) })
  },
})
