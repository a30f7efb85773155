/**
 * Selects the upstream set (upstream-set.ts) for the sidecars of one service in transparent proxy mode.
 *
 * The choice depends on the services that they may call (call-index.ts) and on their outbound settings. Their name and
 * namespace count only where these change the result, so that sidecars of different services can share a set.
 */
import { foldCase } from '#base'
import { readEgressMode, readNameServers, readOwnServiceCalls } from '#endpoints'
import { outboundSettingsOf, sidecarPodNamespace, transparentCallerOf, type UpstreamContext } from '#mesh'
import type { ReadTx } from '#state'
import { type CallableService, type CallableServices, type CallIndex, useCallIndex } from './call-index.ts'
import type { ProxyWatchServer } from './dependencies.ts'
import { plaintextCallPredicate } from './plaintext-calls.ts'
import { type BuildSpec, SharedBuildRef } from './shared-build.ts'
import type { WatchRef } from './shared-watches.ts'
import { type UpstreamSet, type UpstreamSetArgs, UpstreamSetWatch } from './upstream-set.ts'
import type { WatchFactory } from './watch-factory.ts'
import { contentKey, type StateWatch, type WatchHandle } from './watches.ts'

type SetSpec = BuildSpec<UpstreamSetArgs, UpstreamSet>

/** How often one build follows changes that arrive while it runs. */
const MAX_ATTEMPTS = 3

/** The watches for the implicit upstreams of one service's sidecars. */
export class ImplicitUpstreamsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #setFactory: WatchFactory
  readonly #service: string
  readonly #index: WatchRef<CallIndex>
  readonly #subscription: WatchHandle
  readonly #spec: StateWatch<SetSpec>
  #callable: WatchRef<CallableServices> | undefined
  #isCallableOutdated = false
  #set: SharedBuildRef<UpstreamSetArgs, UpstreamSet> | undefined

  /** @param setFactory - hears of changes within the selected set, whereas `factory` hears of those of the selection */
  constructor(factory: WatchFactory, service: string, setFactory: WatchFactory) {
    this.#setFactory = setFactory
    this.#factory = factory
    this.#service = service
    this.#spec = factory.stateWatch()
    this.#index = useCallIndex(factory)
    this.#subscription = this.#index.part.subscribe(service, () => {
      this.#isCallableOutdated = true
      factory.notify()
    })
  }

  /** The set that get() selected last, if it needs no build. */
  get current(): UpstreamSet | undefined {
    return this.#set?.current
  }

  /** @param context - the same object while it is unchanged */
  async get(context: UpstreamContext): Promise<UpstreamSet> {
    for (let attempt = 1; ; attempt++) {
      const spec = this.#select(context)
      const before = this.#set
      const ref = before?.key === spec.key ? before : new SharedBuildRef(this.#setFactory, spec)
      this.#set = ref
      try {
        const set = ref.current ?? (await ref.get())
        // An outdated set would treat a new service, or a new route's backend, as denied.
        if (attempt === MAX_ATTEMPTS || this.#select(context).key === spec.key) return set
      } finally {
        // Only now, so that the watches that both sets use keep their state.
        if (before !== ref) before?.end()
      }
    }
  }

  end(): void {
    for (const part of [this.#set, this.#spec, this.#callable, this.#subscription, this.#index]) part?.end()
  }

  #select(context: UpstreamContext): SetSpec {
    if (!this.#callable || this.#isCallableOutdated) {
      const before = this.#callable
      this.#callable = this.#index.part.callableBy(this.#service)
      this.#isCallableOutdated = false
      before?.end()
    }
    const callable = this.#callable.part
    return this.#spec.get([context, callable], (tx) => readSetSpec(tx, context, callable, this.#factory.here))
  }
}

function readSetSpec(
  tx: ReadTx,
  context: UpstreamContext,
  callable: CallableServices,
  { defaultAllow }: ProxyWatchServer,
): SetSpec {
  const { proxy, datacenter } = context
  const egress = readEgressMode(tx, proxy)
  const caller = transparentCallerOf(context, egress, egress === 'enforce' ? readNameServers(tx, proxy) : [])
  const own = readOwnServiceCalls(tx, { source: caller.service, datacenter, defaultAllow }, caller.isPod)
  const folded = foldCase(caller.service)
  const isNamed =
    (own.isExcluded || own.isDialedDirectly || caller.bypassesOwnService) &&
    callable.services.some(({ name }) => name === folded)
  const namespace = sidecarPodNamespace(proxy)
  // Audit mode must fail no allowed call, whichever of a Destination's resources is applied first.
  const isUsed = ({ destination: each, isRefused }: CallableService) =>
    !each || ([namespace, ''].includes(each.namespace) && (isRefused || !each.awaitsGateway || egress !== 'audit'))
  const specific = callable.callerSpecific.filter(isUsed)
  const consumers = specific.map(({ name, routes }) => {
    const consumer = {
      namespace: routes?.consumerNamespaces.includes(namespace) ? namespace : '',
      plaintextBackends:
        routes?.plaintextBackends.filter(plaintextCallPredicate(tx, context, defaultAllow, name)) ?? [],
    }
    return [name, consumer] as const
  })
  const options = {
    settings: outboundSettingsOf(context),
    caller: isNamed ? caller : { ...caller, service: '', bypassesOwnService: false },
    excludesItself: isNamed && own.isExcluded,
    consumers,
  }
  const key = `upstream set ${contentKey([callable.id, options])}`
  const services =
    specific.length < callable.callerSpecific.length ? callable.services.filter(isUsed) : callable.services
  return { builder: UpstreamSetWatch, key, args: { ...options, services } }
}
