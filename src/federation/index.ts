/**
 * federation/: everything needed to run more than one datacenter: gateway selection, RPC routing, WAN joins,
 * replication, federation states, the federation secret and diagnostics.
 */
export { federationError } from './errors.ts'
export { Federation } from './federation.ts'
// The decision logic, exported for simulations of whole federations.
export { compareFederationStates } from './gateways/federation-states.ts'
export { GatewayLocator } from './gateways/gateway-locator.ts'
export { GATEWAY_TRAFFIC_EVENT } from './gateways/gateway-traffic.ts'
export { Reachability } from './gateways/reachability.ts'
export { type PrimaryList, Replicator } from './replication/replication.ts'
export { exportFederationSecret, gossipKeyInUse } from './secret/export-secret.ts'
export { type FederationSecret, parseFederationSecret, renderFederationSecret } from './secret/secret.ts'
export { findFederationSecretProblems } from './secret/secret-check.ts'
export { federationSettings } from './secret/server-settings.ts'
export type { CertificateStatus, DatacenterStatus, FederationProblem, FederationStatus } from './status/status.ts'
export { choosePrimary, type PrimaryLocation, storedPrimary } from './trust/effective-primary.ts'
export { membershipError } from './trust/errors.ts'
export { serverCertificatesOf } from './trust/identity/stored-identity.ts'
export { WanIdentity } from './trust/identity/wan-identity.ts'
export { joinError } from './trust/join/errors.ts'
export { type Invitation, PENDING_PRIMARY, parseInvitation, renderInvitation } from './trust/join/invitation.ts'
export { InvitationService } from './trust/join/invitation-service.ts'
export { MAX_REDEEM_BYTES, REDEEM_METHOD } from './trust/join/redeem-operation.ts'
export { secretsCheckOperation, secretsStatusOperation } from './trust/kubernetes/secrets-check.ts'
export { authorizeMember, memberOperation } from './trust/member-authorization.ts'
export { listMembers } from './trust/members/list.ts'
export { connectMeshCa, createMemberTrustView } from './trust/mesh-ca/mesh-identity.ts'
export type { RotationStep, RotationStepContext, StagedRotation } from './trust/staged-rotation.ts'
export {
  listExposedCredentialsOperation,
  replicationTokenOperation,
  reviewExposedCredentialsOperation,
} from './trust/tokens/token-operations.ts'
export { overrideStoredReplicationToken, setUpTokenRotation, tokenProblems } from './trust/tokens/token-trust.ts'
export type { TrustCore } from './trust/trust-core.ts'
export { LocalServers } from './wan/local-servers.ts'
export {
  asServer,
  datacenterOfCertificate,
  datacentersWithoutServers,
  isServerCertificate,
  isServerMemberEvent,
  serversWithoutScopedIntentions,
  serverTags,
} from './wan/servers.ts'
export { WanFlood } from './wan/wan-flood.ts'
export { WanJoin } from './wan/wan-join.ts'
export { createWanLink, type WanLink } from './wan/wan-link.ts'
export { WanRejoin } from './wan/wan-rejoin.ts'
