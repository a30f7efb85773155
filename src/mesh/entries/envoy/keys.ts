/**
 * Finds values that Envoy would reject in JWT providers and certificates. The contents of referenced files are not
 * checked, because the files are on the proxy's host.
 */
import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { withoutBrackets } from '#base'
import type { FileSystemCertificate, InlineCertificate, JwtProvider } from '#codec'
import {
  findMatchedHeaderNameProblem,
  findModifiedHeaderNameProblem,
  findNoControlCharactersProblem,
} from '../field-checks.ts'
import {
  findDurationProblem,
  findIpOrHostNameProblem,
  findRequiredProblem,
  findUint32Problem,
  itemsWithFieldPaths,
  type ValidationProblems,
  yieldFirstFieldProblem,
} from './values.ts'

type RemoteKeys = NonNullable<NonNullable<JwtProvider['JSONWebKeySet']>['Remote']>

const MIN_RSA_BITS = 2048
const CURVES: ReadonlySet<string> = new Set(['prime256v1', 'secp384r1', 'secp521r1'])

/** Parses the certificates in a PEM string; returns none if any is malformed. */
export function parsePemCertificates(pem: string): X509Certificate[] {
  try {
    return pem
      .split(/(?=^-----BEGIN CERTIFICATE-----)/m)
      .filter((block) => block.includes('-----BEGIN CERTIFICATE-----'))
      .map((block) => new X509Certificate(block))
  } catch {
    return []
  }
}

