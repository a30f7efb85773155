/**
 * Test fixture: a primary and a replicating secondary, without the rest of a federation.
 */
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import type { AclSettingsAndTokens } from '#endpoints'
import type { State } from '#state'
import {
  type Datacenter,
  type Federation,
  type FederationOptions,
  federation,
} from '../../../endpoints/testing/datacenters-fixture.ts'
import { PrimaryIdentityGuard } from '../primary-identity.ts'
import { ReplicationManager, type ReplicationManagerDependencies } from '../replicators.ts'

/** Dependencies shared by all components in these tests. */
export const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

type ReplicationDependencies = Pick<ReplicationManagerDependencies, 'clock' | 'random' | 'log' | 'metrics'> &
  Partial<Pick<ReplicationManagerDependencies, 'locator' | 'pushedStates' | 'primaryLacks'>>

/** Creates the replicators for a datacenter; call start() to run them. */
export const createReplicators = (state: State, parts: ReplicationDependencies, primary = 'dc1'): ReplicationManager =>
  new ReplicationManager(
    { primaryDatacenter: primary },
    {
      locator: { replicationSucceeded: () => {}, replicationFailed: () => {} },
      ...parts,
      state,
      requireFederationStates: () => {},
      identity: new PrimaryIdentityGuard({ primaryDatacenter: primary }, { ...parts, state }),
    },
  )

/** ACL settings for a secondary that replicates tokens with the given replication token. */
export const tokenReplicationAcl = (replicationToken: string): Partial<AclSettingsAndTokens> => ({
  enabled: true,
  defaultPolicy: 'deny',
  replicatesTokens: true,
  replicationToken: () => replicationToken,
})

export interface ReplicatingPair {
  readonly both: Federation
  readonly dc1: Datacenter
  readonly dc2: Datacenter
  /** Replicates the primary to the other datacenter; call start() to run it. */
  readonly copies: ReplicationManager
  /** The secondary's record of its primary. */
  readonly identity: PrimaryIdentityGuard
  close(): Promise<void>
}

/** Creates dc1 and dc2, one of which replicates the other. */
export async function replicatingPair(
  options: FederationOptions = {},
  primary: 'dc1' | 'dc2' = 'dc1',
): Promise<ReplicatingPair> {
  const both = await federation(primary === 'dc1' ? ['dc1', 'dc2'] : ['dc2', 'dc1'], options)
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const { state } = primary === 'dc1' ? dc2 : dc1
  const copies = createReplicators(state, dependencies, primary)
  return {
    ...{ both, dc1, dc2, copies },
    identity: new PrimaryIdentityGuard({ primaryDatacenter: primary }, { ...dependencies, state }),
    async close() {
      copies.stop()
      await both.close()
    },
  }
}
