/**
 * Watches the inputs of one ingress or API gateway and builds its proxy config.
 *
 * Each input and what it depends on:
 * - defaults: proxy-defaults, service-defaults
 * - plan (listeners and upstream queries): the registration, the gateway's config entries or Gateway API records,
 *   the Kubernetes Services, resolvers and splitters of its backends, defaults, trust domain
 * - upstreams: the queries; see upstream-watch.ts
 * - leaf certificate and roots: this server's certificates and the CA
 * - an ingress gateway's certificate for clients: the plan's host names
 */

import type { Authorizer } from '#acl'
import { trustDomainForClusterId } from '#ca'
import type { MeshConfigEntry, ServiceConfigResponse } from '#codec'
import { configEntrySourceForReads, findClusterSetService, listGatewayLinks } from '#endpoints'
import {
  buildIngressConfig,
  clusterOfInstance,
  createRouteTargetResolver,
  distinctClusters,
  findSkippedGatewayExtension,
  type IngressConfig,
  type IngressPlan,
  ingressHostNames,
  instanceLocality,
  isConfiguredByKubernetesGateway,
  isMissingBackend,
  localityWarnings,
  planApiGateway,
  planIngressGateway,
  planKubernetesGateway,
  rankEndpointsByLocality,
  readApiGatewayListeners,
  resolveServiceConfig,
  type UpstreamContext,
  withoutGeneratedEntries,
  withoutUngrantedBackends,
  withPlaintextEndpoints,
} from '#mesh'
import type { ReadTx, ServiceInstance, StoredRoots } from '#state'
import type { ProxyWatchServer } from './dependencies.ts'
import { GatewayChecksWatch } from './gateway-checks-watch.ts'
import { withoutUnauthorizedPrivateKeys } from './gateway-keys.ts'
import { HostLeafWatch, LeafCertWatch } from './leaf-watch.ts'
import { plaintextCallPredicate } from './plaintext-calls.ts'
import { UpstreamWatch } from './upstream-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, reuseIfEqual, type StateWatch } from './watches.ts'

