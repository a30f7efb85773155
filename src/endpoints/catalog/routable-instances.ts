/**
 * Hanse.RoutableInstances: a long poll with which a server of another datacenter watches the healthy instances of all
 * services that its proxies call here.
 *
 * The caller's server certificate authorizes the call, because a pod's token is valid only in its own datacenter. The
 * reply therefore has only keys and weights, and the request cannot contain a filter expression.
 */
import { hash } from 'node:crypto'
import { HanseError, InterruptibleSleep } from '#base'
import {
  type ChangedTarget,
  QueryOptions,
  type RoutableInstance,
  RoutableInstancesReply,
  RoutableInstancesRequest,
  type WatchedTarget,
} from '#codec'
import { acceptsInstanceSni, instanceKey, instancesToEndpoints, sidecarServesNamedPort } from '#mesh'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { checkServiceNodeFilterFields } from '../filter-fields.ts'
import { satisfiesConsistencyMode } from '../freshness.ts'
import { ANY_DATACENTER, defineCallOperation } from '../operation.ts'
import { applyFilterExpression } from '../selection.ts'
import { listMeshCapableInstances } from './gateway-links.ts'

/** The limits of one call. Beyond them, mesh gateways choose the instances. */
export const ROUTABLE_INSTANCE_LIMITS = {
  targets: 4_096,
  instancesPerTarget: 1_024,
  /** A reply is cut after the target that exceeds this number. The next call returns the remaining targets. */
  instancesPerReply: 16_384,
  /** Short, so that the caller soon notices when its knowledge is stale. */
  waitMs: 2_000,
} as const

/** Returns the targets that have changed. If there is none, waits briefly for a change. */
export const watchRoutableInstances = defineCallOperation({
  name: 'Hanse.RoutableInstances',
  args: RoutableInstancesRequest,
  reply: RoutableInstancesReply,
  scope: 'datacenter',
  callers: () => ANY_DATACENTER,
  publicReason: 'only servers may call it, and it reveals only how many instances their mesh traffic can reach',
  async run({ state, clock, ports, signal }, { Targets }) {
    const { targets: limit, waitMs } = ROUTABLE_INSTANCE_LIMITS
    if (!Targets?.length) return RoutableInstancesReply.of()
    if (Targets.length > limit) throw endpointError('INVALID_REQUEST', { text: `More than ${limit} targets` })
    if (!satisfiesConsistencyMode(ports.freshness, QueryOptions.of())) await state.consistent()
    const read = () => state.read((tx) => RoutableInstancesReply.of({ Changed: changedTargets(tx, Targets) }))
    const { value, watch } = read()
    if (value.Changed?.length) return value
    const pause = new InterruptibleSleep(clock)
    const unwatch = watch.onFire(() => pause.end())
    await pause.wait(waitMs, signal() ?? new AbortController().signal).finally(unwatch)
    return watch.fired ? read().value : value
  },
})

function changedTargets(tx: ReadTx, targets: readonly WatchedTarget[]): ChangedTarget[] {
  const changed: ChangedTarget[] = []
  let count = 0
  for (const [Position, target] of targets.entries()) {
    const Instances = healthyInstances(tx, target)
    const Version = hash('sha256', JSON.stringify(Instances), 'base64').slice(0, 12)
    if (Version === target.Version) continue
    changed.push({ Position, Version, Routable: Instances !== null, Instances })
    count += Instances?.length ?? 0
    if (count > ROUTABLE_INSTANCE_LIMITS.instancesPerReply) break
  }
  return changed
}

/** Selects the same instances as a mesh gateway does for the target's SNI. Returns null if callers cannot choose. */
function healthyInstances(tx: ReadTx, { Service, Subset, Port }: WatchedTarget): RoutableInstance[] | null {
  const resolver = tx.configEntries.get('service-resolver', Service)
  const name = Subset || (Port === '' && resolver?.DefaultSubset) || ''
  const subsets = resolver?.Subsets ?? {}
  const subset = Object.hasOwn(subsets, name) ? subsets[name] : undefined
  // The subset may not have been replicated to this datacenter yet.
  if (name !== '' && !subset) return null
  const all = listMeshCapableInstances(tx, Service)
  if (!all.every(acceptsInstanceSni)) return null
  try {
    const selected = applyFilterExpression(all, subset?.Filter ?? '', checkServiceNodeFilterFields)
    const serving = selected.filter((each) => sidecarServesNamedPort(each.Service, Port))
    const healthy = instancesToEndpoints(serving, 'plain', subset?.OnlyPassing ?? false).filter((each) => each.Healthy)
    if (healthy.length > ROUTABLE_INSTANCE_LIMITS.instancesPerTarget) return null
    return healthy.map((each) => ({ Key: instanceKey(each), Weight: each.Weight }))
  } catch (error) {
    // One invalid filter must not fail the other targets.
    if (error instanceof HanseError) return null
    throw error
  }
}
