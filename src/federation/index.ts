/**
 * federation/: everything needed to run more than one datacenter: gateway selection, RPC routing, WAN joins,
 * replication, federation states, the federation secret and diagnostics.
 */
export { federationError } from './errors.ts'
export { Federation } from './federation.ts'
// The decision logic, exported for simulations of whole federations.
export { diffFederationStates } from './gateways/federation-states.ts'
export { GatewayLocator } from './gateways/gateway-locator.ts'
export { GATEWAY_TRAFFIC_EVENT } from './gateways/gateway-traffic.ts'
export { ReachabilityTracker } from './gateways/reachability.ts'
export { type RecordsFromPrimary, Replicator } from './replication/replication.ts'
export { exportFederationSecret, fetchActiveGossipKey } from './secret/export-secret.ts'
export { type FederationSecret, parseFederationSecret, renderFederationSecret } from './secret/secret.ts'
export { findFederationSecretProblems } from './secret/secret-check.ts'
export { buildFederationConfig } from './secret/server-settings.ts'
export { findCertificateExpiryProblems, toCertificateStatus } from './status/certificates.ts'
export { markConsequences } from './status/consequences.ts'
export type {
  CertificateStatus,
  DatacenterStatus,
  FederationProblem,
  FederationStatus,
  TrafficRunway,
} from './status/status.ts'
export { toProblemReply, toStatusReply } from './status/status-call.ts'
export { type PrimaryLocation, readStoredPrimaryLocation, storePrimaryLocation } from './trust/effective-primary.ts'
export { membershipError } from './trust/errors.ts'
export { readWanCertAndServerCa } from './trust/identity/stored-identity.ts'
export { WanTlsIdentityProvider } from './trust/identity/wan-identity.ts'
export { joinError } from './trust/join/errors.ts'
export {
  type Invitation,
  PLACEHOLDER_PRIMARY_NAME,
  parseInvitation,
  renderInvitation,
} from './trust/join/invitation.ts'
export { InvitationService } from './trust/join/invitation-service.ts'
export { MAX_REDEEM_REQUEST_BYTES, REDEEM_INVITATION_RPC_METHOD } from './trust/join/redeem-operation.ts'
export {
  controllerRotatesLocalCa,
  reportStaleSecretsOperation,
  secretsStatusOperation,
} from './trust/kubernetes/secrets-check.ts'
export { authorizeMember, defineMemberOperation } from './trust/member-authorization.ts'
export { listMembers } from './trust/members/list.ts'
export { createMemberTrustView, setUpMeshCaTrust, watchPeerRoots } from './trust/mesh-ca/mesh-identity.ts'
export { startReconcileLoop, watchState } from './trust/reconcile.ts'
export { TRUST_SUMMARY_RPC_METHOD } from './trust/recovery/summary.ts'
export { type LocalCaAbility, localCaStepName, localCaStepOf } from './trust/rotation/local-ca-rotation.ts'
export type { RotationStep, RotationStepContext, StagedRotation } from './trust/staged-rotation.ts'
export {
  getReplicationTokenOperation,
  listCompromisedCredentials,
  reviewCompromisedCredentials,
} from './trust/tokens/token-operations.ts'
export { findTokenProblems, overrideStoredReplicationToken, setUpTokenRotation } from './trust/tokens/token-trust.ts'
export type { TrustCore } from './trust/trust-core.ts'
export { authenticatesDatacenters } from './wan/direct-servers.ts'
export { LocalServerRpcClient } from './wan/local-servers.ts'
export { supports } from './wan/peer-features.ts'
export {
  advertiseTrustedCas,
  buildServerGossipTags,
  datacenterOfCertificate,
  datacenterOfClientCertificate,
  datacentersWithoutServers,
  isServerCertificate,
  isServerMemberEvent,
  parseServerMember,
  serversOfUnsupportedReleases,
  serversWithout,
} from './wan/servers.ts'
export { WanFloodJoiner } from './wan/wan-flood.ts'
export { WanJoiner } from './wan/wan-join.ts'
export { createWanLink, type WanLink } from './wan/wan-link.ts'
export { WanRejoiner } from './wan/wan-rejoin.ts'
