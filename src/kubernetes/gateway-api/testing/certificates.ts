/**
 * Secrets and ConfigMaps with real certificates, for tests of Gateways.
 */
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { encodeSecretData } from '../../api/resources.ts'
import type { ReferencedObjectLookup, SecretOrConfigMap } from '../../controller/gateway-api/referenced-objects.ts'

const dependencies = { clock: systemClock }
const ca = createCertificateAuthority({}, dependencies)
const names = { commonName: 'shop.test', dnsNames: ['shop.test'], ipAddresses: [] }

export const CA_PEM = ca.certPem
export const LEAF = createCertificate({ ca, ...names, days: 1 }, dependencies)
export const TLS_DATA = encodeSecretData({ 'tls.crt': LEAF.certPem, 'tls.key': LEAF.keyPem })

/** Looks up objects by `namespace/name`. */
export const lookupOf =
  (kind: string, objects: Readonly<Record<string, NonNullable<SecretOrConfigMap['data']>>>): ReferencedObjectLookup =>
  (namespace, name) => {
    const data = objects[`${namespace}/${name}`]
    return data ? { metadata: { namespace, name }, data } : `${kind} "${namespace}/${name}" does not exist`
  }

/** A cluster in which these Secrets hold a valid certificate. */
export const secretsWith = (...keys: readonly string[]): ReferencedObjectLookup =>
  lookupOf('Secret', Object.fromEntries(keys.map((key) => [key, TLS_DATA])))
