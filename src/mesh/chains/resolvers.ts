/**
 * Resolver nodes of a discovery chain: resolves a name to a target through redirects and default subsets, and adds its
 * failover targets.
 */
import {
  DiscoveryGraphNode,
  DiscoveryResolver,
  DiscoveryTarget,
  MeshGatewayMode,
  type ResolverFailover,
  ResolverSubset,
  type ServiceResolver,
} from '#codec'
import { LOCALITY_MODES } from '../entries/resolver.ts'
import { type DiscoveryTargetRef, discoveryTargetId, serviceSni } from '../names.ts'
import type { ChainCompileContext } from './context.ts'
import { sizeOf, TARGET_BYTES } from './size.ts'

/** Matches the name formats of namedPortSni() and externalDestinationSni(). */
const RESERVED_NAME = /^(?:[^.]+\.port|destination\.[^.]+)\../
const DOTTED_PREFIX = 'service~'

/** Collects a chain's resolver nodes and their targets. */
export class ResolverNodeBuilder {
  readonly nodes = new Map<string, DiscoveryGraphNode>()
  readonly targets = new Map<string, DiscoveryTarget>()
  readonly #context: ChainCompileContext

  constructor(context: ChainCompileContext) {
    this.#context = context
  }

  /**
   * Returns the key of the resolver node for a service or subset in this datacenter, creating the node if necessary.
   */
  nodeFor(service: string, subset: string): string {
    const { datacenter } = this.#context.request
    const target = this.#resolve({ service, subset, datacenter, peer: '' })
    if (this.#isUnroutable(target)) {
      this.#context.fail(
        `the gateways of datacenter ${JSON.stringify(target.datacenter)} do not know the subset ${JSON.stringify(target.subset)} of ${JSON.stringify(target.service)}: define it there first`,
      )
    }
    const id = this.#idOf(target)
    const key = `resolver:${id}`
    if (!this.nodes.has(key)) this.nodes.set(key, this.#node(id, target))
    return key
  }

  #isUnroutable(name: DiscoveryTargetRef): boolean {
    return name.subset !== '' && name.peer === '' && this.#context.source.isUnroutable?.(name) === true
  }

  #idOf(name: DiscoveryTargetRef): string {
    return `${this.#prefixOf(name)}${discoveryTargetId(name)}`
  }

  /**
   * Returns a prefix that disambiguates a service name with dots. For example, the service `v1.web` is spelled like the
   * subset `v1` of `web`; named ports and destinations can collide in the same way. Without the prefix, a proxy would
   * use one cluster for both targets and misroute their traffic.
   */
  #prefixOf({ service, subset }: DiscoveryTargetRef): string {
    const dot = service.indexOf('.')
    if (dot < 0) return ''
    if (RESERVED_NAME.test(subset === '' ? service : `${subset}.${service}`)) return DOTTED_PREFIX
    const parent = subset === '' ? this.#context.source.get('service-resolver', service.slice(dot + 1)) : undefined
    return Object.hasOwn(parent?.Subsets ?? {}, service.slice(0, dot)) ? DOTTED_PREFIX : ''
  }

  #node(id: string, target: DiscoveryTargetRef): DiscoveryGraphNode {
    const entry = target.peer === '' ? this.#context.source.get('service-resolver', target.service) : undefined
    this.#addTarget(target, entry)
    this.#context.charge(TARGET_BYTES + sizeOf(entry?.LoadBalancer))
    const failover = entry === undefined ? [] : this.#failoverTargets(id, target, entry)
    return DiscoveryGraphNode.of({
      Type: 'resolver',
      Name: id,
      Resolver: DiscoveryResolver.of({
        ConnectTimeout: this.#context.connectTimeoutNs(entry?.ConnectTimeout ?? 0),
        RequestTimeout: entry?.RequestTimeout ?? 0,
        Default: entry === undefined || isEmptyResolver(entry),
        Target: id,
        Failover: failover.length === 0 ? null : { Targets: failover, Policy: null, Regions: null },
      }),
      LoadBalancer: entry?.LoadBalancer ?? null,
    })
  }

  /** Follows redirects, then the default subset. */
  #resolve(asked: DiscoveryTargetRef): DiscoveryTargetRef {
    const path = new Set([discoveryTargetId(asked)])
    for (let name = asked; ;) {
      if (name.peer !== '') return name
      this.#context.visit(name.service)
      const entry = this.#context.source.get('service-resolver', name.service)
      const next = entry?.Redirect ? redirected(name, entry.Redirect) : name
      const id = discoveryTargetId(next)
      if (id === discoveryTargetId(name)) return this.#withSubset(name, entry)
      if (path.has(id)) this.#context.fail(`detected circular resolver redirect: [${[...path, id].join(' -> ')}]`)
      path.add(id)
      this.#context.charge(id.length)
      name = next
    }
  }

  #withSubset(name: DiscoveryTargetRef, entry: ServiceResolver | undefined): DiscoveryTargetRef {
    const subset = name.subset === '' ? (entry?.DefaultSubset ?? '') : name.subset
    if (subset !== '' && !Object.hasOwn(entry?.Subsets ?? {}, subset)) {
      this.#context.fail(
        `service ${JSON.stringify(name.service)} does not have a subset named ${JSON.stringify(subset)}`,
      )
    }
    const target = { ...name, subset }
    // The other datacenter then applies a default subset of its own, if it has one.
    return name.subset === '' && this.#isUnroutable(target) ? name : target
  }

  #failoverTargets(id: string, target: DiscoveryTargetRef, entry: ServiceResolver): string[] {
    const policies = entry.Failover ?? {}
    const policy = Object.hasOwn(policies, target.subset) ? policies[target.subset] : policies['*']
    if (policy === undefined) return []
    const ids = new Set<string>()
    for (const asked of failoverNames(target, policy)) {
      this.#context.charge(TARGET_BYTES)
      const resolved = this.#resolve(asked)
      // Calls to a subset that the target's gateways lack would fail. A default subset applies only where it is known.
      const isCarriedOver = resolved.subset === target.subset && resolved.subset === entry.DefaultSubset
      if (this.#isUnroutable(resolved) && !isCarriedOver) continue
      const name = this.#isUnroutable(resolved) ? { ...resolved, subset: '' } : resolved
      const other = this.#idOf(name)
      if (other === id || ids.has(other)) continue
      ids.add(other)
      this.#addTarget(name, name.peer === '' ? this.#context.source.get('service-resolver', name.service) : undefined)
    }
    return [...ids]
  }

  #addTarget(name: DiscoveryTargetRef, entry: ServiceResolver | undefined): void {
    const id = this.#idOf(name)
    if (this.targets.has(id)) return
    const { source, request } = this.#context
    const defaults = source.get('service-defaults', name.service)
    const everyone = source.get('proxy-defaults', 'global')
    const mode = defaults?.MeshGateway.Mode || everyone?.MeshGateway.Mode || ''
    const sni = name.peer === '' ? serviceSni(request.trustDomain, name) : ''
    const external = name.peer === '' ? (defaults?.ExternalSNI ?? '') : ''
    const Mode = entry?.PrioritizeByLocality?.Mode || everyone?.PrioritizeByLocality?.Mode || ''
    const Subset = entry?.Subsets?.[name.subset] ?? ResolverSubset.of()
    this.#context.charge(id.length + external.length + sizeOf(Subset))
    this.targets.set(
      id,
      DiscoveryTarget.of({
        ConnectTimeout: this.#context.connectTimeoutNs(entry?.ConnectTimeout ?? 0),
        ID: id,
        Service: name.service,
        ServiceSubset: name.subset,
        Namespace: 'default',
        Partition: 'default',
        Datacenter: name.peer === '' ? name.datacenter : '',
        Peer: name.peer,
        // Mesh gateways cannot route the SNI of an external service, so the service is dialed directly, whatever mode
        // is configured.
        MeshGateway: MeshGatewayMode.of({ Mode: external === '' ? this.#context.meshGatewayMode(mode) : '' }),
        Subset,
        ...(defaults === undefined ? {} : { TransparentProxy: defaults.TransparentProxy }),
        // Ignore an unknown mode: a proxy-defaults entry written by an earlier release may contain one.
        PrioritizeByLocality: LOCALITY_MODES.includes(Mode) ? { Mode } : null,
        External: external !== '',
        SNI: external === '' ? sni : external,
        Name: sni === '' ? '' : `${this.#prefixOf(name)}${sni}`,
      }),
    )
  }
}

