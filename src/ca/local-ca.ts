/**
 * The local CA: the one in a server's `tls` settings, which protects connections inside a datacenter.
 *
 * A rotation has the old CA cross-sign the new one, and servers present that certificate. Clients that know only an
 * earlier CA, such as running Envoys, therefore keep working. Servers and the Kubernetes controller store the state.
 */
import { X509Certificate } from 'node:crypto'
import { type Clock, DAY_MS } from '#base'
import {
  certificatesFromPem,
  DEFAULT_CA_VALIDITY_DAYS,
  type PemCertAndKey,
  readPathLenConstraint,
  reissueCertificate,
} from '#codec'

/** A client's CA may be this many rotations old. */
const MAX_CROSS_CERTIFICATES = 4
/** Bounds the state. The first CA always stays, because the configured files come from it. */
const MAX_LINEAGE = 32

/** A CA that can sign, and the cross-certificates that link it to its predecessors, newest first. */
export interface LocalSigner extends PemCertAndKey {
  readonly chain: readonly string[]
}

/** The result of a datacenter's rotations. It contains private keys. */
export interface LocalCaState {
  /** Grows with every change. */
  readonly serial: number
  /** The certificates of all CAs, oldest first. */
  readonly lineage: readonly string[]
  readonly retired: readonly string[]
  /** The retired CAs that were stolen. */
  readonly stolen: readonly string[]
  /** Undefined while the configured certificates are in use. */
  readonly signer?: LocalSigner | undefined
  readonly next?: LocalSigner | undefined
}

/** The current step of `hanse federation rotate local-ca`. */
export interface LocalCaStep {
  readonly id: string
  readonly stage: 'distribute' | 'activate' | 'retire'
  readonly compromised: boolean
}

const nameOf = (id: string) => `Hanse Agent CA ${id}`
const keyOf = (pem: string) => new X509Certificate(pem).publicKey
const hasKeyOf = (cas: readonly string[], ca: string) => cas.some((each) => keyOf(each).equals(keyOf(ca)))
const split = (bundle: string) => certificatesFromPem(bundle, 'ca_file').map(String)
const rotationOf = (caPem: string | undefined) =>
  caPem && new RegExp(`^CN=${nameOf('(.+)')}$`).exec(new X509Certificate(caPem).subject)?.[1]

/** Whether a CA signed the first certificate of a bundle. */
export const isSignedBy = (certPem: string, caPem: string): boolean => new X509Certificate(certPem).verify(keyOf(caPem))

/** Whether a rotation created a CA. */
export const isCaOfRotation = (caPem: string | undefined, id: string): boolean => rotationOf(caPem) === id

/** Whether a state concerns a certificate. It does not once the operator has switched to an unrelated CA. */
export const isInLineage = (state: LocalCaState, certPem: string): boolean =>
  state.lineage.some((ca) => isSignedBy(certPem, ca))

/** Whether a CA can have a successor. An intermediate belongs to the operator's PKI. */
export const isRotatableCa = (caPem: string): boolean =>
  isSignedBy(caPem, caPem) && readPathLenConstraint(new X509Certificate(caPem)) > MAX_CROSS_CERTIFICATES

/**
 * Applies a step, and any earlier ones that the datacenter has missed. Returns `before` if nothing changes.
 *
 * @param configured - the CA before the first rotation, if the caller has its key
 */
export function advanceLocalCa(
  before: LocalCaState | undefined,
  configured: PemCertAndKey | undefined,
  { id, stage, compromised }: LocalCaStep,
  clock: Clock,
): LocalCaState | undefined {
  const start = before ?? { serial: 0, lineage: configured ? [configured.certPem] : [], retired: [], stolen: [] }
  let state: LocalCaState = start
  if (!isCaOfRotation(state.lineage.at(-1), id)) {
    const signer = state.signer ?? (configured && { ...configured, chain: [] })
    if (!signer) return before
    const next = successorOf(signer, id, clock)
    const kept = state.lineage.toSpliced(1, state.lineage.length + 1 - MAX_LINEAGE)
    state = { ...state, next, lineage: [...kept, next.certPem] }
  }
  if (stage !== 'distribute' && state.next) state = { ...state, signer: state.next, next: undefined }
  const retired = state.lineage.slice(0, -1)
  if (stage === 'retire' && retired.at(-1) !== state.retired.at(-1))
    state = { ...state, retired, ...(compromised && { stolen: retired }) }
  return state === start ? before : { ...state, serial: state.serial + 1 }
}

