/**
 * Plans the Gateways of the Gateway API, runs their workloads, and updates the status of Gateways and GatewayClasses.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Informer, InformerDependencies } from '../api/informer.ts'
import type { KubeObject, Resource } from '../api/kube-api.ts'
import {
  DEPLOYMENTS,
  EXCLUDE_HELM_SECRETS,
  isReady,
  kubeTime,
  PODS,
  type Pod,
  ROLES,
  SECRETS,
  SERVICE_ACCOUNTS,
  SERVICES,
  type Secret,
  type Service,
  secretValue,
} from '../api/resources.ts'
import { namingOf } from '../definitions/naming.ts'
import { kubernetesError } from '../errors.ts'
import { entryKey } from '../gateway-api/entries.ts'
import {
  acceptedCondition,
  GATEWAY_CLASSES,
  GATEWAYS,
  type Gateway,
  type GatewayClass,
} from '../gateway-api/objects.ts'
import { type GatewayApiObjects, type GatewayApiPlan, type GatewayPlan, planGateways } from '../gateway-api/plan.ts'
import { addressesOf, CONTROLLER_NAME, gatewayStatus, withTransitionTimes } from '../gateway-api/statuses.ts'
import { CONTENT_HASH_ANNOTATION, isWorkloadOf, portsOf, workloadsOf } from '../gateway-api/workloads.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import type { DiscoveredInformer, GatewayApiInformers } from './gateway-api-informers.ts'
import type { ControllerSettings, EdgeGateway } from './settings.ts'

const KIND = 'api-gateway'
/** Page size for listing Secrets. It is small, because a Secret can be up to 1 MiB. */
const SECRETS_PAGE_SIZE = 20

