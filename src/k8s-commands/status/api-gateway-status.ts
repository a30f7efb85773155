/**
 * Reports the health of Gateway API objects from their status conditions, and the CRDs that are missing.
 */
import { errorMessageOf } from '#base'
import {
  type Condition,
  type ControllerSettings,
  FIELDS_SUPPORTED_CONDITION,
  GATEWAY_CONTROLLER_NAME,
  GATEWAY_POLICIES,
  isGatewayClassOfRelease,
  type KubeObject,
  ROUTE_AUTH_FILTERS,
  WILDCARD_FALLBACK_CONDITION,
} from '#kubernetes'
import { ROUTE_KINDS } from '#mesh'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listGatewayApiObjects } from '../cluster/gateway-api-objects.ts'
import { checkGatewayClassConflict } from '../preflight/gateway-api-check.ts'

interface Conditioned {
  readonly conditions?: readonly Condition[]
}

/** A Gateway API object of any kind, with only the fields that the checks read. */
interface ApiObject extends KubeObject {
  readonly spec?: {
    readonly controllerName?: string
    readonly gatewayClassName?: string
    readonly parentRef?: { readonly name: string; readonly namespace?: string }
  }
  readonly status?: Conditioned & {
    readonly addresses?: readonly { readonly value: string }[]
    readonly listeners?: readonly (Conditioned & { readonly name: string })[]
    readonly parents?: readonly (Conditioned & { readonly controllerName: string })[]
    readonly ancestors?: readonly (Conditioned & { readonly controllerName: string })[]
  }
}

/** A gateway serves nothing without these kinds. The other kinds were added in later versions of the Gateway API. */
const REQUIRED_KINDS = ['Gateway', 'HTTPRoute']
/** The kinds whose status has a `parents` or `ancestors` list, to which each controller adds its entries. */
const ATTACHING_KINDS = [...ROUTE_KINDS, 'BackendTLSPolicy']
const KINDS = ['GatewayClass', 'Gateway', 'ListenerSet', ...ATTACHING_KINDS, 'ReferenceGrant']
/** Condition types with negative polarity: status `True` indicates a problem. */
const NEGATIVE_TYPES = ['Conflicted', 'PartiallyInvalid', 'OverlappingTLSConfig', 'InsecureFrontendValidationMode']
const WARNING_TYPES = [
  FIELDS_SUPPORTED_CONDITION,
  WILDCARD_FALLBACK_CONDITION,
  'OverlappingTLSConfig',
  'InsecureFrontendValidationMode',
]
const IRREGULAR_PLURALS: Readonly<Record<string, string>> = {
  GatewayClass: 'gatewayclasses',
  BackendTLSPolicy: 'backendtlspolicies',
}

const pluralOf = (kind: string): string => IRREGULAR_PLURALS[kind] ?? `${kind.toLowerCase()}s`
const nameOf = ({ metadata }: KubeObject): string => `${metadata.namespace}/${metadata.name}`