/** The watches for one ingress or API gateway. */
export class IngressWatch {
  readonly #factory: WatchFactory
  readonly #caRoots: StateWatch<StoredRoots | undefined>
  readonly #defaults: StateWatch<ServiceConfigResponse>
  readonly #mesh: StateWatch<MeshConfigEntry | undefined>
  readonly #plan: StateWatch<IngressPlan>
  readonly #upstreams: UpstreamWatch
  readonly #leafs: LeafCertWatch
  readonly #hostNames = new Memo<readonly string[]>()
  readonly #hostLeaf: HostLeafWatch
  /** Everything but the clusters, so that a change of endpoints builds no listener or route. */
  readonly #rules = new Memo<IngressConfig>()
  readonly #checks: GatewayChecksWatch
  #warnings: readonly string[] = []

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#caRoots = factory.stateWatch()
    this.#defaults = factory.stateWatch()
    this.#mesh = factory.stateWatch()
    this.#plan = factory.stateWatch()
    this.#upstreams = new UpstreamWatch(factory)
    this.#leafs = new LeafCertWatch(factory)
    this.#hostLeaf = new HostLeafWatch(factory)
    this.#checks = new GatewayChecksWatch(factory)
  }

  /**
   * Builds the gateway's proxy config.
   *
   * @throws CA_NOT_READY until the CA is initialized
   */
  async build(kind: IngressConfig['Kind'], { node, service: proxy }: ServiceInstance): Promise<IngressConfig> {
    const { datacenter, domain, altDomain } = this.#factory.here
    const { allows, key } = await this.#factory.permissions()
    const caRoots = this.#caRoots.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainForClusterId(caRoots?.ClusterID ?? '')
    const defaults = this.#defaults.get([proxy.Service], (tx) =>
      resolveServiceConfig(configEntrySourceForReads(tx), {
        service: proxy.Service,
        mode: '',
        meshGatewayMode: '',
        upstreams: [],
      }),
    )
    const context = { datacenter, trustDomain, proxy, defaults, node }
    const plan = this.#plan.get([trustDomain, proxy, defaults, node, key], (tx) => {
      const skipped = findSkippedGatewayExtension(configEntrySourceForReads(tx), proxy)
      return skipped
        ? { listeners: [], certificates: [], queries: [], unsupported: [skipped] }
        : planOf(tx, kind, context, allows, this.#factory.here)
    })
    this.#leafs.keepOnly([proxy.Service])
    const domains = altDomain ? [domain, altDomain] : [domain]
    const hostNames = this.#hostNames.get([plan], () =>
      kind === 'ingress-gateway' ? ingressHostNames(plan.listeners, datacenter, domains) : [],
    )
    const [leaf, hostLeaf, built] = await Promise.all([
      this.#leafs.get(proxy.Service),
      this.#hostLeaf.get(proxy.Service, hostNames),
      this.#upstreams.build(plan.queries, clusterOfInstance(proxy)),
    ])
    const upstreams = built
      .map((each, at) => withPlaintextEndpoints(plan.queries[at]!, each))
      .filter((each) => !isMissingBackend(each))
    const roots = (caRoots?.Roots ?? []).map(({ RootCert }) => RootCert)
    const mesh = this.#mesh.get([], (tx) => tx.federationEntries.get('mesh', 'mesh'))
    const rules = this.#rules.get(
      [plan, caRoots, leaf, hostLeaf, mesh, ...upstreams.map(({ upstream }) => upstream)],
      () => buildIngressConfig({ ...context, kind, plan, upstreams, leaf, hostLeaf, roots, mesh }),
    )
    const clusters = distinctClusters({ upstreams })
    const place = instanceLocality(node, proxy)
    this.#warnings = reuseIfEqual(this.#warnings, [
      ...rules.Unsupported,
      ...this.#upstreams.warnings,
      ...localityWarnings(clusters, place),
    ])
    return {
      ...rules,
      ...this.#checks.get(rules, clusters),
      Clusters: rankEndpointsByLocality(clusters, place),
      Unsupported: this.#warnings,
    }
  }

  /** Stops all watches. */
  end(): void {
    const tables = [this.#caRoots, this.#defaults, this.#mesh, this.#plan, this.#checks]
    for (const part of [...tables, this.#upstreams, this.#leafs, this.#hostLeaf]) part.end()
  }
}

function planOf(
  tx: ReadTx,
  kind: IngressConfig['Kind'],
  context: UpstreamContext & Pick<ServiceInstance, 'node'>,
  allows: Authorizer,
  { defaultAllow }: ProxyWatchServer,
): IngressPlan {
  const { Service: name } = context.proxy
  if (kind === 'api-gateway') {
    const cluster = clusterOfInstance(context.proxy)
    const granted = withoutUngrantedBackends(configEntrySourceForReads(tx), context.datacenter)
    // Only the cluster that runs the servers generates entries, and another's gateway must not fall back to them.
    const entries = cluster === '' ? granted : withoutGeneratedEntries(granted, context.datacenter)
    const gateway = tx.kubernetesGateways.get(name, cluster)
    if (!gateway || !isConfiguredByKubernetesGateway(gateway, name, entries, context.datacenter)) {
      const listeners = readApiGatewayListeners(entries, name)
      const plan = planApiGateway({ ...context, listeners })
      return { ...plan, meta: entries.get(kind, name)?.Meta }
    }
    const routes = tx.kubernetesRoutes.ofGateway(name).filter(({ Cluster }) => Cluster === cluster)
    const resolve = createRouteTargetResolver(
      context,
      tx,
      entries,
      (service) => findClusterSetService(tx, context.datacenter, service),
      plaintextCallPredicate(tx, context, defaultAllow),
    )
    const permitted = withoutUnauthorizedPrivateKeys(gateway, allows)
    const plan = planKubernetesGateway({ ...context, gateway: permitted.gateway, routes, entries, resolve })
    return { ...plan, meta: gateway.Meta, unsupported: [...plan.unsupported, ...permitted.warnings] }
  }
  const links = listGatewayLinks(tx, name).filter(({ GatewayKind }) => GatewayKind === kind)
  return planIngressGateway({ ...context, entry: configEntrySourceForReads(tx).get(kind, name), links })
}
