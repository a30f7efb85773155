/**
 * Cluster peering: the connections with meshes that share no CA, primary or ACLs with this one.
 */
export { PeeringAcceptor } from './acceptor.ts'
export { peeringError } from './errors.ts'
export { establishPeering } from './establish.ts'
export { leadPeerings } from './leader.ts'
export { deletePeering, generatePeeringToken, PEERING_OPERATIONS } from './operations.ts'
export type { PeeringDependencies } from './peer-call.ts'