function redirected(name: DiscoveryTargetRef, redirect: NonNullable<ServiceResolver['Redirect']>): DiscoveryTargetRef {
  const service = redirect.Service === '' ? name.service : redirect.Service
  const kept = service === name.service ? name.subset : ''
  return {
    service,
    subset: redirect.ServiceSubset === '' ? kept : redirect.ServiceSubset,
    datacenter: redirect.Datacenter === '' ? name.datacenter : redirect.Datacenter,
    peer: redirect.Peer,
  }
}

/** Returns the targets that a failover policy lists, in order, before redirects are applied. */
function failoverNames(target: DiscoveryTargetRef, policy: ResolverFailover): DiscoveryTargetRef[] {
  const named = (service: string, subset: string, datacenter: string, peer: string): DiscoveryTargetRef => ({
    service: service === '' ? target.service : service,
    // A subset is defined per service, so it carries over only if the failover target is the same service.
    subset: subset === '' && (service === '' || service === target.service) && peer === '' ? target.subset : subset,
    datacenter: datacenter === '' ? target.datacenter : datacenter,
    peer,
  })
  const targets = policy.Targets ?? []
  if (targets.length > 0) {
    return targets.map(({ Service, ServiceSubset, Datacenter, Peer }) =>
      named(Service, ServiceSubset, Datacenter, Peer),
    )
  }
  const datacenters = policy.Datacenters ?? []
  if (datacenters.length === 0) return [named(policy.Service, policy.ServiceSubset, '', '')]
  return datacenters.map((datacenter) => named(policy.Service, policy.ServiceSubset, datacenter, ''))
}

/** Whether a service-resolver has no effective setting, and is therefore equivalent to having no resolver. */
function isEmptyResolver(entry: ServiceResolver): boolean {
  return (
    entry.DefaultSubset === '' &&
    Object.keys(entry.Subsets ?? {}).length === 0 &&
    entry.Redirect === null &&
    Object.keys(entry.Failover ?? {}).length === 0 &&
    entry.ConnectTimeout === 0 &&
    entry.RequestTimeout === 0 &&
    entry.PrioritizeByLocality === null &&
    entry.LoadBalancer === null
  )
}
