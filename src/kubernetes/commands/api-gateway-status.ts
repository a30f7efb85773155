/**
 * Reports the health of Gateway API Gateways and HTTPRoutes from their status conditions.
 */
import type { ControllerSettings } from '../controller/settings.ts'
import { type Condition, FIELDS_SUPPORTED, GATEWAY_GROUP, type Gateway } from '../gateway-api/objects.ts'
import type { Route } from '../gateway-api/route-objects.ts'
import { CONTROLLER_NAME } from '../gateway-api/statuses.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'

interface Status {
  readonly conditions?: readonly Condition[]
  readonly listeners?: readonly { readonly name: string; readonly conditions?: readonly Condition[] }[]
}

/** Checks the status of all Gateway API Gateways and routes that belong to this Helm release. */
export async function apiGatewayFindings(
  { apiGateways }: Pick<ControllerSettings, 'apiGateways'>,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const list = async <T>(resource: string) =>
    (await tools.get<{ readonly items: readonly T[] }>([`${resource}.${GATEWAY_GROUP}`, '--all-namespaces']))?.items ??
    []
  const [gateways, routes] = await Promise.all([list<Gateway>('gateways'), list<Route>('httproutes')])
  const own = gateways.filter(({ spec }) => spec.gatewayClassName === apiGateways.className)
  return [...own.flatMap(gatewayFinding), ...routes.flatMap(routeFinding)]
}

function gatewayFinding({ metadata, status }: Gateway): readonly Finding[] {
  const what = `Gateway ${metadata.namespace}/${metadata.name}`
  const { conditions, listeners = [] } = (status ?? {}) as Status
  const wrong = [
    ...failedConditions(conditions).map((each) => problem(what, each)),
    ...listeners.flatMap((listener) =>
      // Skip `Programmed`: it is false only when another condition has failed, and that condition names the cause.
      failedConditions(listener.conditions)
        .filter(({ type }) => type !== 'Programmed')
        .map((each) => problem(`${what}, listener ${listener.name}`, each)),
    ),
  ]
  return wrong.length > 0 ? wrong : [{ level: 'ok', what, text: `listening on ${addressIn(status)}` }]
}

const addressIn = (status: object | undefined): string =>
  ((status ?? {}) as { readonly addresses?: readonly { readonly value: string }[] }).addresses?.[0]?.value ?? ''

function routeFinding({ metadata, status }: Route): readonly Finding[] {
  const own = (status?.parents ?? []).filter(({ controllerName }) => controllerName === CONTROLLER_NAME)
  const what = `HTTPRoute ${metadata.namespace}/${metadata.name}`
  return own.flatMap(({ conditions }) => failedConditions(conditions).map((each) => problem(what, each)))
}

const failedConditions = (conditions: readonly Condition[] = []) => conditions.filter(({ status }) => status !== 'True')

const problem = (what: string, { type, message, reason, lastTransitionTime = '' }: Condition): Finding => ({
  level: type === FIELDS_SUPPORTED ? 'warning' : 'problem',
  what,
  text: message || reason,
  since: lastTransitionTime,
})
