/**
 * ca/: the mesh's certificate authority as pure state machines: SPIFFE names, certificates, configuration, the primary
 * and secondary CAs, an agent's leaves, and expiry. Drivers supply time, keys, storage and RPC.
 */
export { type DatacenterTrustStatus, parseCsrIdentity } from './authority.ts'
export {
  authorityKeyIdOf,
  formatColonHex,
  isVaultRoot,
  leafAuthorityKeyId,
  privateKeyToPem,
  subjectKeyIdOf,
} from './certificates.ts'
export {
  DEFAULT_CA_CONFIGURATION,
  findVaultKey,
  VAULT_CA_PROVIDER,
  type VaultKey,
  validateCAConfiguration,
  withoutVaultSettings,
} from './configuration.ts'
export { convertConsulCA, type ImportedCA } from './consul-ca.ts'
export { CADriver } from './driver.ts'
export { caError } from './errors.ts'
export {
  type CertificateExpiry,
  CertificateExpiryTracker,
  type CertificateKind,
  type TlsCertificates,
} from './expiry.ts'
export * from './handover.ts'
export {
  certificateSubject,
  datacenterIssuers,
  findIssuerInTrustRecord,
  issuerKeyId,
  withIssuerBindingEnabled,
} from './issuers.ts'
export {
  applyLeafManagerInput,
  type LeafManagerInput,
  MAX_CACHED_LEAF_CERTS,
  newLeafManagerState,
  nextLeafManagerTickMs,
  ROOT_CHANGE_RENEWAL_JITTER_MS,
} from './leaf-manager.ts'
export {
  advanceLocalCa,
  findLocalCaSuccession,
  hasReachedLocalCaStep,
  isCaOfRotation,
  isInLineage,
  isRotatableCa,
  isSignedBy,
  type LocalCaState,
  type LocalCaStep,
  type LocalCaSuccession,
  lastLocalCaRotation,
  trustedLocalCas,
  withLocalCaSuccession,
} from './local-ca.ts'
export {
  buildServiceSpiffeId,
  formatSpiffeId,
  parseSpiffeId,
  type SpiffeId,
  serverCertificateSans,
  trustDomainForClusterId,
} from './names.ts'
export * from './peer-roots.ts'
export type { PrimaryCAClient } from './primary-client.ts'
export { isRootCertificate } from './primary-roots.ts'
export { trySigning, trySigningWithVault } from './signing-trial.ts'
export { readCARootsForClients, readSigningCertificate, signerKeyId } from './staging.ts'
export { type SuppliedCertificate, SuppliedExpiryTracker } from './supplied-expiry.ts'
export {
  RESTORED_TRUST,
  type RestoredTrust,
  readRestoredTrust,
  readSuspensions,
  restoredTrustMarker,
  type Suspension,
  suspendedDatacenters,
  withSuspended,
} from './suspensions.ts'
export * from './trust-record.ts'
export { vaultRootIdReader } from './vault/root-id.ts'
export type { VaultLogin, VaultSettings } from './vault/settings.ts'
export { type IntermediateRequest, VaultRoot } from './vault/vault-root.ts'
