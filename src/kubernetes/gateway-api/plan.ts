/**
 * Translates Gateways and their ListenerSets to KubernetesGateway records, config entries and conditions. No I/O.
 *
 * Intentions refer to a gateway by its mesh identity. If several Gateways have the same identity, the oldest wins.
 */

import { errorMessageOf } from '#base'
import { type ConfigEntry, encode, type GatewayCertificate, KubernetesGateway } from '#codec'
import {
  findGatewayForEnvoyProblem,
  findKubernetesGatewayProblem,
  GATEWAY_API_LIMITS,
  selectClientAddressMeta,
} from '#mesh'
import type { ServiceNaming } from '../definitions/naming.ts'
import { type GatewayAddressPlan, planGatewayAddresses } from './addresses.ts'
import { findGatewayNamespaceProblem } from './backends.ts'
import {
  CERTIFICATES_MOUNT_PATH,
  type CertificateReferrer,
  isReferenceProblem,
  resolveCertificate,
} from './certificates.ts'
import {
  assertEntryNameAvailable,
  assertEnvoyAccepts,
  buildManagedConfigEntry,
  type ConfigEntryBuildContext,
  configEntryKey,
} from './entries.ts'
import { restoreBrokenListeners, restoreGateway } from './gateway-fallback.ts'
import { deriveGatewayWorkloadNames, type GatewayWorkloadNames } from './gateway-names.ts'
import { requestedTrafficPolicy } from './infrastructure.ts'
import { type JwtPolicyInputs, withGatewayPolicies } from './jwt-policies.ts'
import { decodeSource, encodeSource, withAttachedSources } from './last-good.ts'
import {
  type ListenerSetPlan,
  type ListenerSetPlanInputs,
  parentGatewayKey,
  planListenerSets,
  rejectedListenerSetPlan,
} from './listener-sets.ts'
import { isListenerServed, type ListenerPlan, planListeners, withHostnameOverlapWarning } from './listeners.ts'
import { type Condition, compareOldestFirst, createCondition, type Gateway, type ListenerSet } from './objects.ts'
import type { RouteParent } from './route-parents.ts'
import {
  listenerCertificates,
  selectConfigEntryListeners,
  selectListenersToServe,
  toConfigEntryListener,
  toKubernetesListeners,
} from './served-listeners.ts'
import { unsupportedGatewayFields, unsupportedListenerFields } from './supported-fields.ts'
import { type Holdable, listenerSetOf, UnknownKinds } from './unknown-kinds.ts'

const REPLACED = 'the api-gateway config entry for this Gateway was written by an operator or another cluster'

/** All inputs of planGateways(). */
export interface GatewayApiPlanInputs extends ConfigEntryBuildContext, ListenerSetPlanInputs, JwtPolicyInputs {
  /** How mesh services are named. Defaults to flat names, which have no namespace. */
  readonly naming?: ServiceNaming
  /** The name prefix of the release's objects; defaults to `consul`. */
  readonly prefix?: string
  /** The Gateways of this release's GatewayClasses. */
  readonly gateways: readonly Gateway[]
  readonly listenerSets?: readonly ListenerSet[]
  /** Returns the reason to reject a Gateway, if any. */
  readonly rejectionReason: (gateway: Gateway, placement: GatewayWorkloadNames) => string | undefined
  /** Returns why a GatewayClass is not accepted, if so. */
  readonly classProblemOf?: (name: string) => string | undefined
  /** Whether a gateway has a Deployment. */
  readonly isRunning?: (placement: GatewayWorkloadNames) => boolean
  /** Returns the addresses of a gateway's Service. */
  readonly addressesOf?: (placement: GatewayWorkloadNames) => readonly string[]
}

export interface GatewayPlan extends Holdable {
  readonly gateway: Gateway
  /** The gateway's mesh identity. */
  readonly name: string
  readonly placement: GatewayWorkloadNames
  /** Why the Gateway is rejected; undefined if it is accepted. */
  readonly problem: string | undefined
  /** The `reason` of the `Accepted` condition if the Gateway is rejected. */
  readonly reason: 'Invalid' | 'InvalidParameters' | 'UnsupportedAddress'
  /** The Gateway's fields that are set but have no effect. */
  readonly ignored: readonly string[]
  readonly addresses: GatewayAddressPlan
  /** The Gateway's own listeners. */
  readonly listeners: readonly ListenerPlan[]
  readonly listenerSets: readonly ListenerSetPlan[]
  /** The `ResolvedRefs` condition if the backend client certificate cannot be used. */
  readonly unresolved: Condition | undefined
  /** Undefined if the Gateway is rejected. */
  readonly record: KubernetesGateway | undefined
  /** The `api-gateway` config entry, for other datacenters, which cannot use `record`. */
  readonly entry: ConfigEntry | undefined
  /** Names of the Secrets that the gateway's pods mount. */
  readonly secrets: readonly string[]
  /** The plan of an invalid edit. If it is set, the other fields describe the last good configuration. */
  readonly edit?: GatewayPlan
}