export class GatewayWorkloads {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #classes: DiscoveredInformer<GatewayClass>
  readonly #gateways: DiscoveredInformer<Gateway>
  readonly #certificates: Informer<Secret>
  /**
   * Informers for the Kubernetes resources that make up a gateway workload. The informers watch the Helm release's
   * whole namespace, so that objects with other owners are detected and not overwritten.
   */
  readonly #workloads: readonly { readonly resource: Resource; readonly cache: Informer<KubeObject> }[]
  readonly #services: Informer<Service>
  readonly #deployments: Informer<KubeObject>
  readonly #pods: Informer<Pod>
  #plan: GatewayApiPlan | undefined
  /** UID of the Role that owns the generated workloads. */
  #owner: string | undefined

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, informers: GatewayApiInformers) {
    this.#settings = settings
    this.#dependencies = dependencies
    const { namespace, release } = settings
    const local = <T extends KubeObject>(resource: Resource) => informers.watch<T>({ resource, namespace })
    this.#classes = informers.discover(GATEWAY_CLASSES)
    this.#gateways = informers.discover(GATEWAYS)
    this.#services = local(SERVICES)
    this.#deployments = local(DEPLOYMENTS)
    // List the ServiceAccount first, since pods cannot start without their ServiceAccount.
    this.#workloads = [
      { resource: SERVICE_ACCOUNTS, cache: local(SERVICE_ACCOUNTS) },
      { resource: SERVICES, cache: this.#services },
      { resource: DEPLOYMENTS, cache: this.#deployments },
    ]
    const labelSelector = `component=${KIND},release=${release}`
    this.#pods = informers.watch({ resource: PODS, namespace, labelSelector })
    const filter = (secret: Secret) => ['tls.crt', 'tls.key'].every((key) => secretValue(secret, key) !== undefined)
    const which = { namespace, fieldSelector: EXCLUDE_HELM_SECRETS, pageSize: SECRETS_PAGE_SIZE, filter }
    this.#certificates = informers.watch<Secret>({ resource: SECRETS, ...which })
  }

  /** The gateways that should exist. */
  get wanted(): readonly EdgeGateway[] {
    return this.#deployable().map((plan) => ({ kind: KIND, name: plan.name, ports: portsOf(plan) }))
  }

  /** Recomputes the plan from the current Kubernetes objects. All informers must have synced. */
  plan(shared: Pick<GatewayApiObjects, 'grants' | 'labelsOf' | 'foreignEntries'>): GatewayApiPlan {
    this.#plan = planGateways({
      datacenter: this.#settings.datacenter,
      namespace: this.#settings.namespace,
      gateways: this.#gateways.all.filter(
        ({ spec, metadata }) =>
          spec.gatewayClassName === this.#settings.apiGateways.className && metadata.deletionTimestamp === undefined,
      ),
      naming: namingOf(this.#settings),
      ...shared,
      isRunning: (name) => this.#isRunning(name),
      addressesOf: (name) =>
        addressesOf(this.#services.get(`${this.#settings.name}-${name}`)).map(({ value }) => value),
      hasCertificate: (secret) => this.#certificates.get(secret) !== undefined,
      rejectionReason: (gateway) => this.#rejectionReason(gateway),
    })
    return this.#plan
  }

  #isRunning(name: string): boolean {
    const deployment = this.#deployments.get(`${this.#settings.name}-${name}`)
    return deployment !== undefined && isWorkloadOf(this.#settings.release, deployment)
  }

  /**
   * Reconciles the gateway workloads with the plan. A failure for one gateway does not stop the others.
   *
   * @param ownEntries - the config entries that the controller has stored. A gateway starts only after its own, because
   *   it could otherwise load an entry of the same name that someone else wrote
   * @throws the first failure
   */
  async run(ownEntries: ReadonlySet<string>): Promise<void> {
    const { api } = this.#dependencies
    const { name: prefix, namespace, release } = this.#settings
    const owner = await this.#ownerReference()
    const failures: unknown[] = []
    const there = this.#deployable()
    for (const plan of there) {
      if (!this.#isRunning(plan.name) && !ownEntries.has(entryKey(KIND, plan.name))) continue
      await this.#applyWorkloads(plan, owner).catch((error: unknown) => failures.push(error))
    }
    const namesOf = (plans: readonly GatewayPlan[]) => new Set(plans.map(({ name }) => `${prefix}-${name}`))
    for (const { resource, cache } of this.#workloads.toReversed()) {
      // Retain the Service of a Gateway that is not accepted: deleting a LoadBalancer Service would permanently lose
      // its external address.
      const names = namesOf(resource === SERVICES ? (this.#plan?.gateways ?? []) : there)
      for (const object of cache.all) {
        const { name, deletionTimestamp } = object.metadata
        if (!isWorkloadOf(release, object) || names.has(name) || deletionTimestamp) continue
        await api.remove(resource, name, namespace).catch((error: unknown) => failures.push(error))
      }
    }
    if (failures.length > 0) throw failures[0]
  }

  async #applyWorkloads(plan: GatewayPlan, owner: object): Promise<void> {
    const { api } = this.#dependencies
    const { namespace, release, apiGateways } = this.#settings
    const objects = workloadsOf(apiGateways.manifests, plan, owner)
    for (const { resource, cache } of this.#workloads) {
      const object = objects.find(({ kind }) => kind === resource.kind)
      if (object === undefined) continue
      const there = cache.get(object.metadata.name, namespace)
      // Another owner created an object with this name after the plan was computed. Leave that object unchanged; the
      // next plan will reject the Gateway.
      if (there !== undefined && !isWorkloadOf(release, there)) return
      if (resource === SERVICE_ACCOUNTS) {
        // A ServiceAccount has no fields to update.
        if (there === undefined) await api.create(resource, object)
      } else if (
        there?.metadata.annotations?.[CONTENT_HASH_ANNOTATION] !==
        object.metadata.annotations?.[CONTENT_HASH_ANNOTATION]
      ) {
        await api.apply(resource, object)
      }
    }
  }

  /** Updates the status of all GatewayClasses and Gateways. */
  async updateStatus(): Promise<void> {
    const { api, clock } = this.#dependencies
    const { name: prefix } = this.#settings
    const now = kubeTime(clock.wallMs())
    const failures: unknown[] = []
    const writeStatus = (resource: Resource, metadata: KubeObject['metadata'], status: object) =>
      api
        .apply<KubeObject & { readonly status: object }>(resource, { metadata, status }, 'status')
        .catch((error: unknown) => {
          if (!kubernetesError.is(error, 'KUBE_STATUS')) throw error
          failures.push(error)
        })
    const updateIfChanged = (
      resource: Resource,
      { metadata, status: before = {} }: Gateway | GatewayClass,
      status: object,
    ) => {
      const { name, namespace } = metadata
      const isCurrent = Object.entries(status).every(([key, value]) =>
        isDeepStrictEqual((before as Readonly<Record<string, unknown>>)[key] ?? [], value),
      )
      if (isCurrent) return
      const target = { name, ...(namespace === undefined ? {} : { namespace }) }
      return writeStatus(resource, target, status)
    }
    for (const each of this.#classes.all.filter(({ spec }) => spec.controllerName === CONTROLLER_NAME)) {
      const { conditions } = (each.status ?? {}) as { readonly conditions?: Parameters<typeof withTransitionTimes>[1] }
      const moment = { now, generation: each.metadata.generation ?? 0 }
      await updateIfChanged(GATEWAY_CLASSES, each, {
        conditions: withTransitionTimes([acceptedCondition()], conditions, moment),
      })
    }
    for (const plan of this.#plan?.gateways ?? []) {
      const { gateway, name } = plan
      const hasReadyPod = this.#pods.all.some((pod) => pod.metadata.labels?.['gateway'] === name && isReady(pod))
      const moment = { now, generation: gateway.metadata.generation ?? 0 }
      await updateIfChanged(GATEWAYS, gateway, {
        ...gatewayStatus(plan, this.#services.get(`${prefix}-${name}`), hasReadyPod, moment),
      })
    }
    if (failures.length > 0) throw failures[0]
  }

  /**
   * The gateways that can be deployed. Gateways without ports are left out, because Kubernetes rejects a Service
   * without ports.
   */
  #deployable(): readonly GatewayPlan[] {
    return (this.#plan?.gateways ?? []).filter((plan) => plan.problem === undefined && portsOf(plan).length > 0)
  }

  /**
   * Returns the reason to reject a Gateway, if any. A gateway's service identity is its name, so a Gateway is only
   * allowed in namespaces that may join the mesh. The name must also fit a Service name: at most 63 lower-case letters,
   * digits and hyphens.
   */
  #rejectionReason({ metadata: { name, namespace = '' } }: Gateway): string | undefined {
    const { name: prefix, namespace: own, release, apiGateways, injection } = this.#settings
    if (namespace !== own && !isNamespaceAllowed(namespace, injection)) {
      return `namespace "${namespace}" is excluded from the mesh by connectInject.k8sAllowNamespaces or k8sDenyNamespaces`
    }
    if (apiGateways.taken.includes(name)) return `the name "${name}" is already in use in the datacenter`
    for (const { resource, cache } of this.#workloads) {
      const there = cache.get(`${prefix}-${name}`, own)
      if (there !== undefined && !isWorkloadOf(release, there)) {
        return `${resource.kind} "${own}/${there.metadata.name}" already exists and was not created for a Gateway`
      }
    }
    const maxLength = 62 - prefix.length
    if (/^[a-z0-9-]+$/.test(name) && name.length <= maxLength) return undefined
    return `the name must be at most ${maxLength} lower-case letters, digits and hyphens`
  }

  /**
   * Returns an owner reference to the chart's API gateway Role, so that Kubernetes garbage-collects the workloads when
   * API gateways are disabled or the release is uninstalled.
   */
  async #ownerReference(): Promise<object> {
    const { name: prefix, namespace } = this.#settings
    const name = `${prefix}-${KIND}`
    this.#owner ??= (await this.#dependencies.api.get(ROLES, name, namespace))?.metadata.uid
    return { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'Role', name, uid: this.#owner ?? '' }
  }
}
