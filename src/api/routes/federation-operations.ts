/**
 * The operations that federation/ creates at runtime. A server has them in its registry. A client agent, which only
 * forwards them, uses the schemas here.
 */
import { FederationStatus } from '#client'
import {
  DCSpecificRequest,
  Empty,
  FederationInviteReply,
  FederationInviteRequest,
  GatewayTrafficRequest,
  GrantConfigWriteRequest,
  PromoteDatacenterReply,
  PromoteDatacenterRequest,
  RemoveMemberReply,
  RemoveMemberRequest,
  RotationStatus,
  RotationStatusRequest,
  StartRotationRequest,
} from '#codec'
import { type CallOperation, type Endpoints, endpointError, proxies, proxyAcknowledgements } from '#endpoints'
import type { AgentBackend } from '../agent-backend.ts'

type FederationOperation = CallOperation<object, unknown>
type Schema = Pick<FederationOperation, 'access' | 'scope' | 'reply'> & { readonly args: unknown }

/** Operations that only servers may call over RPC are missing here. */
export const FORWARDED_FEDERATION_OPERATIONS: Readonly<Record<string, Schema>> = {
  'Federation.Evict': { access: 'write', scope: 'primary', args: RemoveMemberRequest, reply: RemoveMemberReply },
  'Federation.Grant': { access: 'write', scope: 'primary', args: GrantConfigWriteRequest, reply: Empty },
  'Federation.Invite': {
    access: 'write',
    scope: 'primary',
    args: FederationInviteRequest,
    reply: FederationInviteReply,
  },
  'Federation.Leave': { access: 'write', scope: 'primary', args: RemoveMemberRequest, reply: RemoveMemberReply },
  'Federation.Promote': {
    access: 'write',
    scope: 'here',
    args: PromoteDatacenterRequest,
    reply: PromoteDatacenterReply,
  },
  'Federation.Rotate': { access: 'write', scope: 'primary', args: StartRotationRequest, reply: RotationStatus },
  'Federation.Rotation': { access: 'call', scope: 'primary', args: RotationStatusRequest, reply: RotationStatus },
  'Hanse.FederationStatus': { access: 'call', scope: 'datacenter', args: DCSpecificRequest, reply: FederationStatus },
  'Hanse.GatewayTraffic': { access: 'call', scope: 'here', args: GatewayTrafficRequest, reply: Empty },
}

/** Returns the operation with this RPC method name. @throws HanseError NEEDS_SERVER */
export function federationOperation(endpoints: Endpoints, name: string): FederationOperation {
  const operation = [...endpoints.operations].find((each) => each.name === name)
  if (operation !== undefined && operation.access !== 'read') return operation
  if (!endpoints.isClientAgent) throw new TypeError(`${name} is not registered`)
  const schema = FORWARDED_FEDERATION_OPERATIONS[name]
  if (schema === undefined) throw endpointError('NEEDS_SERVER', { operation: name })
  const run = () => Promise.reject(new TypeError(`${name} runs only on servers`))
  return { ...schema, args: schema.args as FederationOperation['args'], name, run }
}

/** Returns the methods of a client agent's backend that its servers serve. */
export function forwardedAgentQueries(endpoints: Endpoints): Pick<
  AgentBackend,
  'connectedProxies' | 'proxyAcknowledgements' | 'gatewayTraffic'
> & {
  federationStatus(...asked: Parameters<AgentBackend['federationStatus']>): Promise<FederationStatus>
} {
  const named = (name: string) => federationOperation(endpoints, name)
  return {
    federationStatus: async (Datacenter, caller) =>
      Object(await endpoints.call(named('Hanse.FederationStatus'), DCSpecificRequest.of({ Datacenter }), caller)),
    connectedProxies: (args, caller) => endpoints.call(proxies.listDatacenterProxies, args, caller),
    proxyAcknowledgements: (args, caller) => endpoints.call(proxyAcknowledgements, args, caller),
    gatewayTraffic: (report, caller) => endpoints.call(named('Hanse.GatewayTraffic'), report, caller),
  }
}
