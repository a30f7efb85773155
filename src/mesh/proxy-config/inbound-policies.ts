/**
 * The sets of intention rules that a sidecar enforces: one for each service or, in a pod with a fixed identity, one for
 * each port of each service.
 */
import type { InboundService, PortPolicy, PublicListener } from './types.ts'

/** One set of intention rules. */
export interface InboundPolicy {
  /** Names the Envoy resources with these rules. It never depends on the pod's other services. */
  readonly name: string
  readonly listener: PublicListener
}

const policyOf = ({ Service, Public }: InboundService, port?: PortPolicy): InboundPolicy =>
  port
    ? { name: `${Service}:${port.Port}`, listener: { ...Public, Rules: port.Rules, JwtProviders: port.JwtProviders } }
    : { name: Service, listener: Public }

/** Returns the rules for one port of a service. */
export const inboundPolicyOf = ({ service, port }: { readonly service: InboundService; readonly port: number }) =>
  policyOf(
    service,
    service.PortPolicies?.find(({ Port }) => Port === port),
  )

/** Returns all sets of rules of a service. */
export const inboundPoliciesOf = (service: InboundService): readonly InboundPolicy[] =>
  [undefined, ...(service.PortPolicies ?? [])].map((port) => policyOf(service, port))

/** Changes each set of rules of a service. */
export const mapInboundRules = (
  service: InboundService,
  change: <T extends Pick<PublicListener, 'Rules'>>(owner: T) => T,
): InboundService => ({
  ...service,
  Public: change(service.Public),
  ...(service.PortPolicies && { PortPolicies: service.PortPolicies.map((each) => change(each)) }),
})
