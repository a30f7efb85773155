/**
 * Translates Gateway API Gateways to config entries and status conditions. No I/O.
 *
 * A mesh API gateway is named after its Gateway object, and intentions refer to the gateway by that name. If several
 * Gateways share a name, the oldest wins.
 */
import { messageOf } from '#base'
import type { ConfigEntry, KubernetesGateway } from '#codec'
import type { Naming } from '../definitions/naming.ts'
import { gatewayNamespaceProblem } from './backends.ts'
import { assertEnvoyAccepts, type EntryContext, entry, entryKey, rejectTaken } from './entries.ts'
import {
  apiGatewayListenerFields,
  type CertificateObjects,
  fallbackListenerOf,
  type ListenerPlan,
  permittedSecrets,
  planListeners,
} from './listeners.ts'
import { byAge, type Gateway, type NamespaceLabelLookup } from './objects.ts'
import type { RouteParent } from './route-parents.ts'
import { lacksPrivateAddress, unsupportedGatewayFields, unsupportedListenerFields } from './supported-fields.ts'

/** Mount path of certificate Secrets in gateway pods, with one subdirectory per Secret. */
export const CERTIFICATES_MOUNT_PATH = '/consul/certificates'

/** All inputs of planGateways(). */
export interface GatewayApiObjects extends EntryContext, CertificateObjects {
  /** Flat by default. */
  readonly naming?: Naming
  /** The Gateways of this release's GatewayClass. */
  readonly gateways: readonly Gateway[]
  readonly labelsOf: NamespaceLabelLookup
  /** Returns the reason to reject a Gateway, if any. */
  readonly rejectionReason: (gateway: Gateway) => string | undefined
  /** Whether the named gateway has a Deployment. */
  readonly isRunning?: (name: string) => boolean
  /** Returns the addresses of the named gateway's Service. */
  readonly addressesOf?: (name: string) => readonly string[]
}

export interface GatewayPlan {
  readonly gateway: Gateway
  readonly name: string
  /** Why the Gateway is rejected; undefined if it is accepted. */
  readonly problem: string | undefined
  /** The `reason` of the `Accepted` condition if the Gateway is rejected. */
  readonly reason: 'Invalid' | 'InvalidParameters' | 'UnsupportedAddress'
  /** The Gateway's fields that are set but have no effect. */
  readonly ignored: readonly string[]
  /** The `api-gateway` config entry; undefined if the Gateway is rejected. */
  readonly entry: ConfigEntry | undefined
  readonly listeners: readonly ListenerPlan[]
  /** Names of the certificate Secrets to mount, including those that do not exist yet. */
  readonly secrets: readonly string[]
}

export interface GatewayApiPlan {
  readonly gateways: readonly GatewayPlan[]
  /** The objects that routes can name as a parent, including those that are not accepted. */
  readonly parents: readonly RouteParent[]
  readonly records: readonly KubernetesGateway[]
  readonly entries: readonly ConfigEntry[]
}

/** Computes the config entries and statuses for all Gateways. */
export function planGateways(objects: GatewayApiObjects): GatewayApiPlan {
  const owners = new Set<string>()
  const gateways = objects.gateways.toSorted(byAge).map((gateway) => {
    const { name } = gateway.metadata
    const isTaken = owners.has(name)
    const { naming } = objects
    const misplaced =
      naming?.mode === 'qualified' ? gatewayNamespaceProblem(gateway.metadata.namespace ?? '', naming) : undefined
    const rejection = objects.rejectionReason(gateway) ?? misplaced
    // A rejected Gateway does not reserve its name.
    if (rejection === undefined) owners.add(name)
    const problem =
      rejection ?? (isTaken ? `an older Gateway in another namespace is already named "${name}"` : undefined)
    return gatewayPlan(gateway, problem, objects)
  })
  const there = gateways.filter(({ problem }) => problem === undefined)
  return {
    gateways,
    parents: gateways.map(routeParentOf),
    records: [],
    entries: [
      ...[...new Set(there.flatMap(({ secrets }) => secrets))]
        .filter(objects.hasCertificate)
        .map((secret) => certificateEntry(secret, objects)),
      ...there.flatMap(({ entry }) => entry ?? []),
    ],
  }
}

const routeParentOf = ({ gateway, name, problem, listeners, entry }: GatewayPlan): RouteParent => ({
  kind: 'Gateway',
  namespace: gateway.metadata.namespace ?? '',
  name: gateway.metadata.name,
  problem,
  service: name,
  listeners: listeners.map((plan) => ({
    plan,
    recordName: plan.problems.length === 0 ? plan.listener.name : undefined,
    isInEntry: entry !== undefined && fallbackListenerOf(plan, listeners) === undefined,
  })),
})

function gatewayPlan(gateway: Gateway, rejection: string | undefined, objects: GatewayApiObjects): GatewayPlan {
  const { name } = gateway.metadata
  const listeners = planListeners(gateway, objects)
  const fields = unsupportedGatewayFields(gateway)
  const ignored = [
    ...fields.ignored,
    ...listeners.flatMap(({ listener }) => unsupportedListenerFields(listener).ignored),
  ]
  const plan = { gateway, name, listeners, ignored, secrets: permittedSecrets(gateway, objects) }
  const rejected = (reason: GatewayPlan['reason'], problem: string) => ({ ...plan, reason, problem, entry: undefined })
  if (rejection !== undefined) return rejected('Invalid', rejection)
  if (lacksPrivateAddress(gateway, objects.addressesOf?.(name) ?? [])) {
    const problem =
      'a private or named address in spec.addresses is not supported: request an internal load balancer in spec.infrastructure.annotations'
    return rejected('UnsupportedAddress', problem)
  }
  const [field] = fields.rejected
  if (field !== undefined) {
    return rejected(field.endsWith('parametersRef') ? 'InvalidParameters' : 'Invalid', `${field} is not supported`)
  }
  try {
    // Reject the Gateway if someone else wrote an `api-gateway` config entry with the same name, because routes bind to
    // a gateway by name alone. A gateway that is already running is exempt: the entry may come from the same Gateway in
    // another cluster, or an operator may have taken the entry over.
    if (objects.isRunning?.(name) !== true) rejectTaken('api-gateway', name, objects)
    else if (objects.foreignEntries?.has(entryKey('api-gateway', name))) {
      ignored.unshift('spec.listeners (an operator or another cluster wrote the config entry of this name)')
    }
    const made = assertEnvoyAccepts(
      gateway,
      entry('api-gateway', name, { Listeners: apiGatewayListenerFields(listeners) }, objects),
      objects,
    )
    return { ...plan, reason: 'Invalid', problem: undefined, entry: made }
  } catch (error) {
    return rejected('Invalid', messageOf(error))
  }
}

const certificateEntry = (secret: string, objects: GatewayApiObjects): ConfigEntry =>
  entry(
    'file-system-certificate',
    secret,
    {
      Certificate: `${CERTIFICATES_MOUNT_PATH}/${secret}/tls.crt`,
      PrivateKey: `${CERTIFICATES_MOUNT_PATH}/${secret}/tls.key`,
    },
    objects,
  )
