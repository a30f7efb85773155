/**
 * Creates a server's mesh CA: the federation's root CA in the primary, or an intermediate signed by the primary in a
 * secondary.
 */
import { CADriver } from '#ca'
import type { Federation } from '#federation'
import type { State } from '#state'
import type { AgentTokens } from '../agent-tokens.ts'
import { replicationSecret } from './acls.ts'
import type { CoreDependencies, CoreOptions } from './options.ts'

/** Dependencies of the CA. A secondary datacenter's CA calls the primary through `federation`. */
export interface MeshCaDependencies {
  readonly state: State
  readonly tokens: AgentTokens
  readonly federation: Federation
}

/** Creates this datacenter's CA. @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG */
export function createMeshCa(
  { config }: CoreOptions,
  dependencies: CoreDependencies,
  parts: MeshCaDependencies,
): CADriver {
  const { datacenter, domain } = config
  const { state, tokens, federation } = parts
  const replicationToken = () => replicationSecret(state, tokens)
  const primary = federation.authority(replicationToken)
  return new CADriver(
    { datacenter, domain },
    {
      configuration: config.connect.authority,
      clusterId: config.connect.clusterId,
      isFederated: config.connect.enableMeshGatewayWanFederation,
      state,
      clock: dependencies.clock,
      random: dependencies.random,
      log: dependencies.logSink.logger('agent.server.connect'),
      get primary() {
        return datacenter === config.primaryDatacenter ? undefined : primary
      },
    },
  )
}
