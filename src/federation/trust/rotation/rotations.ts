/**
 * Adds rotation to federation trust: the leader task (rotation-driver.ts), the operator's RPCs, and the gossip target.
 * The components that own the other targets register them.
 */
import type { TrustCore } from '../trust-core.ts'
import { gossipRotation } from './gossip-rotation.ts'
import { RotationDriver } from './rotation-driver.ts'
import { rotationOperations } from './rotation-operations.ts'
import { membersWithStaleSecrets } from './settled.ts'

export function setUpRotations(core: TrustCore): RotationDriver {
  const driver = new RotationDriver({ ...core.dependencies, unsettled: () => membersWithStaleSecrets(core) })
  driver.register('gossip', gossipRotation(core))
  core.addTask('primary', (signal) => void driver.run(signal))
  core.addOperations(...Object.values(rotationOperations(core, driver)))
  return driver
}
