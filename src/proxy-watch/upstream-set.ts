/**
 * Builds an upstream set: the transparent proxy rules and clusters of all sidecars that may call the same services with
 * the same settings. The services of a set never change; a sidecar moves to another set (transparent-watch.ts).
 *
 * A change of endpoints replaces the affected clusters, and leaves the rules as they are.
 */
import { countRecomputation, foldCase, lazy } from '#base'
import type { ImplicitUpstream } from '#codec'
import {
  buildTransparentProxyRules,
  type CallerAddresses,
  distinctClusters,
  isPooledCluster,
  joinImplicitUpstreams,
  listenerRulesOf,
  type OutboundSettings,
  type ResolvedCluster,
  splitOutboundSettings,
  type TransparentCaller,
  type TransparentProxyInputs,
  type TransparentProxyRules,
  withUpstreamAliases,
} from '#mesh'
import { CallerAddressesWatch } from './address-watch.ts'
import { type CallableService, type CallIndex, useCallIndex } from './call-index.ts'
import { peerUpstreamsSpec } from './peer-upstreams.ts'
import { type RouteConsumer, type ServiceUpstreams, ServiceUpstreamsWatch } from './service-upstreams.ts'
import { type Builder, type Shareable, SharedBuildRef } from './shared-build.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { contentKey, Memo } from './watches.ts'

/** Everything in which the sets of two sidecars can differ, except for their tokens. */
export interface UpstreamSetArgs {
  readonly services: readonly CallableService[]
  readonly settings: OutboundSettings
  readonly caller: TransparentCaller
  /** Whether the local upstreams of `caller.service` are left out. */
  readonly excludesItself: boolean
  /** By service, where the routes differ between callers. */
  readonly consumers: readonly (readonly [string, RouteConsumer])[]
}

/** The outbound part of the proxy configs of a set's sidecars. */
export interface UpstreamSet extends Shareable {
  readonly rules: TransparentProxyRules
  /** Stays the same object while the rules change only in what address tables have. */
  readonly listenerRules: TransparentProxyRules
  /** The rules with upstream aliases. They are built only if a sidecar is in a name migration. */
  readonly migrationRules: () => TransparentProxyRules
  /** Distinct, and sorted by name. */
  readonly clusters: readonly ResolvedCluster[]
  readonly warnings: readonly string[]
}

interface Summary extends Shareable {
  readonly called: readonly ImplicitUpstream[]
  readonly warnings: readonly string[]
}

function buildRules(caller: TransparentCaller, inputs: TransparentProxyInputs) {
  const rules = buildTransparentProxyRules(caller, inputs)
  // The closure must not retain the upstreams, whose endpoints become outdated.
  const { routes } = inputs
  return { rules, migrationRules: lazy(() => withUpstreamAliases(rules, routes, caller.datacenter)) }
}

/** The watches for one set. */
export class UpstreamSetWatch implements Builder<UpstreamSet> {
  readonly #factory: WatchFactory
  readonly #args: UpstreamSetArgs
  readonly #members: readonly Pick<SharedBuildRef<unknown, ServiceUpstreams>, 'current' | 'get' | 'end'>[]
  /** The value of each member from which `#clusters` and `#summary` were built. */
  readonly #values: ServiceUpstreams[] = []
  readonly #addresses: CallerAddressesWatch
  readonly #lastAddresses = new Memo<CallerAddresses | undefined>()
  readonly #index: WatchRef<CallIndex>
  readonly #rules = new Memo<Pick<UpstreamSet, 'rules' | 'migrationRules'>>()
  #clusters: readonly ResolvedCluster[] | undefined
  #summary: Summary | undefined

