/**
 * Watches routes and the objects that they refer to, plans the routes, and updates the status of routes and policies.
 */

import type { HttpClient } from '#client'
import { ROUTE_KINDS, type RouteKind, resolvePortProtocol } from '#mesh'
import type { Informer, InformerDependencies } from '../../api/informer.ts'
import type { KubeObject } from '../../api/kube-api.ts'
import { throwMostUrgent } from '../../api/rejections.ts'
import { formatKubeTimestamp, NAMESPACES, SERVICES } from '../../api/resources.ts'
import { serviceNamingFromSettings } from '../../definitions/naming.ts'
import { kubernetesError } from '../../errors.ts'
import { BACKEND_TLS_POLICIES, type BackendTlsPolicy } from '../../gateway-api/backend-tls.ts'
import { BACKEND_SERVICE_IMPORTS, type BackendService, trimBackendService } from '../../gateway-api/backends.ts'
import { CA_BUNDLE_DATA_KEY, CONFIG_MAPS } from '../../gateway-api/certificates.ts'
import { REFERENCE_GRANTS, type ReferenceGrant } from '../../gateway-api/objects.ts'
import { planRoutesWithFallback, type StoredRoutes } from '../../gateway-api/route-fallback.ts'
import { ROUTE_API_VERSIONS, type Route, routeResource } from '../../gateway-api/route-objects.ts'
import type { RouteParent } from '../../gateway-api/route-parents.ts'
import {
  createRouteReferenceResolver,
  type RoutePlanInputs,
  type RoutePlanningResult,
  type RouteReferenceResolver,
} from '../../gateway-api/route-plan.ts'
import { computePolicyStatusUpdate, computeRouteStatusUpdate, type ParentKeys } from '../../gateway-api/route-status.ts'
import { recoverRoutes } from '../../gateway-api/stored-routes.ts'
import type { UnknownKinds } from '../../gateway-api/unknown-kinds.ts'
import { isNamespaceAllowed } from '../../injection/pod-options.ts'
import { forEachConcurrently } from '../../registration/concurrent-writes.ts'
import type { NamespacesByServiceName } from '../../registration/pod-registrations.ts'
import type { ControllerSettings } from '../settings.ts'
import type { GatewayApiInformers, OptionalCrdInformer } from './gateway-api-informers.ts'
import { MeshServiceExistenceChecker } from './mesh-service-names.ts'
import { PlaintextBackendTracker, type ServiceEndpointsLookup } from './plaintext-backends.ts'
import { ReferencedObjectWatcher } from './referenced-objects.ts'
import { ReroutingEntryCache } from './rerouting-entries.ts'
import { ServiceParentRefTracker, type ServiceRecordLookup } from './service-parents.ts'

const NO_LABELS = {}
/**
 * HTTP status codes for a status write to a deleted or changed object. Safe to ignore: the informer triggers a replan.
 */
const OUTDATED: readonly unknown[] = [404, 409]

/** The inputs that the plans of Gateways and routes have in common. */
type SharedObjects = Pick<RoutePlanInputs, 'grants' | 'labelsOf' | 'foreignEntries' | 'gatewaySourceOf'>

