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
import {
  acceptsInstanceSni,
  filterForUnsplitCalls,
  instanceKey,
  instancesToEndpoints,
  sidecarServesNamedPort,
} from '#mesh'
import type { ReadTx, Watch } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { endpointError } from '../errors.ts'
import { checkServiceNodeFilterFields } from '../filter-fields.ts'
import { satisfiesConsistencyMode } from '../freshness.ts'
import { ANY_DATACENTER, type CallContext, defineCallOperation } from '../operation.ts'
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
  async run(context, { Targets }) {
    const { state, clock, ports, metrics, signal } = context
    const { targets: limit, waitMs } = ROUTABLE_INSTANCE_LIMITS
    if (!Targets?.length) return RoutableInstancesReply.of()
    if (Targets.length > limit) throw endpointError('INVALID_REQUEST', { text: `More than ${limit} targets` })
    if (Targets.length === limit) metrics.count('hanse.catalog.limit_reached', 1, { limit: 'watched_targets' })
    if (!satisfiesConsistencyMode(ports.freshness, QueryOptions.of())) await state.consistent()
    const { Changed, watches } = changedTargets(context, Targets)
    if (Changed.length > 0) return { Changed }
    const pause = new InterruptibleSleep(clock)
    const cancels = watches.map((watch) => watch.onFire(() => pause.end()))
    try {
      await pause.wait(waitMs, signal() ?? new AbortController().signal)
      return { Changed: watches.some(({ fired }) => fired) ? changedTargets(context, Targets).Changed : [] }
    } finally {
      for (const cancel of cancels) cancel()
    }
  },
})

type Context = Pick<CallContext, 'state' | 'metrics' | 'limitedLog'>

/** The version of each polled target. All other servers repeat their polls all the time, and few targets change. */
const versions = new WeakMap<Context['state'], Map<string, { readonly version: string; readonly watch: Watch }>>()
const MAX_CACHED_VERSIONS = 4 * ROUTABLE_INSTANCE_LIMITS.targets
/** Longer than any SNI. */
const MAX_CACHED_KEY_LENGTH = 300

function changedTargets(context: Context, targets: readonly WatchedTarget[]) {
  const { state } = context
  if ((versions.get(state)?.size ?? Infinity) > MAX_CACHED_VERSIONS) versions.set(state, new Map())
  const cache = versions.get(state)!
  const Changed: ChangedTarget[] = []
  const watches: Watch[] = []
  let count = 0
  for (const [Position, target] of targets.entries()) {
    const key = JSON.stringify([target.Service, target.Subset, target.Port])
    const cached = cache.get(key)
    if (cached?.version === target.Version && !cached.watch.fired) {
      watches.push(cached.watch)
      continue
    }
    const { value, watch } = state.read((tx) => endpointsOf(tx, target))
    const healthy = value?.flatMap((each) => (each.Healthy ? { Key: instanceKey(each), Weight: each.Weight } : []))
    const Instances = withinLimit(context, target.Service, healthy ?? null)
    const IsDown = Instances?.length === 0 && !value?.some(({ Terminating }) => Terminating)
    const Version = IsDown ? 'down' : hash('sha256', JSON.stringify(Instances), 'base64').slice(0, 12)
    if (key.length <= MAX_CACHED_KEY_LENGTH) cache.set(key, { version: Version, watch })
    watches.push(watch)
    if (Version === target.Version) continue
    Changed.push({ Position, Version, Routable: Instances !== null, Instances, IsDown })
    count += healthy?.length ?? 0
    if (count > ROUTABLE_INSTANCE_LIMITS.instancesPerReply) break
  }
  return { Changed, watches }
}

function withinLimit({ metrics, limitedLog }: Context, service: string, instances: RoutableInstance[] | null) {
  const { instancesPerTarget: limit } = ROUTABLE_INSTANCE_LIMITS
  if (!instances || instances.length <= limit) return instances
  metrics.count('hanse.catalog.limit_reached', 1, { limit: 'routable_instances' })
  const message = 'a service has too many instances to list for other datacenters: the mesh gateways balance its calls'
  limitedLog.warn('routable instances', message, { service, limit })
  return null
}

/** Selects the same instances as a mesh gateway does for the target's SNI. Returns null if callers cannot choose. */
function endpointsOf(tx: ReadTx, { Service, Subset, Port }: WatchedTarget) {
  const entries = configEntrySourceForReads(tx)
  const resolver = entries.get('service-resolver', Service)
  const name = Subset || (Port === '' && resolver?.DefaultSubset) || ''
  const subsets = resolver?.Subsets ?? {}
  const subset = Object.hasOwn(subsets, name) ? subsets[name] : undefined
  // The subset may not have been replicated to this datacenter yet.
  if (name !== '' && !subset) return null
  const all = listMeshCapableInstances(tx, Service)
  if (!all.every(acceptsInstanceSni)) return null
  try {
    const filter = subset?.Filter ?? filterForUnsplitCalls(entries, Service)
    const selected = applyFilterExpression(all, filter, checkServiceNodeFilterFields)
    const serving = selected.filter((each) => sidecarServesNamedPort(each.Service, Port))
    return instancesToEndpoints(serving, 'plain', subset?.OnlyPassing ?? false)
  } catch (error) {
    // One invalid filter must not fail the other targets.
    if (error instanceof HanseError) return null
    throw error
  }
}
