/**
 * Types for the Gateway API fields that the controller reads, and for the status conditions that it writes.
 *
 * Source: the reference of the Gateway API, https://gateway-api.sigs.k8s.io/reference/spec/
 */
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'

export const GATEWAY_API_GROUP = 'gateway.networking.k8s.io'

export const gatewayApiResource = (
  plural: string,
  kind: string,
  version = 'v1',
  namespaced = true,
): KubeResourceType => ({
  ...{ group: GATEWAY_API_GROUP, version, plural, kind, namespaced },
})
export const GATEWAY_CLASSES = gatewayApiResource('gatewayclasses', 'GatewayClass', 'v1', false)
export const GATEWAYS = gatewayApiResource('gateways', 'Gateway')
export const LISTENER_SETS = gatewayApiResource('listenersets', 'ListenerSet')
export const REFERENCE_GRANTS = gatewayApiResource('referencegrants', 'ReferenceGrant', 'v1beta1')

/** A reference to another object. The default namespace is the referring object's. */
export interface ObjectReference {
  readonly group?: string
  readonly kind?: string
  readonly name: string
  readonly namespace?: string
}

interface LabelSelector {
  readonly matchLabels?: Readonly<Record<string, string>>
  readonly matchExpressions?: readonly {
    readonly key: string
    readonly operator: string
    readonly values?: readonly string[]
  }[]
}

export interface GatewayListener {
  readonly name: string
  readonly hostname?: string
  readonly port: number
  readonly protocol: string
  readonly tls?: {
    readonly mode?: string
    readonly certificateRefs?: readonly ObjectReference[]
    readonly options?: Readonly<Record<string, string>>
  }
  readonly allowedRoutes?: {
    readonly namespaces?: { readonly from?: string; readonly selector?: LabelSelector }
    readonly kinds?: readonly { readonly group?: string; readonly kind: string }[]
  }
}

/** A status condition of a Gateway API object. */
export interface Condition {
  readonly type: string
  readonly status: 'True' | 'False' | 'Unknown'
  readonly reason: string
  readonly message: string
  readonly observedGeneration?: number
  readonly lastTransitionTime?: string
}

/** Builds a status condition. */
export const createCondition = (type: string, status: boolean, reason: string, message = ''): Condition => ({
  ...{ type, status: status ? 'True' : 'False', reason, message },
})

export const acceptedCondition = (): Condition => createCondition('Accepted', true, 'Accepted')

/** Type of the condition that lists an accepted object's ignored fields. The condition is omitted if there are none. */
export const FIELDS_SUPPORTED_CONDITION = 'consul.hashicorp.com/FieldsSupported'
/** False on a route whose hostnames exceed the Gateway's limit on inherited wildcard routes. */
export const WILDCARD_FALLBACK_CONDITION = 'consul.hashicorp.com/WildcardFallback'

export const ignoredFieldsConditions = (fields: readonly string[]): readonly Condition[] =>
  fields.length === 0
    ? []
    : [
        createCondition(
          FIELDS_SUPPORTED_CONDITION,
          false,
          'FieldsIgnored',
          `ignored fields: ${fields.slice(0, 8).join(', ')}`,
        ),
      ]

interface FrontendTls {
  readonly validation?: { readonly caCertificateRefs?: readonly ObjectReference[]; readonly mode?: string }
}

/** The fields of a Gateway that the controller reads. */
export interface Gateway extends KubeObject {
  readonly spec: {
    readonly gatewayClassName: string
    readonly listeners: readonly GatewayListener[]
    readonly addresses?: readonly { readonly type?: string; readonly value?: string; readonly routability?: string }[]
    readonly allowedListeners?: { readonly namespaces?: { readonly from?: string; readonly selector?: LabelSelector } }
    readonly tls?: {
      readonly backend?: { readonly clientCertificateRef?: ObjectReference }
      readonly frontend?: {
        readonly default?: FrontendTls
        readonly perPort?: readonly { readonly port: number; readonly tls?: FrontendTls }[]
      }
    }
    readonly infrastructure?: {
      readonly labels?: Readonly<Record<string, string>>
      readonly annotations?: Readonly<Record<string, string>>
    }
  }
  readonly status?: object
}

/** Listeners that are added to a Gateway. */
export interface ListenerSet extends KubeObject {
  readonly spec: { readonly parentRef: ObjectReference; readonly listeners: readonly GatewayListener[] }
  readonly status?: object
}

/** The fields of a GatewayClass that the controller reads. */
export interface GatewayClass extends KubeObject {
  readonly spec: { readonly controllerName: string; readonly parametersRef?: object }
  readonly status?: object
}

/** A ReferenceGrant, which permits objects in other namespaces to reference objects in the grant's namespace. */
export interface ReferenceGrant extends KubeObject {
  readonly spec: {
    readonly from: readonly { readonly group: string; readonly kind: string; readonly namespace: string }[]
    readonly to: readonly { readonly group: string; readonly kind: string; readonly name?: string }[]
  }
}

export type NamespaceLabelLookup = (namespace: string) => Readonly<Record<string, string>>

/** Whether a label selector matches these labels. An unknown operator matches nothing. */
export function matchesLabelSelector(
  { matchLabels = {}, matchExpressions = [] }: LabelSelector,
  labels: Readonly<Record<string, string>>,
): boolean {
  return (
    Object.entries(matchLabels).every(([key, value]) => labels[key] === value) &&
    matchExpressions.every(({ key, operator, values = [] }) => {
      const value = labels[key]
      if (operator === 'Exists') return value !== undefined
      if (operator === 'DoesNotExist') return value === undefined
      if (operator === 'In') return value !== undefined && values.includes(value)
      return operator === 'NotIn' && (value === undefined || !values.includes(value))
    })
  )
}

/** Whether a reference is permitted: it stays within one namespace, or a ReferenceGrant allows it. */
export function isReferenceGranted(
  grants: readonly ReferenceGrant[],
  from: { readonly kind: string; readonly namespace: string },
  to: { readonly group?: string; readonly kind: string; readonly namespace: string; readonly name: string },
): boolean {
  if (from.namespace === to.namespace) return true
  return grants.some(
    ({ metadata, spec }) =>
      metadata.namespace === to.namespace &&
      spec.from.some(
        ({ group, kind, namespace }) =>
          group === GATEWAY_API_GROUP && kind === from.kind && namespace === from.namespace,
      ) &&
      spec.to.some(
        ({ group, kind, name }) => group === (to.group ?? '') && kind === to.kind && (name ?? to.name) === to.name,
      ),
  )
}

/** Sorts the oldest object first, and objects of the same age by namespace and name. */
export function compareOldestFirst({ metadata: a }: KubeObject, { metadata: b }: KubeObject): number {
  const keyOf = ({ creationTimestamp = '', namespace = '', name }: typeof a) =>
    `${creationTimestamp} ${namespace}/${name}`
  return keyOf(a) < keyOf(b) ? -1 : 1
}
