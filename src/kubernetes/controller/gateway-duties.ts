/**
 * The controller's reconcile tasks for gateways: Gateway API workloads, ACL objects, catalog registration and cleanup.
 */
import { isDeepStrictEqual } from 'node:util'
import { gossipKeyInUse } from '#federation'
import { ObjectCache } from '../api/object-cache.ts'
import { PODS, type Pod, SERVICES, type Service } from '../api/resources.ts'
import type { ServiceNamespaces } from '../injection/injector.ts'
import { COMPONENT_METHOD } from './acl-objects.ts'
import { keepApiGatewayAcl } from './acl-setup.ts'
import { ApiGateways } from './api-gateways.ts'
import type { Duties } from './duties.ts'
import { keepFederationSecret } from './federation-secret.ts'
import {
  edgeInstances,
  forgetOtherGateways,
  type GatewayInstance,
  gatewayInstances,
  keepGatewaysInCatalog,
} from './gateway-catalog.ts'
import { Latch } from './latch.ts'
import type { Reconciler } from './reconciler.ts'
import type { EdgeGateway } from './settings.ts'

const SECOND_MS = 1_000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS
const MESH_GATEWAY = 'mesh-gateway'
const EDGE_GATEWAYS = 'ingress-gateway,terminating-gateway,api-gateway'

export class GatewayDuties {
  readonly #duties: Duties
  #apiGateways: ApiGateways | undefined
  readonly #apiGatewaysKnown: Latch
  #podNamespaces: ServiceNamespaces = new Map()
  readonly #podNamespacesKnown: Latch
  #planning: Reconciler | undefined

  constructor(duties: Duties) {
    this.#duties = duties
    this.#apiGatewaysKnown = new Latch(duties.dependencies.signal)
    this.#podNamespacesKnown = new Latch(duties.dependencies.signal)
  }

