/**
 * ca/: the mesh's certificate authority as pure state machines: SPIFFE names, certificates, configuration, the primary
 * and secondary CAs, an agent's leaves, and expiry. Drivers supply time, keys, storage and RPC.
 */
export { csrIdentity, type MemberTrustView } from './authority.ts'
export { authorityKeyIdOf, keyIdOf, keyPem } from './certificates.ts'
export { checkConfiguration, DEFAULT_CONFIGURATION } from './configuration.ts'
export { CADriver } from './driver.ts'
export { caError } from './errors.ts'
export { CertificateExpiries, type CertificateExpiry, type CertificateKind } from './expiry.ts'
export { issuerKeyId, subjectOf, withIssuerBinding } from './issuers.ts'
export { type LeafInput, MAX_LEAFS, newLeafManager, nextLeafTickAtMs, stepLeafs } from './leaf-manager.ts'
export { formatSpiffeId, parseSpiffeId, type SpiffeId, serverNames, serviceId, trustDomainOf } from './names.ts'
export type { PrimaryCAClient } from './primary-client.ts'
export { isRootCertificate } from './primary-roots.ts'
export { readServedRoots, readSigningCertificate } from './staging.ts'
export * from './trust-record.ts'
