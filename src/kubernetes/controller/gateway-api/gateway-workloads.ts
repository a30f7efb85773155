/**
 * Plans the Gateways and ListenerSets of the Gateway API, runs their workloads, and updates their status.
 */
import { errorMessageOf } from '#base'
import type { InformerDependencies } from '../../api/informer.ts'
import { FIELD_MANAGER, type KubeObject, type KubeResourceType } from '../../api/kube-api.ts'
import { throwMostUrgent } from '../../api/rejections.ts'
import { formatKubeTimestamp, isPodReady, type Pod, SECRETS } from '../../api/resources.ts'
import { serviceNamingFromSettings } from '../../definitions/naming.ts'
import { kubernetesError } from '../../errors.ts'
import { gatewayServiceAddresses } from '../../gateway-api/addresses.ts'
import { CA_BUNDLE_DATA_KEY, CONFIG_MAPS, TLS_SECRET_DATA_KEYS } from '../../gateway-api/certificates.ts'
import { configEntryKey } from '../../gateway-api/entries.ts'
import {
  deriveGatewayWorkloadNames,
  type GatewayWorkloadNames,
  toUniqueDnsLabel,
} from '../../gateway-api/gateway-names.ts'
import { heldGatewayRecord } from '../../gateway-api/held-gateways.ts'
import { applyHolds, type PublishablePlan } from '../../gateway-api/held-plan.ts'
import { parentGatewayKey } from '../../gateway-api/listener-sets.ts'
import {
  compareOldestFirst,
  GATEWAYS,
  type Gateway,
  LISTENER_SETS,
  type ListenerSet,
} from '../../gateway-api/objects.ts'
import {
  type GatewayApiPlan,
  type GatewayApiPlanInputs,
  type GatewayPlan,
  planGateways,
} from '../../gateway-api/plan.ts'
import type { RoutePlanningResult, RouteReferenceResolver } from '../../gateway-api/route-plan.ts'
import type { ParentKeys } from '../../gateway-api/route-status.ts'
import {
  buildGatewayStatus,
  buildListenerSetStatus,
  heldStatus,
  type ObservedGatewayState,
  orphanedListenerSetStatus,
} from '../../gateway-api/statuses.ts'
import { UnknownKinds } from '../../gateway-api/unknown-kinds.ts'
import { GATEWAY_UID_ANNOTATION, gatewayListenerPorts } from '../../gateway-api/workloads.ts'
import { isNamespaceAllowed } from '../../injection/pod-options.ts'
import { checkReservedServiceName } from '../../registration/pod-authorization.ts'
import type { ControllerSettings, EdgeGateway } from '../settings.ts'
import type { GatewayApiInformers, OptionalCrdInformer } from './gateway-api-informers.ts'
import { GatewayClassReconciler } from './gateway-classes.ts'
import { GatewayWorkloadClient } from './gateway-objects.ts'
import { writeStatusIfChanged } from './gateway-status-writer.ts'
import { ReferencedObjectWatcher } from './referenced-objects.ts'

const KIND = 'api-gateway'
/** The kinds that decide whether a gateway is running, and whether its name is taken. */
const WORKLOAD_KINDS = ['Deployment', 'ServiceAccount']
const MAX_FAILURE_LENGTH = 1_000

/** A gateway that should exist. */
export interface DesiredGateway extends EdgeGateway {
  /** Set if the gateway runs outside the release's namespace. Its pods then log in like injected pods. */
  readonly placement?: GatewayWorkloadNames
}

export interface GatewayPlanningResult extends GatewayApiPlan {
  /** Combines the plan with that of the routes, which can hold further gateways. */
  complete(routes: RoutePlanningResult, referencesOf: RouteReferenceResolver): PublishablePlan
  /** Makes the completed plans those that the reconciler acts on. */
  adopt(gateways: readonly GatewayPlan[]): void
}

const stays = ({ metadata }: KubeObject): boolean => metadata.deletionTimestamp === undefined
const keyOf = ({ metadata }: KubeObject): string => `${metadata.namespace}/${metadata.name}`
const mountedSecrets = ({ spec }: Pod) => (spec?.volumes ?? []).flatMap(({ secret }) => secret?.secretName ?? [])