  start(): void {
    const { meshGateway, apiGateways, injection, acls } = this.#duties.settings
    if (meshGateway.enabled) this.#followMeshGateways()
    if (!injection.enabled) this.#podNamespacesKnown.resolve()
    const access = acls.manage ? this.#reconcileAcl() : undefined
    const dependents = [access, this.#followEdgeGateways(), this.#forgetGateways()]
    if (apiGateways.enabled) this.#followGatewayApi(dependents)
    else this.#apiGatewaysKnown.resolve()
  }

  /** Sets the namespaces of each service's pods. A route needs a ReferenceGrant for pods in other namespaces. */
  setPodNamespaces(namespaces: ServiceNamespaces): void {
    this.#podNamespacesKnown.resolve()
    if (isDeepStrictEqual(namespaces, this.#podNamespaces)) return
    this.#podNamespaces = namespaces
    this.#planning?.trigger()
  }

  /** Separate from the ACL objects of the release's own components, so that no Gateway can block those. */
  #reconcileAcl(): Reconciler {
    const { settings } = this.#duties
    const everyMs = settings.apiGateways.enabled ? 30 * SECOND_MS : HOUR_MS
    return this.#duties.start('ACL objects of gateways', everyMs, async () => {
      await Promise.all([this.#duties.accessHere.promise, this.#apiGatewaysKnown.promise])
      await keepApiGatewayAcl(this.#duties.management(), settings, this.#apiGateways?.wanted ?? [])
    })
  }

  #followMeshGateways(): void {
    const { settings } = this.#duties
    const { name, namespace, release, meshGateway, federation } = settings
    const onChange = () => {
      for (const duty of [catalog, secret]) duty?.trigger()
    }
    const labelSelector = `component=${MESH_GATEWAY},release=${release}`
    const pods = new ObjectCache<Pod>({ resource: PODS, namespace, labelSelector, onChange }, this.#duties.dependencies)
    const service = new ObjectCache<Service>(
      { resource: SERVICES, namespace, fieldSelector: `metadata.name=${name}-mesh-gateway`, onChange },
      this.#duties.dependencies,
    )
    const instances = async (): Promise<readonly GatewayInstance[]> => {
      await Promise.all([pods.ready, service.ready, this.#duties.secrets.ready])
      return gatewayInstances(settings, pods.all, service.get(`${name}-mesh-gateway`))
    }
    const catalog = this.#duties.start('mesh gateways in the catalog', 30 * SECOND_MS, async () => {
      const found = await instances()
      await this.#duties.accessHere.promise
      const gateway = { kind: MESH_GATEWAY, name: meshGateway.service }
      await keepGatewaysInCatalog(this.#duties.servers.as('local'), gateway, found)
    })
    const secret = federation.createSecret
      ? this.#duties.start('the federation secret', MINUTE_MS, async () => {
          const gateways = await instances()
          await this.#duties.accessHere.promise
          const isEncrypted = this.#duties.names.gossipKey.secretName !== ''
          const gossipKey = isEncrypted ? await gossipKeyInUse(this.#duties.management()) : undefined
          await keepFederationSecret(settings, this.#duties.names, gateways, gossipKey, this.#duties.secrets)
        })
      : undefined
    if (secret !== undefined) this.#duties.secrets.onChange(() => secret.trigger())
  }

  /** Registers ingress, terminating and API gateways in the catalog. */
  #followEdgeGateways(): Reconciler | undefined {
    const { name: prefix, namespace, release, gateways, apiGateways } = this.#duties.settings
    if (gateways.length === 0 && !apiGateways.enabled) return undefined
    const query = { namespace, labelSelector: `component in (${EDGE_GATEWAYS}),release=${release}` }
    const onChange = () => duty.trigger()
    const pods = new ObjectCache<Pod>({ resource: PODS, ...query, onChange }, this.#duties.dependencies)
    const services = new ObjectCache<Service>({ resource: SERVICES, ...query, onChange }, this.#duties.dependencies)
    const duty = this.#duties.start('edge gateways in the catalog', 30 * SECOND_MS, async () => {
      await Promise.all([pods.ready, services.ready, this.#duties.accessHere.promise])
      const problems: unknown[] = []
      for (const gateway of this.atEdge) {
        const own = pods.all.filter(({ metadata }) => metadata.labels?.['gateway'] === gateway.name)
        const instances = edgeInstances(gateway, own, services.get(`${prefix}-${gateway.name}`))
        // A failure for one gateway must not block the others.
        await keepGatewaysInCatalog(this.#duties.servers.as('local'), gateway, instances).catch((error: unknown) =>
          problems.push(error),
        )
      }
      for (const problem of problems) throw problem
    })
    return duty
  }

  /** The gateways listed in the Helm values, plus those defined through the Gateway API. */
  get atEdge(): readonly EdgeGateway[] {
    return [...this.#duties.settings.gateways, ...(this.#apiGateways?.wanted ?? [])]
  }

  /** Cleans up the tokens and catalog entries of gateways that no longer exist. */
  #forgetGateways(): Reconciler {
    const { meshGateway, namespace, release } = this.#duties.settings
    const labelSelector = `component in (${MESH_GATEWAY},${EDGE_GATEWAYS}),release=${release}`
    this.#duties.forgetTokens('gateways', COMPONENT_METHOD, { labelSelector }, namespace)
    return this.#duties.start('the cleanup of deleted gateways', HOUR_MS, async () => {
      await this.#duties.accessHere.promise
      // Wait for the initial plan, or API gateways would be mistaken for deleted ones.
      await this.#apiGatewaysKnown.promise
      const names = () => [
        ...(meshGateway.enabled ? [meshGateway.service] : []),
        ...this.atEdge.map(({ name }) => name),
      ]
      await forgetOtherGateways(this.#duties.servers.as('local'), names)
    })
  }

  /**
   * Starts the Gateway API tasks.
   * @param dependents - reconcilers to trigger when the set of gateways changes
   */
  #followGatewayApi(dependents: readonly (Reconciler | undefined)[]): void {
    const gateways = new ApiGateways(this.#duties.settings, this.#duties.dependencies, () => this.#planning?.trigger())
    this.#apiGateways = gateways
    this.#planning = this.#duties.start('API gateways', 30 * SECOND_MS, async () => {
      await this.#podNamespacesKnown.promise
      if (await gateways.read(this.#podNamespaces)) for (const duty of dependents) duty?.trigger()
      entries.trigger()
      this.#apiGatewaysKnown.resolve()
      try {
        await gateways.run(true)
      } finally {
        await gateways.tell()
      }
    })
    const entries = this.#duties.start('config entries of API gateways', 30 * SECOND_MS, async () => {
      await this.#apiGatewaysKnown.promise
      await this.#duties.accessEverywhere.promise
      await gateways.write(this.#duties.servers.as('global'))
    })
  }
}