export interface GatewayApiPlan {
  readonly gateways: readonly GatewayPlan[]
  /** The objects that routes can use as a `parentRef`, including those that are not accepted. */
  readonly parents: readonly RouteParent[]
  readonly records: readonly KubernetesGateway[]
  readonly entries: readonly ConfigEntry[]
}

/** Computes the records, config entries and statuses for all Gateways. */
export function planGateways(objects: GatewayApiPlanInputs): GatewayApiPlan {
  const listenerSets = Map.groupBy(objects.listenerSets ?? [], parentGatewayKey)
  const claims = new NameClaims()
  const { unknown = new UnknownKinds() } = objects
  const planGateway = (gateway: Gateway): GatewayPlan => {
    const { name, namespace = '' } = gateway.metadata
    const placement = deriveGatewayWorkloadNames(gateway, { prefix: 'consul', ...objects })
    const good = decodeSource(gateway, objects.gatewaySourceOf?.(placement.service))
    if (unknown.storedGateway(placement.service)?.Listeners?.some(({ Name }) => listenerSetOf(Name)))
      unknown.consult('ListenerSet')
    const classProblem = objects.classProblemOf?.(gateway.spec.gatewayClassName)
    // A rejected Gateway does not reserve its name.
    const rejection =
      objects.rejectionReason(gateway, placement) ??
      namespaceProblem(namespace, objects) ??
      (good ? undefined : classProblem) ??
      claims.claim(namespace, placement)
    const planOf = (version: Gateway, problem?: string) =>
      gatewayPlan(version, placement, listenerSets.get(`${namespace}/${name}`) ?? [], problem, objects)
    const plan = planOf(gateway, rejection ?? classProblem)
    // A Gateway that has lost the right to its name or namespace must not keep running.
    return withSource(
      withGatewayPolicies(good && rejection === undefined ? withFallback(plan, good, planOf) : plan, objects),
    )
  }
  const gateways = objects.gateways.toSorted(compareOldestFirst).map((gateway) => {
    const plan = unknown.track(() => planGateway(gateway))
    // No answer from an unknown kind could undo a rejection.
    return plan.heldBy && plan.problem !== undefined ? { ...plan, heldBy: undefined } : plan
  })
  return {
    gateways,
    parents: gateways.flatMap(routeParentsOf),
    records: gateways.flatMap(({ record }) => record ?? []),
    entries: gatewayEntries(gateways, objects),
  }
}

/** Returns the config entries of gateways and of their certificates. */
export function gatewayEntries(
  plans: readonly GatewayPlan[],
  context: ConfigEntryBuildContext,
): readonly ConfigEntry[] {
  const withEntry = plans.filter((plan) => plan.entry !== undefined)
  return [
    ...[...new Set(withEntry.flatMap(({ secrets }) => secrets))].map((secret) => certificateEntry(secret, context)),
    ...withEntry.flatMap(({ entry }) => entry ?? []),
  ]
}

/** Returns the plan that serves an edit: its own, unless the edit breaks what the last good spec can still serve. */
function withFallback(edit: GatewayPlan, good: Gateway, planOf: (version: Gateway) => GatewayPlan): GatewayPlan {
  const canRun = ({ problem, addresses }: GatewayPlan) => problem === undefined && addresses.withholds !== 'all'
  if (canRun(edit) && edit.listeners.every(isListenerServed)) return edit
  const working = planOf(good).listeners.flatMap((each) => (isListenerServed(each) ? each.listener : []))
  const restored = canRun(edit)
    ? restoreBrokenListeners(edit.gateway, good, edit.listeners, working)
    : restoreGateway(edit.gateway, good)
  const plan = restored && planOf(restored)
  return plan && canRun(plan) && plan.listeners.length > 0 ? { ...plan, edit } : edit
}

function withSource(plan: GatewayPlan): GatewayPlan {
  const { record, gateway } = plan
  if (record === undefined) return plan
  const Source = encodeSource(gateway, GATEWAY_API_LIMITS.gatewayBytes - encode(KubernetesGateway, record).length)
  const sets = plan.listenerSets.flatMap((each) => (each.listeners.some(isListenerServed) ? each.listenerSet : []))
  return { ...plan, record: withAttachedSources({ ...record, Source }, sets) }
}

const namespaceProblem = (namespace: string, { naming, allNamespaces }: GatewayApiPlanInputs): string | undefined =>
  naming && !naming.hasFlatNames && !allNamespaces ? findGatewayNamespaceProblem(namespace, naming) : undefined

