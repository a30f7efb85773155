/**
 * ca/: the mesh's certificate authority as pure state machines: SPIFFE names, certificates, configuration, the primary
 * and secondary CAs, an agent's leaves, and expiry. Drivers supply time, keys, storage and RPC.
 */
export { csrIdentity, keyPem } from './authority.ts'
export { authorityKeyIdOf } from './certificates.ts'
export { checkConfiguration, DEFAULT_CONFIGURATION } from './configuration.ts'
export { CADriver, type PrimaryCAClient } from './driver.ts'
export { caError } from './errors.ts'
export { CertificateExpiries, type CertificateExpiry, type CertificateKind } from './expiry.ts'
export { type LeafInput, leafsWakeAtMs, MAX_LEAFS, newLeafManager, stepLeafs } from './leaf-manager.ts'
export { formatSpiffeId, parseSpiffeId, type SpiffeId, serverNames, serviceId, trustDomainOf } from './names.ts'
export { isRootCertificate } from './primary.ts'
export * from './trust-record.ts'