export class GatewayApiRouteReconciler {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #routes: Readonly<Record<RouteKind, OptionalCrdInformer<Route>>>
  readonly #grants: OptionalCrdInformer<ReferenceGrant>
  readonly #policies: OptionalCrdInformer<BackendTlsPolicy>
  readonly #imports: OptionalCrdInformer<BackendService> | undefined
  readonly #namespaces: Informer<KubeObject>
  readonly #services: Informer<BackendService>
  readonly #configMaps: ReferencedObjectWatcher
  readonly #plaintext: PlaintextBackendTracker
  readonly #meshNames = new MeshServiceExistenceChecker()
  readonly #rerouting = new ReroutingEntryCache()
  readonly #serviceParents = new ServiceParentRefTracker()
  /** The mesh services of the backends that have no Kubernetes Service. */
  #unlisted: readonly string[] = []

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, informers: GatewayApiInformers) {
    const { onChange } = informers
    this.#settings = settings
    this.#dependencies = dependencies
    this.#onChange = onChange
    this.#plaintext = new PlaintextBackendTracker(dependencies, onChange)
    const routes = (kind: RouteKind) =>
      informers.discover<Route>(routeResource(kind), { versions: ROUTE_API_VERSIONS[kind] })
    this.#routes = {
      HTTPRoute: routes('HTTPRoute'),
      GRPCRoute: routes('GRPCRoute'),
      TCPRoute: routes('TCPRoute'),
      TLSRoute: routes('TLSRoute'),
    }
    this.#grants = informers.discover(REFERENCE_GRANTS, { versions: ['v1', 'v1beta1'] })
    this.#policies = informers.discover(BACKEND_TLS_POLICIES, { versions: ['v1', 'v1alpha3'] })
    this.#imports = settings.multiClusterServices.enabled
      ? informers.discover(BACKEND_SERVICE_IMPORTS, { versions: ['v1beta1', 'v1alpha1'], trim: trimBackendService })
      : undefined
    this.#namespaces = informers.watch({ resource: NAMESPACES })
    this.#services = informers.watch({ resource: SERVICES, trim: trimBackendService })
    const namespace = settings.apiGateways.allNamespaces ? undefined : settings.namespace
    this.#configMaps = new ReferencedObjectWatcher(
      { resource: CONFIG_MAPS, keys: [CA_BUNDLE_DATA_KEY], namespace, onChange },
      dependencies,
    )
  }

  shared(): SharedObjects {
    return {
      grants: this.#grants.all,
      labelsOf: (namespace) => this.#namespaces.get(namespace)?.metadata.labels ?? NO_LABELS,
    }
  }

  /**
   * Computes the plan for all routes and policies.
   * @param complete - finishes a round of planning, so that the objects that it reads are watched too
   */
  async plan<T>(
    parents: readonly RouteParent[],
    shared: SharedObjects & { readonly unknown: UnknownKinds },
    podNamespaces: NamespacesByServiceName,
    stored: StoredRoutes,
    complete: (plan: RoutePlanningResult, referencesOf: RouteReferenceResolver) => T,
  ): Promise<T> {
    for (;;) {
      const unlisted = new Set<string>()
      const isMeshService = (name: string) => {
        unlisted.add(name)
        return this.#meshNames.has(name)
      }
      const objects = this.#objects(shared.unknown)
      const attachToService = this.#settings.apiGateways.meshRoutes ? this.#serviceParents.attacher(objects) : undefined
      const inputs = { ...shared, ...objects, podNamespaces, isMeshService, attachToService }
      const plan = complete(planRoutesWithFallback(parents, inputs, stored), createRouteReferenceResolver(inputs))
      this.#unlisted = [...unlisted]
      if ((await this.#configMaps.settle()) && (await this.#plaintext.settle())) return plan
    }
  }

  #objects(unknown: UnknownKinds) {
    const { datacenter, injection } = this.#settings
    const isAllowed = ({ metadata }: KubeObject) => isNamespaceAllowed(metadata.namespace ?? '', injection)
    return {
      datacenter,
      unknown,
      naming: serviceNamingFromSettings(this.#settings),
      routes: Object.fromEntries(
        ROUTE_KINDS.map((kind) => [kind, unknown.has(kind) ? recoverRoutes(kind, unknown) : this.#routes[kind].all]),
      ),
      services: this.#services.all.filter(isAllowed),
      imports: this.#imports?.all.filter(isAllowed),
      plaintextOf: this.#plaintext.lookup(this.#services.all),
      protocolOf: (port) => resolvePortProtocol(port, { hasQualifiedNames: true }).protocol,
      policies: this.#policies.all,
      reroutingEntries: this.#rerouting.get,
      configMapOf: this.#configMaps.get,
    } satisfies Partial<RoutePlanInputs>
  }

  async readMeshNames(client: HttpClient): Promise<void> {
    if (await this.#meshNames.read(client, this.#unlisted)) this.#onChange()
    if (await this.#serviceParents.readEntries(client)) this.#onChange()
    if (await this.#rerouting.read(client)) this.#onChange()
  }

  /** Whether a route has a parent Service whose config entries readMeshNames() has not read yet. */
  get hasNewParents(): boolean {
    return this.#serviceParents.hasNewParents
  }

  setServiceRecords(recordsOf: ServiceRecordLookup, endpointsOf: ServiceEndpointsLookup): void {
    this.#plaintext.setEndpoints(endpointsOf)
    if (this.#serviceParents.setRecords(recordsOf)) this.#onChange()
  }

  /**
   * Writes the status of routes and policies.
   * @param theirs - the Gateways and ListenerSets that belong to other Helm releases
   * @throws the first error, after trying all objects
   */
  async updateStatus({ routes, policies }: RoutePlanningResult, theirs: ParentKeys): Promise<void> {
    const { api, clock } = this.#dependencies
    const now = formatKubeTimestamp(clock.wallMs())
    const updates = [
      ...routes
        // A recovered route has no resourceVersion, so a write could drop the status entries of other controllers.
        .filter(({ isPending, route }) => !isPending && route.metadata.resourceVersion !== undefined)
        .map((plan) => ({
          informer: this.#routes[plan.kind],
          object: plan.route,
          status: computeRouteStatusUpdate(plan, now, theirs),
        })),
      ...policies.map((plan) => ({
        informer: this.#policies,
        object: plan.policy,
        status: computePolicyStatusUpdate(plan, now, theirs),
      })),
    ].filter(({ status }) => status !== undefined)
    const failures: unknown[] = []
    await forEachConcurrently(updates, async ({ informer: { resource }, object, status }) => {
      if (resource === undefined) return
      // The write replaces the whole `parents` or `ancestors` list. Send the resourceVersion, so that the write fails
      // instead of dropping an entry that another controller has just added.
      const { name, namespace = '', resourceVersion = '' } = object.metadata
      const update = { metadata: { name, namespace, resourceVersion }, status }
      await api.apply(resource, update, 'status').catch((error: unknown) => {
        if (!kubernetesError.is(error, 'KUBE_STATUS')) throw error
        if (!OUTDATED.includes(error.facts['statusCode'])) failures.push(error)
      })
    })
    throwMostUrgent(failures)
  }
}