/** Tracks the mesh service names and object names already taken. Gateways claim their names oldest first. */
class NameClaims {
  readonly #services = new Set<string>()
  readonly #objects = new Set<string>()
  readonly #counts = new Map<string, number>()

  /** Reserves a Gateway's names. @returns an error message if a name is taken or a Gateway limit is reached */
  claim(
    namespace: string,
    { service, namespace: place, objectName, isNamespaced }: GatewayWorkloadNames,
  ): string | undefined {
    if (this.#services.has(service) || this.#objects.has(`${place}/${objectName}`)) {
      return isNamespaced
        ? `an older Gateway already uses the mesh identity "${service}" or the Kubernetes object name "${objectName}"`
        : `an older Gateway in another namespace is already named "${service}"`
    }
    const { gateways, gatewaysPerNamespace } = GATEWAY_API_LIMITS
    const count = this.#counts.get(namespace) ?? 0
    if (count >= gatewaysPerNamespace || this.#services.size >= gateways) {
      return `the limit is ${gatewaysPerNamespace} Gateways in a namespace and ${gateways} in the cluster`
    }
    this.#services.add(service)
    this.#objects.add(`${place}/${objectName}`)
    this.#counts.set(namespace, count + 1)
    return undefined
  }
}

function routeParentsOf({
  gateway,
  name,
  problem,
  listeners,
  listenerSets,
  entry,
}: GatewayPlan): readonly RouteParent[] {
  const shadowed = selectConfigEntryListeners(listeners).flatMap(({ plan, source }) => (plan === source ? [] : [plan]))
  const parentListeners = (plans: readonly ListenerPlan[], hasEntry: boolean) =>
    plans.map((plan) => ({
      plan,
      recordName: isListenerServed(plan) ? plan.recordName : undefined,
      isInEntry: hasEntry && !shadowed.includes(plan),
    }))
  const named = ({ metadata }: Gateway | ListenerSet) => ({
    ...{ namespace: metadata.namespace ?? '', name: metadata.name, service: name },
  })
  return [
    { kind: 'Gateway', ...named(gateway), problem, listeners: parentListeners(listeners, entry !== undefined) },
    ...listenerSets.map((plan) => ({
      ...({ kind: 'ListenerSet', ...named(plan.listenerSet), problem: plan.refusal?.message } as const),
      listeners: parentListeners(plan.listeners, false),
    })),
  ]
}

function gatewayPlan(
  gateway: Gateway,
  placement: GatewayWorkloadNames,
  listenerSets: readonly ListenerSet[],
  rejection: string | undefined,
  objects: GatewayApiPlanInputs,
): GatewayPlan {
  const { service: name, isNamespaced } = placement
  const from = { kind: 'Gateway', namespace: gateway.metadata.namespace ?? '', mountsSecrets: !isNamespaced } as const
  // A Gateway that is rejected outright must not make the controller read Secrets.
  const unread = (namespace: string, name: string) =>
    `"${namespace}/${name}" was not read, because the Gateway is rejected`
  const readable = rejection === undefined ? objects : { ...objects, secretOf: unread, configMapOf: unread }
  const own = planListeners(gateway, from, readable)
  const fields = unsupportedGatewayFields(gateway, isNamespaced)
  const ignored = [...fields.ignored, ...own.flatMap(({ listener }) => unsupportedListenerFields(listener).ignored)]
  // Rejecting the Gateway for a typing error would take its listeners down.
  for (const { problems } of [selectClientAddressMeta(gateway.metadata.annotations), requestedTrafficPolicy(gateway)])
    ignored.unshift(...problems.map((each) => `annotation ${each}`))
  const isRunning = objects.isRunning?.(placement) === true
  const assigned = objects.addressesOf?.(placement) ?? []
  const addresses = planGatewayAddresses(gateway, assigned, { mayRequest: isNamespaced, isRunning })
  const { certificate, unresolved } = clientCertificateOf(gateway, from, readable)
  const plan = { gateway, name, placement, ignored, addresses, unresolved }
  const rejected = (reason: GatewayPlan['reason'], problem: string): GatewayPlan => ({
    ...{ ...plan, reason, problem, listeners: own, record: undefined, entry: undefined, secrets: [] },
    listenerSets: listenerSets.map((each) =>
      rejectedListenerSetPlan(each, 'ParentNotAccepted', 'the Gateway is not accepted'),
    ),
  })
  if (rejection !== undefined) return rejected('Invalid', rejection)
  if (addresses.rejection !== undefined) return rejected('UnsupportedAddress', addresses.rejection)
  const [field] = fields.rejected
  if (field !== undefined) {
    return rejected(field.endsWith('parametersRef') ? 'InvalidParameters' : 'Invalid', `${field} is not supported`)
  }
  // An `api-gateway` config entry written by an operator or another cluster overrides this Gateway's record. That entry
  // supports neither client certificates nor ListenerSets.
  const isReplaced = objects.foreignEntries?.has(configEntryKey('api-gateway', name)) === true
  const sets = isReplaced
    ? listenerSets.map((each) =>
        rejectedListenerSetPlan(each, 'Invalid', `the Gateway ignores ListenerSets: ${REPLACED}`),
      )
    : planListenerSets(gateway, own, listenerSets, objects, name)
  const all = [...own, ...sets.flatMap(({ listeners }) => listeners)]
  const warned = (plans: readonly ListenerPlan[]) => plans.map((each) => withHostnameOverlapWarning(each, all))
  try {
    // Reject the Gateway if someone else wrote an `api-gateway` config entry with the same name, because routes bind to
    // a gateway by name alone. A gateway that is already running is exempt: the entry may come from the same Gateway in
    // another cluster, or an operator may have taken the entry over.
    if (!isRunning || gateway.spec.tls?.frontend !== undefined) assertEntryNameAvailable('api-gateway', name, objects)
    if (isReplaced) ignored.unshift(`spec.listeners (${REPLACED})`)
    const record = recordOf(gateway, name, all, certificate)
    return {
      ...{ ...plan, reason: 'Invalid', problem: undefined, record, listeners: warned(own) },
      listenerSets: sets.map((each) => ({ ...each, listeners: warned(each.listeners) })),
      entry: isNamespaced ? undefined : entryOf(gateway, name, own, objects),
      secrets: (record.Certificates ?? []).flatMap(({ Name, AreFiles }) => (AreFiles ? [Name] : [])).sort(),
    }
  } catch (error) {
    return rejected('Invalid', errorMessageOf(error))
  }
}