function successorOf(ca: LocalSigner, id: string, clock: Clock): LocalSigner {
  const lifetimeMs = DEFAULT_CA_VALIDITY_DAYS * DAY_MS
  const next = reissueCertificate(ca.certPem, { commonName: nameOf(id), lifetimeMs }, { clock })
  const cross = reissueCertificate(next.certPem, { ca, keyPem: next.keyPem, lifetimeMs }, { clock })
  return { ...next, chain: [cross.certPem, ...ca.chain].slice(0, MAX_CROSS_CERTIFICATES) }
}

/** Adds the current CAs to a bundle, and removes the `withdrawn` ones. Unrelated CAs stay. */
export function trustedLocalCas(state: LocalCaState, bundle: string, withdrawn = state.retired): string {
  const kept = split(bundle).filter((ca) => !hasKeyOf(withdrawn, ca))
  const current = state.lineage.filter((ca) => !state.retired.includes(ca)).flatMap(split)
  return [...new Set([...kept, ...current])].join('')
}

/** Whether a server's certificate chain and trusted CAs have reached a step. */
export function hasReachedLocalCaStep(
  { certPem, caPem }: { readonly certPem: string; readonly caPem: string },
  { id, stage }: LocalCaStep,
): boolean {
  const trusted = caPem === '' ? [] : split(caPem)
  const next = trusted.find((ca) => isCaOfRotation(ca, id))
  if (next === undefined || stage === 'distribute') return next !== undefined
  const isPredecessor = (ca: string) =>
    split(certPem)
      .slice(1)
      .some((cross) => isSignedBy(cross, ca))
  return isSignedBy(certPem, next) && (stage === 'activate' || !trusted.some(isPredecessor))
}

/** Returns the ID of the rotation whose last step a chain and the CAs that verify it have reached, if any. */
export function lastLocalCaRotation(identity: { readonly certPem: string; readonly caPem: string }) {
  if (identity.certPem === '' || identity.caPem === '') return undefined
  const id = rotationOf(split(identity.caPem).find((ca) => rotationOf(ca) && isSignedBy(identity.certPem, ca)))
  return id !== undefined && hasReachedLocalCaStep(identity, { id, stage: 'retire', compromised: false })
    ? id
    : undefined
}

/** The CA that a client agent trusts instead of some of its configured ones. */
export interface LocalCaSuccession {
  readonly ca: string
  readonly retired: readonly string[]
}

/** Applies a succession to the configured CAs, unless the operator has since removed the retired ones. */
export function withLocalCaSuccession(bundle: string, succession: LocalCaSuccession | undefined): string {
  if (!succession || bundle === '' || !split(bundle).some((ca) => hasKeyOf(succession.retired, ca))) return bundle
  return trustedLocalCas({ serial: 0, lineage: [succession.ca], retired: succession.retired, stolen: [] }, bundle)
}

/**
 * Returns what a client agent must save, given a server's chain and trusted CAs. A successor needs an unbroken line of
 * cross-certificates from a CA that the agent trusts, so the holder of a mere certificate cannot plant one.
 */
export function findLocalCaSuccession(
  configured: string,
  saved: LocalCaSuccession | undefined,
  server: { readonly certPem: string; readonly caPem: string },
): LocalCaSuccession | undefined {
  const id = lastLocalCaRotation(server)
  const [, ...chain] = id === undefined ? [] : split(server.certPem).slice(0, MAX_CROSS_CERTIFICATES + 1)
  const next = id === undefined ? undefined : split(server.caPem).find((ca) => isCaOfRotation(ca, id))
  const end = chain.findIndex(
    (cross, at) =>
      !new X509Certificate(cross).ca ||
      !(at === 0 ? next !== undefined && hasKeyOf([next], cross) : isSignedBy(chain[at - 1] ?? '', cross)),
  )
  const line = end < 0 ? chain : chain.slice(0, end)
  const trusted = split(withLocalCaSuccession(configured, saved))
  const predecessors = trusted.filter((ca) => line.some((cross) => isSignedBy(cross, ca)))
  const ca = predecessors.length > 0 ? next : saved?.ca
  const retired = split(configured).filter((each) => hasKeyOf([...predecessors, ...(saved?.retired ?? [])], each))
  return ca !== undefined && retired.length > 0 ? { ca, retired } : undefined
}