function isServableKey({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): boolean {
  if (type === 'rsa') return (details?.modulusLength ?? 0) >= MIN_RSA_BITS
  return type === 'ec' && CURVES.has(details?.namedCurve ?? '')
}

export function* findInlineCertificateProblems({ Certificate, PrivateKey }: InlineCertificate): ValidationProblems {
  const [leaf] = parsePemCertificates(Certificate)
  if (!leaf) return yield 'Certificate is not a PEM-encoded X.509 certificate chain'
  try {
    if (!isServableKey(leaf.publicKey)) {
      yield `Certificate must have an RSA key of ${MIN_RSA_BITS} bits or more, or an ECDSA key on P-256, P-384 or P-521`
    }
    if (!leaf.checkPrivateKey(createPrivateKey(PrivateKey))) yield 'PrivateKey does not match Certificate'
  } catch {
    yield 'PrivateKey or the public key of Certificate cannot be parsed'
  }
}

/**
 * Checks the file paths of a file-system-certificate entry. Empty paths are valid, as in Consul: gateways skip such a
 * certificate.
 */
export function* findFileCertificateProblems(entry: FileSystemCertificate): ValidationProblems {
  for (const name of ['Certificate', 'PrivateKey'] as const) {
    yield* yieldFirstFieldProblem(name, findNoControlCharactersProblem(entry[name]))
  }
}

export function* findJwtProviderProblems(entry: JwtProvider): ValidationProblems {
  const { Local, Remote } = entry.JSONWebKeySet ?? {}
  if (Local?.Filename === '')
    yield* yieldFirstFieldProblem(
      'JSONWebKeySet.Local.JWKS',
      findRequiredProblem(Local.JWKS),
      keySetProblem(Local.JWKS),
    )
  if (Local)
    yield* yieldFirstFieldProblem('JSONWebKeySet.Local.Filename', findNoControlCharactersProblem(Local.Filename))
  if (Remote) yield* remoteProblems('JSONWebKeySet.Remote', Remote)
  for (const [at, { Header }] of itemsWithFieldPaths('Locations', entry.Locations)) {
    if (!Header) continue
    yield* yieldFirstFieldProblem(`${at}.Header.Name`, findMatchedHeaderNameProblem(Header.Name))
    yield* yieldFirstFieldProblem(`${at}.Header.ValuePrefix`, findNoControlCharactersProblem(Header.ValuePrefix))
  }
  const forwarded = entry.Forwarding?.HeaderName
  if (forwarded) yield* yieldFirstFieldProblem('Forwarding.HeaderName', findModifiedHeaderNameProblem(forwarded))
  yield* yieldFirstFieldProblem('ClockSkewSeconds', findUint32Problem(entry.ClockSkewSeconds))
  yield* yieldFirstFieldProblem('CacheConfig.Size', findUint32Problem(entry.CacheConfig?.Size ?? 0))
}

/** Checks that a JWKS has at least one usable key. Envoy skips unusable keys, but rejects the set if none remains. */
function keySetProblem(base64: string): string | undefined {
  try {
    const { keys }: { keys?: unknown } = JSON.parse(Buffer.from(base64, 'base64').toString('utf8'))
    if (Array.isArray(keys) && keys.some(isUsableJwk)) return undefined
    return 'has no key that Envoy can verify tokens with'
  } catch {
    return 'is not a base64-encoded JSON Web Key Set'
  }
}

const JWK_ALGORITHMS: ReadonlyMap<unknown, RegExp> = new Map([
  ['RSA', /^([RP]S\d+)?$/],
  ['EC', /^(ES(256|384|512))?$/],
  ['OKP', /^(EdDSA)?$/],
  ['oct', /^HS(256|384|512)$/],
])
const JWK_CURVES: Readonly<Record<string, string>> = { ES256: 'P-256', ES384: 'P-384', ES512: 'P-521' }

function isUsableJwk(jwk: unknown): boolean {
  if (typeof jwk !== 'object' || jwk === null) return false
  const {
    kty,
    alg = '',
    k,
    crv,
    n,
    e,
    x,
    y,
  } = Object.fromEntries(
    Object.entries(jwk).filter((member): member is [string, string] => typeof member[1] === 'string'),
  )
  if (!JWK_ALGORITHMS.get(kty)?.test(alg)) return false
  if (kty === 'oct') return /^[\w+/-]{2,}=*$/.test(k ?? '')
  if (kty === 'RSA') return /^[\w+/-]{86,}=*$/.test(n ?? '') && /^[\w+/-]{2,}=*$/.test(e ?? '')
  const curve = crv ?? (kty === 'EC' ? (JWK_CURVES[alg] ?? 'P-256') : '')
  const fits = kty === 'OKP' ? curve === 'Ed25519' : /^P-/.test(curve) && (JWK_CURVES[alg] ?? curve) === curve
  try {
    createPublicKey({ format: 'jwk', key: { kty: kty ?? '', crv: curve, x: x ?? '', ...(y ? { y } : {}) } })
    return fits
  } catch {
    return false
  }
}

/**
 * Matches the HTTP URIs that Envoy accepts. JavaScript's `URL` is too lenient for this check: it repairs extra slashes,
 * spaces and empty ports.
 */
const HTTP_URI = /^https?:\/\/(?:[\w.~%:!$&'()*+,;=-]+@)?(?:[\w.-]+|\[[\da-f:.]+\])(?::\d+)?(?:[/?][!-~]*)?$/i

function uriProblem(uri: string): string | undefined {
  const url = HTTP_URI.test(uri) ? URL.parse(uri) : null
  // The message omits the URI because it may contain credentials.
  if (url === null || findIpOrHostNameProblem(withoutBrackets(url.hostname))) {
    return 'is not a valid http or https URL'
  }
  return undefined
}

function* remoteProblems(name: string, remote: RemoteKeys): ValidationProblems {
  const { URI, RequestTimeoutMs, CacheDuration, RetryPolicy, JWKSCluster } = remote
  yield* yieldFirstFieldProblem(`${name}.URI`, uriProblem(URI))
  yield* yieldFirstFieldProblem(`${name}.RequestTimeoutMs`, findUint32Problem(RequestTimeoutMs))
  if (CacheDuration > 0) yield* yieldFirstFieldProblem(`${name}.CacheDuration`, findDurationProblem(CacheDuration))
  yield* yieldFirstFieldProblem(`${name}.RetryPolicy.NumRetries`, findUint32Problem(RetryPolicy?.NumRetries ?? 0))
  const { BaseInterval = 0, MaxInterval = 0 } = RetryPolicy?.RetryPolicyBackOff ?? {}
  if (BaseInterval > 0) {
    const at = `${name}.RetryPolicy.RetryPolicyBackOff`
    const isShorter = MaxInterval > 0 && MaxInterval < BaseInterval
    yield* yieldFirstFieldProblem(`${at}.BaseInterval`, findDurationProblem(BaseInterval))
    yield* yieldFirstFieldProblem(
      `${at}.MaxInterval`,
      findDurationProblem(MaxInterval),
      isShorter ? 'is less than BaseInterval' : undefined,
    )
  }
  yield* yieldFirstFieldProblem(
    `${name}.JWKSCluster.ConnectTimeout`,
    findDurationProblem(JWKSCluster?.ConnectTimeout ?? 0),
  )
  const { InlineString, InlineBytes } = JWKSCluster?.TLSCertificates?.TrustedCA ?? {}
  const pem = InlineString || Buffer.from(InlineBytes ?? []).toString('utf8')
  if (pem !== '' && parsePemCertificates(pem).length === 0) {
    yield `${name}.JWKSCluster.TLSCertificates.TrustedCA is not a list of X.509 certificates in PEM`
  }
}