export class GatewayReconciler {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #classes: GatewayClassReconciler
  readonly #gateways: OptionalCrdInformer<Gateway>
  readonly #listenerSets: OptionalCrdInformer<ListenerSet>
  readonly #objects: GatewayWorkloadClient
  readonly #secrets: ReferencedObjectWatcher
  readonly #configMaps: ReferencedObjectWatcher
  #plans: readonly GatewayPlan[] = []
  #unknown = new UnknownKinds()
  /** Mesh service names of the gateways that this controller has seen without a Deployment or a config entry. */
  #seenStopped: ReadonlySet<string> = new Set()
  /** The held plans of Gateways that nothing shows to have been accepted. */
  #unproven: ReadonlySet<GatewayPlan> = new Set()
  #orphans: readonly ListenerSet[] = []
  /** Mesh service names of the gateways whose configuration is stored on the servers. */
  #published: ReadonlySet<string> = new Set()
  /** Why the API server rejected a gateway's objects in the last run, keyed by the gateway's mesh service name. */
  readonly #refusals = new Map<string, string>()

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, informers: GatewayApiInformers) {
    this.#settings = settings
    this.#dependencies = dependencies
    this.#classes = new GatewayClassReconciler(settings, dependencies, informers)
    this.#gateways = informers.discover(GATEWAYS)
    this.#listenerSets = informers.discover(LISTENER_SETS)
    this.#objects = new GatewayWorkloadClient(settings, dependencies, informers)
    const namespace = settings.apiGateways.allNamespaces ? undefined : settings.namespace
    const referenced = (resource: KubeResourceType, keys: readonly string[]) =>
      new ReferencedObjectWatcher({ resource, keys, namespace, onChange: informers.onChange }, dependencies)
    this.#secrets = referenced(SECRETS, TLS_SECRET_DATA_KEYS)
    this.#configMaps = referenced(CONFIG_MAPS, [CA_BUNDLE_DATA_KEY])
  }

  /** The gateways that should exist. */
  get wanted(): readonly DesiredGateway[] {
    return this.#deployable().map((plan) => ({
      ...{ kind: KIND, name: plan.name, ports: this.#portsOf(plan) },
      ...(plan.placement.isNamespaced && { placement: plan.placement }),
    }))
  }

  /** Recomputes the plan from the current Kubernetes objects. The informers of all known kinds must have synced. */
  async plan(
    shared: Pick<GatewayApiPlanInputs, 'grants' | 'labelsOf' | 'foreignEntries' | 'gatewaySourceOf' | 'unknown'>,
    hasOwnEntry: (service: string) => boolean = () => false,
  ): Promise<GatewayPlanningResult> {
    const { datacenter, namespace, name: prefix, apiGateways } = this.#settings
    const { unknown = new UnknownKinds() } = shared
    const gateways = unknown.has('Gateway')
      ? []
      : this.#gateways.all.filter((each) => stays(each) && this.#isOwn(each, unknown))
    const isRunning = (placement: GatewayWorkloadNames) =>
      unknown.has('Deployment') || this.#objects.isRunning(placement)
    const objects = {
      ...{ ...shared, datacenter, namespace, prefix, allNamespaces: apiGateways.allNamespaces, gateways },
      listenerSets: unknown.has('ListenerSet') ? [] : this.#listenerSets.all.filter(stays),
      naming: serviceNamingFromSettings(this.#settings),
      isRunning,
      unknown,
      addressesOf: (placement) => gatewayServiceAddresses(this.#objects.serviceOf(placement)).map(({ value }) => value),
      secretOf: this.#secrets.get,
      configMapOf: this.#configMaps.get,
      classProblemOf: (name) => (unknown.consult('GatewayClass') ? undefined : this.#classes.problemOf(name)),
      rejectionReason: (gateway, placement) => {
        for (const kind of WORKLOAD_KINDS) unknown.consult(kind)
        return this.#rejectionReason(gateway, placement)
      },
    } satisfies GatewayApiPlanInputs
    const wasAccepted = ({ name, placement }: GatewayPlan) =>
      unknown.storedGateway(name) !== undefined || hasOwnEntry(name) || this.#objects.isDeployed(placement)
    const isMounted = ({ placement }: GatewayPlan, secret: string) =>
      this.#objects.podsOf(placement).every((pod) => mountedSecrets(pod).includes(secret))
    const orphans = unknown.has('Gateway') ? [] : this.#findOrphans()
    for (;;) {
      const plan = planGateways(objects)
      const held = new Map(
        plan.gateways.flatMap((each) =>
          each.heldBy ? [[each, heldGatewayRecord(each, { ...objects, isMounted })]] : [],
        ),
      )
      const settled = await Promise.all([this.#secrets.settle(), this.#configMaps.settle()])
      if (settled.includes(false)) continue
      const stopped = plan.gateways.filter(
        ({ name, placement }) => this.#seenStopped.has(name) || !isRunning(placement) || !hasOwnEntry(name),
      )
      this.#seenStopped = new Set(stopped.map(({ name }) => name))
      const servesEntries = ({ name }: GatewayPlan) => !this.#seenStopped.has(name)
      return {
        ...plan,
        complete: (routes, referencesOf) =>
          applyHolds(plan.gateways, routes, { ...objects, referencesOf, servesEntries, held }),
        adopt: (gateways) => {
          this.#plans = gateways
          this.#unproven = new Set(gateways.filter((each) => each.heldBy && !wasAccepted(each)))
          this.#orphans = orphans
          this.#unknown = unknown
        },
      }
    }
  }

  /** Without the GatewayClasses, only a Gateway that has a record or objects of this release is known to be its own. */
  #isOwn(gateway: Gateway, unknown: UnknownKinds): boolean {
    if (!unknown.has('GatewayClass')) return this.#classes.isOwn(gateway.spec.gatewayClassName)
    const { namespace, name: prefix, apiGateways } = this.#settings
    const placement = deriveGatewayWorkloadNames(gateway, {
      namespace,
      prefix,
      allNamespaces: apiGateways.allNamespaces,
    })
    const stored = unknown.storedGateway(placement.service)
    if (stored) return `${stored.Namespace}/${stored.Name}` === keyOf(gateway)
    // A rejected Gateway keeps only its Service.
    return this.#objects.isDeployed(placement) || this.#objects.serviceOf(placement) !== undefined
  }

  /**
   * Reconciles the gateway workloads with the plan. A failure for one gateway does not stop the others.
   *
   * A gateway starts only after the servers have its record or its config entry, because it could otherwise load an
   * entry of the same name that someone else wrote.
   *
   * @param ownEntries - the config entries that the controller has stored
   * @param records - mesh service names of the gateways whose planned records are stored
   * @throws the first failure
   */
  async run(ownEntries: ReadonlySet<string>, records: ReadonlySet<string>): Promise<void> {
    if (this.#unknown.has('Gateway')) return
    const failures: unknown[] = []
    const [known, wanted] = [this.#plans, this.#deployable()]
    const isStored = ({ name }: GatewayPlan) => records.has(name) || ownEntries.has(configEntryKey(KIND, name))
    this.#published = new Set(wanted.filter(isStored).map(({ name }) => name))
    this.#refusals.clear()
    for (const plan of wanted) {
      if (plan.heldBy || (!this.#objects.isRunning(plan.placement) && !isStored(plan))) continue
      await this.#objects.apply(plan).catch((error: unknown) => {
        failures.push(error)
        const isRefusal = kubernetesError.is(error, 'KUBE_STATUS') && Number(error.facts['statusCode']) < 429
        if (isRefusal) this.#refusals.set(plan.name, errorMessageOf(error).slice(0, MAX_FAILURE_LENGTH))
      })
    }
    const running = known.filter(
      (plan) => plan.heldBy || (wanted.includes(plan) && plan.addresses.withholds === undefined),
    )
    failures.push(...(await this.#objects.prune(running, known)))
    throwMostUrgent(failures)
  }

  /** Updates the status of all GatewayClasses, Gateways and ListenerSets. */
  async updateStatus(): Promise<void> {
    const { api, clock } = this.#dependencies
    const now = formatKubeTimestamp(clock.wallMs())
    const refusals: (Error | undefined)[] = [...(await this.#classes.updateStatus())]
    for (const plan of this.#plans) {
      const { heldBy } = plan
      if (heldBy) {
        refusals.push(await writeStatusIfChanged(api, GATEWAYS, plan.gateway, heldStatus(plan.gateway, heldBy, now)))
        for (const { listenerSet: set } of plan.listenerSets)
          refusals.push(await writeStatusIfChanged(api, LISTENER_SETS, set, heldStatus(set, heldBy, now)))
        continue
      }
      const state = this.#stateOf(plan)
      const { attachedListenerSets, ...status } = buildGatewayStatus(plan, state, now)
      // Set `attachedListenerSets` only if the ListenerSet CRD is installed, because older Gateway CRDs lack the field.
      const count = this.#listenerSets.resource && { attachedListenerSets }
      refusals.push(await writeStatusIfChanged(api, GATEWAYS, plan.gateway, { ...status, ...count }))
      for (const set of plan.listenerSets) {
        const { listenerSet, heldBy: kinds } = set
        const wanted = kinds ? heldStatus(listenerSet, kinds, now) : buildListenerSetStatus(set, plan, state, now)
        refusals.push(await writeStatusIfChanged(api, LISTENER_SETS, listenerSet, wanted))
      }
    }
    for (const set of this.#orphans)
      refusals.push(await writeStatusIfChanged(api, LISTENER_SETS, set, orphanedListenerSetStatus(set, now)))
    throwMostUrgent(refusals.filter(Boolean))
  }

  /** The Gateways and ListenerSets that other releases serve or may serve, as `KIND/NAMESPACE/NAME`. */
  parentsOfOtherReleases(): ParentKeys {
    const unknown = this.#unknown
    const isTheirs = (gateway: Gateway) =>
      unknown.has('GatewayClass')
        ? !this.#isOwn(gateway, unknown)
        : this.#classes.isOfOtherRelease(gateway.spec.gatewayClassName)
    const gateways = new Set(this.#gateways.all.filter(isTheirs).map(keyOf))
    const sets = this.#listenerSets.all.filter((set) => gateways.has(parentGatewayKey(set)))
    const keys = new Set([
      ...[...gateways].map((key) => `Gateway/${key}`),
      ...sets.map((set) => `ListenerSet/${keyOf(set)}`),
    ])
    const isUnknown = (key: string) =>
      (key.startsWith('ListenerSet/') && unknown.has('ListenerSet')) || unknown.has('Gateway')
    return { has: (key) => keys.has(key) || isUnknown(key) }
  }

  /**
   * Finds ListenerSets whose parent Gateway is missing. Includes only ListenerSets whose status Hanse has written
   * before, since the rest may be meant for another controller.
   */
  #findOrphans(): readonly ListenerSet[] {
    const gateways = new Set(this.#gateways.all.filter(stays).map(keyOf))
    return this.#listenerSets.all.filter((set) => {
      const [parent, managers] = [parentGatewayKey(set), set.metadata.managedFields ?? []]
      return parent !== '' && !gateways.has(parent) && managers.some(({ manager }) => manager === FIELD_MANAGER)
    })
  }

  #stateOf({ gateway, name, placement }: GatewayPlan): ObservedGatewayState {
    const pods = this.#objects.podsOf(placement).filter((pod) => {
      const { [GATEWAY_UID_ANNOTATION]: uid = gateway.metadata.uid } = pod.metadata.annotations ?? {}
      return stays(pod) && isPodReady(pod) && uid === gateway.metadata.uid
    })
    return {
      service: this.#objects.serviceOf(placement),
      readyPods: pods.map(mountedSecrets),
      isPublished: this.#published.has(name),
      failure: this.#refusals.get(name),
    }
  }

  /**
   * Returns the plans of the gateways that can be deployed. Gateways without ports are excluded, because Kubernetes
   * rejects a Service without ports. So are unproven ones: the unknown kind might reject them, and their ACL objects
   * would give the mesh identity to someone else's ServiceAccount.
   */
  #deployable(): readonly GatewayPlan[] {
    return this.#plans.filter(
      (plan) => plan.problem === undefined && !this.#unproven.has(plan) && this.#portsOf(plan).length > 0,
    )
  }

  /** A held gateway keeps the ports of its stored record. */
  #portsOf(plan: GatewayPlan): readonly number[] {
    const stored = plan.heldBy && this.#unknown.storedGateway(plan.name)?.Listeners
    return stored?.length ? [...new Set(stored.map(({ Port }) => Port))] : gatewayListenerPorts(plan)
  }

  /**
   * Returns why a Gateway is rejected, if so. A gateway has a mesh identity, so a Gateway is only allowed in namespaces
   * that may join the mesh.
   */
  #rejectionReason(gateway: Gateway, placement: GatewayWorkloadNames): string | undefined {
    const { name, namespace = '' } = gateway.metadata
    const { namespace: own, apiGateways, injection } = this.#settings
    const { service, isNamespaced } = placement
    if (namespace !== own && !isNamespaceAllowed(namespace, injection)) {
      return `namespace "${namespace}" is excluded from the mesh by connectInject.k8sAllowNamespaces or k8sDenyNamespaces`
    }
    if (apiGateways.taken.includes(service)) return `the name "${service}" is already in use in the datacenter`
    const problem = this.#objects.clashOf(placement)
    if (problem !== undefined || !isNamespaced) return problem
    // A Service with the same name conflicts only if it is older than the Gateway, so that creating a Service cannot
    // take a gateway down.
    const sameName = this.#objects.foreignService(toUniqueDnsLabel(name), namespace)
    if (sameName === undefined || compareOldestFirst(gateway, sameName) < 0)
      return checkReservedServiceName(service, [])
    return `the mesh identity "${service}" belongs to the older Service "${namespace}/${toUniqueDnsLabel(name)}": rename the Gateway`
  }
}
