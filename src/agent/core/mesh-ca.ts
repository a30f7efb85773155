/**
 * Creates a server's mesh CA: the federation's root CA in the primary, or an intermediate signed by the primary in a
 * secondary.
 */
import { DAY_MS, HOUR_MS } from '#base'
import { CADriver, vaultRootIdReader } from '#ca'
import { createMemberTrustView, type Federation, type FederationProblem, setUpMeshCaTrust } from '#federation'
import type { State } from '#state'
import type { AgentTokens } from '../agent-tokens.ts'
import { replicationTokenSecret } from './acls.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

/** Dependencies of the CA. A secondary datacenter's CA calls the primary through `federation`. */
export interface MeshCaDependencies {
  readonly state: State
  readonly tokens: AgentTokens
  readonly federation: Federation
}

/** Creates this datacenter's CA. @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG */
export function createMeshCa(
  { config, loadedConfig }: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  parts: MeshCaDependencies,
): CADriver {
  const { datacenter, domain } = config
  const { state, tokens, federation } = parts
  const replicationToken = () => replicationTokenSecret(state, tokens)
  const primary = federation.authority(replicationToken)
  const members = createMemberTrustView(federation.trust)
  // The files are read only at the start, so a reload cannot replace them with Vault.
  const settings = () => (config.connect.caFiles ? undefined : loadedConfig().connect.vault)
  federation.trust.vault = { isConfigured: () => settings() !== undefined, readRootId: vaultRootIdReader(settings) }
  const log = dependencies.logSink.logger('agent.server.connect')
  const ca = new CADriver(
    { datacenter, domain },
    {
      configuration: config.connect.authority,
      clusterId: config.connect.clusterId,
      isFederated: federation.isActive,
      get members() {
        return federation.isActive ? members : undefined
      },
      rootFiles: config.connect.caFiles,
      vault: {
        settings,
        identifiesCallers: () => federation.identifiesCallers,
        requireTrustRecord: () => federation.activate(),
      },
      state,
      clock: dependencies.clock,
      random: dependencies.random,
      metrics: dependencies.metrics,
      log,
      get primary() {
        return datacenter === config.primaryDatacenter ? undefined : primary
      },
    },
  )
  setUpMeshCaTrust(federation.trust, ca)
  return ca
}

function describeTimeLeft(leftMs: number): string {
  if (leftMs < HOUR_MS) return leftMs > 0 ? 'in less than an hour' : 'which has passed'
  return leftMs < 2 * DAY_MS ? `in ${Math.floor(leftMs / HOUR_MS)} h` : `in ${Math.floor(leftMs / DAY_MS)} days`
}

const effectOn = (ca: CADriver | undefined) =>
  ca?.ca.authority ? 'The mesh keeps its current root CA' : 'The mesh has no root CA yet'

/** Returns a problem for the federation status if this server of the primary cannot use Vault. */
export function vaultProblems(ca: CADriver | undefined, nowMs: number): readonly FederationProblem[] {
  const vault = ca?.vaultProblem()
  if (!vault) return []
  const { reason, expiry } = vault
  const NotAfter = expiry && new Date(expiry.notAfterMs).toISOString()
  return [
    {
      Code: 'MESH_CA_VAULT_UNUSABLE',
      Message: expiry
        ? `No datacenter can join or renew its intermediate CA: ${reason}. Services get certificates until the intermediate of "${expiry.datacenter}" expires at ${NotAfter}, ${describeTimeLeft(expiry.notAfterMs - nowMs)}`
        : `${effectOn(ca)}: ${reason}`,
      Hint: ca?.rootSource
        ? 'repair Vault or "connect.ca_config"; the server retries automatically'
        : 'set "connect.ca_provider" and "connect.ca_config" again, or replace the root with a built-in one: hanse federation rotate mesh-root',
      ...(NotAfter && { NotAfter }),
    },
  ]
}

/** Returns a problem for the federation status if the primary cannot use the root in the operator's files or Vault. */
export function meshCaProblems(ca: CADriver | undefined, nowMs: number): readonly FederationProblem[] {
  const problem = ca?.rootFilesProblem()
  if (problem === undefined) return vaultProblems(ca, nowMs)
  return [
    {
      Code: 'MESH_CA_FILES_UNUSABLE',
      Message: `${effectOn(ca)}: ${problem}`,
      Hint: 'fix the files that "connect.ca_cert_file" and "connect.ca_key_file" point to; the server reloads them automatically',
    },
  ]
}
