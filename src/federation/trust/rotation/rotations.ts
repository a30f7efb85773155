/**
 * Adds rotation to federation trust: the leader task (rotation-driver.ts), the operator's RPCs, and the gossip target.
 * The other rotation targets (CAs and tokens) are registered by the components that manage them.
 */
import type { TrustCore } from '../trust-core.ts'
import { gossipKeyRotation } from './gossip-rotation.ts'
import { membersWithStaleSecrets } from './lagging-members.ts'
import { localCaRotation } from './local-ca-rotation.ts'
import { RotationDriver } from './rotation-driver.ts'
import { rotationOperations } from './rotation-operations.ts'

export function setUpRotations(core: TrustCore): RotationDriver {
  const driver = new RotationDriver({ ...core.dependencies, unsettled: () => membersWithStaleSecrets(core) })
  driver.register('gossip', gossipKeyRotation(core))
  driver.register('local-ca', localCaRotation(core))
  core.addTask('primary', (signal) => void driver.run(signal))
  core.addOperations(...Object.values(rotationOperations(core, driver)))
  return driver
}
