/**
 * Computes the status of Gateways, so that standard Kubernetes tools show whether they work. No I/O.
 *
 * Source: the reference of the Gateway API, its standard conditions and their reasons.
 */
import type { Service } from '../api/resources.ts'
import type { ListenerPlan } from './listeners.ts'
import { acceptedCondition, type Condition, condition, GATEWAY_GROUP, ignoredFieldsConditions } from './objects.ts'
import type { GatewayPlan } from './plan.ts'

/** The `controllerName` in GatewayClasses; the same as Consul's. */
export const CONTROLLER_NAME = 'consul.hashicorp.com/gateway-controller'

/** The time and object generation at which conditions are observed. */
export interface ConditionObservation {
  readonly now: string
  readonly generation: number
}

/** Adds timestamps to conditions. A condition whose status is unchanged retains its `lastTransitionTime`. */
export function withTransitionTimes(
  conditions: readonly Condition[],
  before: readonly Condition[] | undefined,
  { now, generation }: ConditionObservation,
): readonly Condition[] {
  return conditions.map((condition) => {
    const old = before?.find(({ type }) => type === condition.type)
    const lastTransitionTime = (old?.status === condition.status ? old.lastTransitionTime : undefined) ?? now
    return { ...condition, observedGeneration: generation, lastTransitionTime }
  })
}

interface GatewayStatus {
  readonly addresses?: readonly object[]
  readonly conditions: readonly Condition[]
  readonly listeners?: readonly { readonly name: string; readonly conditions: readonly Condition[] }[]
}

/**
 * @param service - the gateway's Service, which provides its address
 * @param isReady - whether any of the gateway's pods is ready
 */
export function gatewayStatus(
  gatewayPlan: GatewayPlan,
  service: Service | undefined,
  isReady: boolean,
  moment: ConditionObservation,
): GatewayStatus {
  const { gateway, problem, listeners } = gatewayPlan
  const before = gateway.status as GatewayStatus | undefined
  const addresses = addressesOf(service)
  const programmed = programmedOf(problem, addresses, isReady)
  const missing = gateway.spec.addresses?.find(({ value }) => value && !addresses.some((each) => each.value === value))
  const conditions = [
    acceptedOf(gatewayPlan),
    missing && programmed.status === 'True'
      ? condition(
          'Programmed',
          false,
          'AddressNotUsable',
          `spec.addresses has no effect: the gateway is served at the address of its Service, not at ${missing.value}`,
        )
      : programmed,
    ...ignoredFieldsConditions(gatewayPlan.ignored),
  ]
  return {
    addresses: problem === undefined ? addresses : [],
    conditions: withTransitionTimes(conditions, before?.conditions, moment),
    listeners: listeners.map((plan) => {
      const { name } = plan.listener
      const old = before?.listeners?.find((each) => each.name === name)
      return {
        name,
        supportedKinds: plan.kinds.map((kind) => ({ group: GATEWAY_GROUP, kind })),
        attachedRoutes: plan.routes,
        conditions: withTransitionTimes(listenerConditions(plan, programmed), old?.conditions, moment),
      }
    }),
  }
}

function acceptedOf({ problem, reason, listeners }: GatewayPlan): Condition {
  if (problem !== undefined) return { type: 'Accepted', status: 'False', reason, message: problem }
  if (listeners.some(({ problems }) => problems.length === 0)) return acceptedCondition()
  return { type: 'Accepted', status: 'False', reason: 'ListenersNotValid', message: 'no listener can be served' }
}

function programmedOf(problem: string | undefined, addresses: readonly object[], isReady: boolean): Condition {
  const not = (reason: string, message: string): Condition => ({ type: 'Programmed', status: 'False', reason, message })
  if (problem !== undefined) return not('Invalid', problem)
  if (!isReady) return not('Pending', 'no pod of the gateway is ready yet')
  if (addresses.length === 0) return not('AddressNotAssigned', 'its Service has no address yet')
  return { type: 'Programmed', status: 'True', reason: 'Programmed', message: '' }
}

function listenerConditions({ problems }: ListenerPlan, programmed: Condition): readonly Condition[] {
  const [problem] = problems
  const resolved: Condition = { type: 'ResolvedRefs', status: 'True', reason: 'ResolvedRefs', message: '' }
  if (problem === undefined) return [acceptedCondition(), resolved, programmed]
  const invalid: Condition = { type: 'Programmed', status: 'False', reason: 'Invalid', message: problem.message }
  const reported = (type: string) => problems.find((each) => each.type === type)
  const conflicted = reported('Conflicted')
  return [
    reported('Accepted') ?? acceptedCondition(),
    reported('ResolvedRefs') ?? resolved,
    invalid,
    ...(conflicted ? [conflicted] : []),
  ]
}

export function addressesOf(
  service: Service | undefined,
): readonly { readonly type: string; readonly value: string }[] {
  const { type, clusterIP = '' } = service?.spec ?? {}
  if (type !== 'LoadBalancer') return clusterIP === '' ? [] : [{ type: 'IPAddress', value: clusterIP }]
  return (service?.status?.loadBalancer?.ingress ?? []).flatMap(({ ip, hostname }) =>
    ip ? [{ type: 'IPAddress', value: ip }] : hostname ? [{ type: 'Hostname', value: hostname }] : [],
  )
}