/** Checks the status of all Gateway API objects that belong to this Helm release. */
export async function checkApiGatewayStatus(
  {
    apiGateways,
    release,
  }: { readonly release: string; readonly apiGateways: Pick<ControllerSettings['apiGateways'], 'className'> },
  tools: Pick<ClusterTools, 'listTrimmed'>,
): Promise<readonly Finding[]> {
  const unreadable: Finding[] = []
  const list = (kind: string, plural = pluralOf(kind), group?: string) =>
    listGatewayApiObjects<ApiObject>(tools, plural, group).catch((error: unknown) => {
      if (REQUIRED_KINDS.includes(kind)) throw error
      unreadable.push({ level: 'warning', what: kind, text: `not checked: ${errorMessageOf(error)}` })
      return []
    })
  const objects = new Map(await Promise.all(KINDS.map(async (kind) => [kind, await list(kind)] as const)))
  // A release without controller.enabled lacks these CRDs.
  const jwtPolicies = await Promise.all(
    [GATEWAY_POLICIES, ROUTE_AUTH_FILTERS].map(async ({ kind, plural, group }) =>
      ((await list(kind, plural, group)) ?? []).flatMap((each) =>
        findingsOf(`${kind} ${nameOf(each)}`, each.status?.conditions),
      ),
    ),
  )
  const classes = (objects.get('GatewayClass') ?? []).filter((each) => isGatewayClassOfRelease(each, release))
  const foreign = checkGatewayClassConflict(apiGateways.className, release, objects.get('GatewayClass') ?? [])
  const classNames = [
    ...(foreign.length > 0 ? [] : [apiGateways.className]),
    ...classes.map(({ metadata }) => metadata.name),
  ]
  const gateways = (objects.get('Gateway') ?? []).filter(({ spec }) =>
    classNames.includes(spec?.gatewayClassName ?? ''),
  )
  const names = new Set(gateways.map(nameOf))
  const listenerSets = (objects.get('ListenerSet') ?? []).filter(({ metadata, spec }) =>
    names.has(`${spec?.parentRef?.namespace ?? metadata.namespace}/${spec?.parentRef?.name}`),
  )
  return [
    ...missingFindings(KINDS.filter((kind) => objects.get(kind) === undefined)),
    ...unreadable,
    ...foreign,
    ...classes.flatMap(({ metadata, status }) => findingsOf(`GatewayClass ${metadata.name}`, status?.conditions)),
    ...gateways.flatMap(gatewayFindings),
    ...listenerSets.flatMap((each) => listenerFindings('ListenerSet', each)),
    ...ATTACHING_KINDS.flatMap((kind) => (objects.get(kind) ?? []).flatMap((each) => attachmentFindings(kind, each))),
    ...jwtPolicies.flat(),
  ]
}

function missingFindings(kinds: readonly string[]): readonly Finding[] {
  if (kinds.length === 0) return []
  const finding = { what: 'Gateway API', text: `no CRD is installed for ${kinds.join(', ')}` }
  if (!kinds.some((kind) => REQUIRED_KINDS.includes(kind))) return [{ ...finding, level: 'ok' }]
  return [
    { ...finding, level: 'warning', hint: 'install the Gateway API CRDs; the controller detects them automatically' },
  ]
}

function gatewayFindings(gateway: ApiObject): readonly Finding[] {
  const wrong = listenerFindings('Gateway', gateway)
  const text = `listening on ${gateway.status?.addresses?.[0]?.value ?? ''}`
  return wrong.length > 0 ? wrong : [{ level: 'ok', what: `Gateway ${nameOf(gateway)}`, text }]
}

function listenerFindings(kind: string, object: ApiObject): readonly Finding[] {
  const what = `${kind} ${nameOf(object)}`
  return [
    ...findingsOf(what, object.status?.conditions),
    ...(object.status?.listeners ?? []).flatMap(({ name, conditions = [] }) =>
      // Skip `Programmed`: it is false only when another condition has failed, and that condition names the cause.
      findingsOf(
        `${what}, listener ${name}`,
        conditions.filter(({ type }) => type !== 'Programmed'),
      ),
    ),
  ]
}

function attachmentFindings(kind: string, object: ApiObject): readonly Finding[] {
  const { parents, ancestors = [] } = object.status ?? {}
  const own = (parents ?? ancestors).filter(({ controllerName }) => controllerName === GATEWAY_CONTROLLER_NAME)
  return findingsOf(
    `${kind} ${nameOf(object)}`,
    own.flatMap(({ conditions = [] }) => conditions),
  )
}

/** Converts failed conditions to findings. A cause that several conditions or parents report is listed once. */
function findingsOf(what: string, conditions: readonly Condition[] = []): readonly Finding[] {
  const failed = conditions.filter(({ type, status }) => (status === 'True') === NEGATIVE_TYPES.includes(type))
  const findings = failed.map(({ type, message, reason, lastTransitionTime = '' }): Finding => {
    const level = WARNING_TYPES.includes(type) ? 'warning' : 'problem'
    return { level, what, text: message || reason, since: lastTransitionTime }
  })
  return findings.filter(({ text }, at) => findings.findIndex((other) => other.text === text) === at)
}