  constructor(factory: WatchFactory, args: UpstreamSetArgs) {
    this.#factory = factory
    this.#args = args
    const consumers = new Map(args.consumers)
    const { general, named } = splitOutboundSettings(args.settings)
    const [generalKey, completeKey] = [contentKey(general), contentKey(args.settings)]
    const services = args.services.map(({ name: service, routes, destination, isRefused = false }) => {
      // Routes can lead to any service for which the caller has settings.
      const isGeneral = !routes && !named.has(service)
      const consumer = routes && consumers.get(service)
      const external = destination && {
        namespace: destination.namespace,
        originatesTls: destination.originatesTls,
        isRefused,
      }
      return new SharedBuildRef(factory, {
        builder: ServiceUpstreamsWatch,
        key: JSON.stringify(['service', service, isGeneral ? generalKey : completeKey, consumer, external]),
        args: { service, settings: isGeneral ? general : args.settings, consumer, external },
      })
    })
    this.#members = [...services, new SharedBuildRef(factory, peerUpstreamsSpec(args.settings))]
    this.#index = useCallIndex(factory)
    const onAddresses = (isUrgent?: boolean) => {
      this.#lastAddresses.end()
      factory.notify(isUrgent)
    }
    this.#addresses = new CallerAddressesWatch(factory.withOnChange(onAddresses), args.caller.cluster)
  }

  async build(): Promise<UpstreamSet> {
    await this.#updateMembers()
    const inputs = lazy(() => this.#inputs())
    this.#clusters ??= distinctClusters({ transparent: inputs(), upstreams: [] })
    this.#summary ??= {
      called: [...new Set(inputs().routes.flatMap(({ called, clusterSet }) => (clusterSet ? [] : called)))],
      warnings: [...new Set(this.#values.flatMap(({ warnings }) => warnings))],
      needsToken: this.#values.some(({ needsToken }) => needsToken),
    }
    const { called, warnings, needsToken } = this.#summary
    const addresses = this.#lastAddresses.get([called], () => this.#addressesOf(called))
    const built = this.#rules.get([this.#summary, addresses], () => {
      countRecomputation(this.#factory.dependencies.metrics, 'upstream_set')
      return buildRules(this.#args.caller, { ...inputs(), addresses })
    })
    const listenerRules = listenerRulesOf(built.rules)
    return { ...built, listenerRules, clusters: this.#clusters, warnings, needsToken }
  }

  end(): void {
    for (const member of this.#members) member.end()
    this.#addresses.end()
    this.#index.end()
  }

  #addressesOf(Upstreams: readonly ImplicitUpstream[]): CallerAddresses {
    const callable = new Set(this.#args.services.flatMap(({ name, isRefused }) => (isRefused ? [] : name)))
    const isDenied = (service: string) =>
      !callable.has(foldCase(service)) && this.#factory.allows.serviceRead(service) && this.#index.part.offers(service)
    return this.#addresses.get({ Upstreams, isDenied })
  }

  async #updateMembers(): Promise<void> {
    const builds: Promise<readonly [number, ServiceUpstreams]>[] = []
    this.#members.forEach((member, at) => {
      const { current } = member
      if (!current || current !== this.#values[at]) builds.push(member.get().then((value) => [at, value]))
    })
    const replaced = new Map<ResolvedCluster, ResolvedCluster>()
    for (const [at, after] of await Promise.all(builds)) {
      const before = this.#values[at]
      this.#values[at] = after
      if (before?.structure !== after.structure) this.#summary = undefined
      if (!before || !this.#summary || !collectReplacements(before, after, replaced)) this.#clusters = undefined
    }
    if (this.#clusters && replaced.size > 0)
      this.#clusters = Object.freeze(this.#clusters.map((cluster) => replaced.get(cluster) ?? cluster))
  }

  #inputs(): TransparentProxyInputs {
    const { caller, excludesItself } = this.#args
    const isItself = ({ Service, Datacenter }: ImplicitUpstream) =>
      Datacenter === caller.datacenter && foldCase(Service) === foldCase(caller.service)
    return joinImplicitUpstreams(this.#values, caller.datacenter, (called) => !excludesItself || !isItself(called))
  }
}

/** Maps each changed cluster to its successor. Returns false if the list of clusters must be assembled again. */
function collectReplacements(
  before: ServiceUpstreams,
  after: ServiceUpstreams,
  replaced: Map<ResolvedCluster, ResolvedCluster>,
): boolean {
  const clustersOf = ({ upstreams }: ServiceUpstreams) => upstreams.flatMap(({ clusters }) => clusters)
  const [old, next] = [clustersOf(before), clustersOf(after)]
  if (old.length !== next.length) return false
  for (const [at, cluster] of old.entries()) {
    const successor = next[at]!
    if (successor.Name !== cluster.Name || isPooledCluster(successor) !== isPooledCluster(cluster)) return false
    if (successor !== cluster) replaced.set(cluster, successor)
  }
  return true
}