/** Resolves the certificate that a gateway presents to backends that have a BackendTLSPolicy. */
function clientCertificateOf({ spec }: Gateway, from: CertificateReferrer, objects: GatewayApiPlanInputs) {
  const ref = spec.tls?.backend?.clientCertificateRef
  const resolved = ref && resolveCertificate(ref, from, objects)
  if (resolved === undefined || !isReferenceProblem(resolved)) return { certificate: resolved, unresolved: undefined }
  const reason = resolved.cause === 'grant' ? 'RefNotPermitted' : 'InvalidClientCertificateRef'
  return { certificate: undefined, unresolved: createCondition('ResolvedRefs', false, reason, resolved.message) }
}

/** Builds a Gateway's KubernetesGateway record. @throws if the servers would reject the record */
function recordOf(
  { metadata }: Gateway,
  Service: string,
  listeners: readonly ListenerPlan[],
  clientCertificate: GatewayCertificate | undefined,
): KubernetesGateway {
  const served = selectListenersToServe(listeners)
  const certificates = [...listenerCertificates(served), ...(clientCertificate ? [clientCertificate] : [])]
  const { meta } = selectClientAddressMeta(metadata.annotations)
  const record = KubernetesGateway.of({
    ...{ Service, Namespace: metadata.namespace ?? '', Name: metadata.name },
    Listeners: toKubernetesListeners(served),
    Certificates: [...new Map(certificates.map((each) => [each.Name, each])).values()],
    ClientCertificate: clientCertificate?.Name ?? '',
    Meta: Object.keys(meta).length > 0 ? meta : null,
  })
  // Omit the certificates from the Envoy check: they were already validated, with caching, when they were resolved.
  const Listeners = record.Listeners?.map((each) => ({ ...each, Certificates: [], ClientCAs: '' })) ?? null
  const problem =
    findKubernetesGatewayProblem(record) ??
    findGatewayForEnvoyProblem({ ...record, Listeners, Certificates: [], ClientCertificate: '' })
  if (problem !== undefined) throw new Error(problem)
  return record
}

/** Builds a Gateway's `api-gateway` config entry. @throws ENTRY_INVALID, or an Error if Envoy would reject the entry */
function entryOf(
  gateway: Gateway,
  name: string,
  own: readonly ListenerPlan[],
  objects: GatewayApiPlanInputs,
): ConfigEntry {
  const Listeners = selectConfigEntryListeners(own).map(toConfigEntryListener)
  const { meta } = selectClientAddressMeta(gateway.metadata.annotations)
  return assertEnvoyAccepts(
    gateway,
    buildManagedConfigEntry('api-gateway', name, { Listeners }, objects, meta),
    objects,
  )
}

const certificateEntry = (secret: string, objects: ConfigEntryBuildContext): ConfigEntry =>
  buildManagedConfigEntry(
    'file-system-certificate',
    secret,
    {
      Certificate: `${CERTIFICATES_MOUNT_PATH}/${secret}/tls.crt`,
      PrivateKey: `${CERTIFICATES_MOUNT_PATH}/${secret}/tls.key`,
    },
    objects,
  )
