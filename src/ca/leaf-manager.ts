/**
 * The leaf certificates that an agent caches for its services and itself: issued on first use, renewed before they
 * expire, and renewed again when the signing CA changes.
 *
 * Renewal is jittered, so that a datacenter's proxies never renew all at once: it happens between 60 and 90 % of a
 * leaf's lifetime, or within a short window after a root rotation. A leaf that is not valid yet, as after the clock was
 * set back, is renewed immediately. A failed request (rate limit, no primary yet) is retried with backoff, and the old
 * leaf stays in use until the new one arrives. Pure: the driver generates keys and CSRs and makes the call.
 *
 * Source: docs/protocol/federation.md §9.
 */
import { type BackoffLimits, backoffMs } from '#base'
import { type CARoot, IssuedCert } from '#codec'
import type { CAStepContext } from './authority.ts'
import { leafAuthorityKeyId } from './certificates.ts'
import { caError } from './errors.ts'

/** Maximum number of leaves that one agent caches. */
export const MAX_CACHED_LEAF_CERTS = 4096
/** The window over which renewals are spread after a root rotation. */
export const ROOT_CHANGE_RENEWAL_JITTER_MS = 30_000
/**
 * Interval between leaf renewals after a CA change when issuer binding is enabled. It is short because a datacenter
 * eviction or root rotation cannot proceed until every leaf is renewed. The resulting rate is below the CA's default
 * limit of 50 certificates per second.
 */
const FAST_RENEWAL_INTERVAL_MS = 25
const RENEW_FROM_FRACTION = 0.6
const RENEW_UNTIL_FRACTION = 0.9
/**
 * Minimum time between renewals. Needed because a leaf cannot outlive its CA certificate, so leaf lifetimes approach
 * zero as the CA certificate nears expiry.
 */
const MIN_RENEW_INTERVAL_MS = 30_000
/**
 * Backoff after a failed request, so that a primary that is busy with a whole datacenter's leaves is not overloaded.
 */
const RETRY: BackoffLimits = { minMs: 1_000, maxMs: 60_000 }
/** A signing request that gets no response within this time is repeated. */
const REQUEST_TIMEOUT_MS = 60_000

/** One cached leaf certificate and its renewal state. */
export interface CachedLeafCert {
  readonly uri: string
  /**
   * The certificate in use; undefined until the first certificate is signed. The certificate's private key is a secret.
   */
  readonly certificate: IssuedCert | undefined
  /** The key identifier of the certificate's issuer. */
  readonly authorityKeyId: string
  /** When to request the next certificate, in wall-clock time. */
  readonly dueAtMs: number
  /** When the request in progress started. */
  readonly requestedAtMs: number | undefined
  readonly failures: number
  /** Why the last signing request failed; empty after a success. */
  readonly lastError: string
}

/** The state of all leaf certificates of an agent. */
export interface LeafManagerState {
  readonly leafs: ReadonlyMap<string, CachedLeafCert>
  /**
   * The key identifier of the CA certificate that currently signs this datacenter's leaves; empty until the CA roots
   * arrive.
   */
  readonly signingKeyId: string
  /**
   * If true, a change of the signing CA renews all leaves in quick succession, instead of at random times within
   * `ROOT_CHANGE_RENEWAL_JITTER_MS`.
   */
  readonly isPrompt: boolean
}

/** Inputs to the leaf manager. */
export type LeafManagerInput =
  | { readonly kind: 'want'; readonly uri: string }
  /** Stops renewing a leaf that is no longer needed. */
  | { readonly kind: 'forget'; readonly uri: string }
  | {
      readonly kind: 'roots'
      readonly roots: readonly Pick<CARoot, 'Active' | 'SigningKeyID'>[]
      readonly isPrompt?: boolean
    }
  | { readonly kind: 'issued'; readonly uri: string; readonly certificate: IssuedCert; readonly keyPem: string }
  | { readonly kind: 'refused'; readonly uri: string; readonly reason: string }
  | { readonly kind: 'tick' }

/** A side effect that the driver must perform after a step. */
export type LeafManagerEffect =
  /**
   * The driver generates a key and CSR for this URI, has the CSR signed, and responds with the input `issued` or
   * `refused`.
   */
  | { readonly kind: 'issue'; readonly uri: string }
  /** Deliver the new leaf to its watchers. */
  | { readonly kind: 'changed'; readonly uri: string; readonly certificate: IssuedCert }
  /**
   * The driver returns an error to the clients that are waiting for a first leaf certificate. The signing request is
   * retried for later clients.
   */
  | { readonly kind: 'unavailable'; readonly uri: string; readonly reason: string }

export interface LeafManagerStepResult {
  readonly state: LeafManagerState
  readonly effects: readonly LeafManagerEffect[]
}

/** Returns the state of an agent that has no leaf certificates yet. */
export function newLeafManagerState(): LeafManagerState {
  return { leafs: new Map(), signingKeyId: '', isPrompt: false }
}

function withLeaf(state: LeafManagerState, leaf: CachedLeafCert): LeafManagerState {
  return { ...state, leafs: new Map(state.leafs).set(leaf.uri, leaf) }
}

type On = {
  readonly [K in LeafManagerInput['kind']]: (
    state: LeafManagerState,
    input: Extract<LeafManagerInput, { kind: K }>,
    context: CAStepContext,
  ) => LeafManagerStepResult
}

const on: On = {
  want: (state, { uri }, { nowMs }) => {
    if (state.leafs.has(uri)) return { state, effects: [] }
    if (state.leafs.size >= MAX_CACHED_LEAF_CERTS) throw caError('CA_TOO_MANY_LEAFS', { limit: MAX_CACHED_LEAF_CERTS })
    const leaf: CachedLeafCert = {
      uri,
      certificate: undefined,
      authorityKeyId: '',
      dueAtMs: nowMs,
      requestedAtMs: nowMs,
      failures: 0,
      lastError: '',
    }
    return { state: withLeaf(state, leaf), effects: [{ kind: 'issue', uri }] }
  },
  forget: (state, { uri }) => {
    const leafs = new Map(state.leafs)
    leafs.delete(uri)
    return { state: { ...state, leafs }, effects: [] }
  },
  roots: (state, { roots, isPrompt = false }, context) => onRoots(state, roots, isPrompt, context),
  issued: (state, { uri, certificate, keyPem }, context) => issued(state, uri, certificate, keyPem, context),
  refused: (state, { uri, reason }, context) => refused(state, uri, reason, context),
  tick: (state, _input, { nowMs }) => {
    const due = [...state.leafs.values()].filter((leaf) => isDue(leaf, nowMs))
    if (due.length === 0) return { state, effects: [] }
    const leafs = new Map(state.leafs)
    for (const leaf of due) leafs.set(leaf.uri, { ...leaf, requestedAtMs: nowMs })
    return { state: { ...state, leafs }, effects: due.map(({ uri }) => ({ kind: 'issue', uri })) }
  },
}

/**
 * Applies one input to an agent's leaf certificates.
 *
 * @throws CA_TOO_MANY_LEAFS if a `want` input would exceed `MAX_CACHED_LEAF_CERTS`
 */
export function applyLeafManagerInput(
  state: LeafManagerState,
  input: LeafManagerInput,
  context: CAStepContext,
): LeafManagerStepResult {
  // The cast is safe: the handler is looked up by the input's own kind.
  const handle = on[input.kind] as (
    state: LeafManagerState,
    input: LeafManagerInput,
    context: CAStepContext,
  ) => LeafManagerStepResult
  return handle(state, input, context)
}

function jitteredSoon({ nowMs, random }: CAStepContext): number {
  return nowMs + random.float() * ROOT_CHANGE_RENEWAL_JITTER_MS
}

function onRoots(
  state: LeafManagerState,
  roots: readonly Pick<CARoot, 'Active' | 'SigningKeyID'>[],
  isPrompt: boolean,
  context: CAStepContext,
): LeafManagerStepResult {
  const signingKeyId = roots.find(({ Active }) => Active)?.SigningKeyID ?? ''
  if (signingKeyId === '' || (signingKeyId === state.signingKeyId && isPrompt === state.isPrompt))
    return { state, effects: [] }
  const leafs = new Map(state.leafs)
  let queued = 0
  for (const leaf of leafs.values()) {
    if (leaf.certificate === undefined || leaf.authorityKeyId === signingKeyId) continue
    const soonMs = isPrompt ? context.nowMs + queued++ * FAST_RENEWAL_INTERVAL_MS : jitteredSoon(context)
    leafs.set(leaf.uri, { ...leaf, dueAtMs: Math.min(leaf.dueAtMs, soonMs) })
  }
  return { state: { ...state, leafs, signingKeyId, isPrompt }, effects: [] }
}

function issued(
  state: LeafManagerState,
  uri: string,
  signed: IssuedCert,
  keyPem: string,
  context: CAStepContext,
): LeafManagerStepResult {
  const leaf = state.leafs.get(uri)
  if (!leaf) return { state, effects: [] }
  let authorityKeyId: string
  try {
    authorityKeyId = leafAuthorityKeyId(signed.CertPEM)
  } catch {
    return refused(state, uri, 'the signed certificate cannot be parsed', context)
  }
  const certificate = IssuedCert.of({ ...signed, PrivateKeyPEM: keyPem })
  // If the signing CA certificate was replaced while this leaf was being issued, renew the leaf soon, like all other
  // leaves.
  const outdated = state.signingKeyId !== '' && authorityKeyId !== state.signingKeyId
  const renewal = Math.max(renewAtMs(signed, context), context.nowMs + MIN_RENEW_INTERVAL_MS)
  // If the signing server's clock is ahead of the local clock, the leaf is not valid yet. Retry after a delay rather
  // than immediately.
  const early = Date.parse(signed.ValidAfter) > context.nowMs
  const soonMs = () => (state.isPrompt ? context.nowMs + RETRY.minMs : jitteredSoon(context))
  const dueAtMs = outdated ? Math.min(renewal, soonMs()) : early ? context.nowMs + RETRY.maxMs : renewal
  const next: CachedLeafCert = {
    uri,
    certificate,
    authorityKeyId,
    dueAtMs,
    requestedAtMs: undefined,
    failures: 0,
    lastError: '',
  }
  return { state: withLeaf(state, next), effects: [{ kind: 'changed', uri, certificate }] }
}

function renewAtMs({ ValidAfter, ValidBefore }: IssuedCert, { random }: CAStepContext): number {
  const [from, until] = [Date.parse(ValidAfter), Date.parse(ValidBefore)]
  return from + (until - from) * (RENEW_FROM_FRACTION + random.float() * (RENEW_UNTIL_FRACTION - RENEW_FROM_FRACTION))
}

function refused(
  state: LeafManagerState,
  uri: string,
  reason: string,
  { nowMs, random }: CAStepContext,
): LeafManagerStepResult {
  const leaf = state.leafs.get(uri)
  if (!leaf) return { state, effects: [] }
  const dueAtMs = nowMs + backoffMs(RETRY, leaf.failures, random)
  const next = { ...leaf, dueAtMs, requestedAtMs: undefined, failures: leaf.failures + 1, lastError: reason }
  const effects: LeafManagerEffect[] = leaf.certificate ? [] : [{ kind: 'unavailable', uri, reason }]
  return { state: withLeaf(state, next), effects }
}

function wakeOf({ dueAtMs, requestedAtMs }: CachedLeafCert): number {
  return requestedAtMs === undefined ? dueAtMs : requestedAtMs + REQUEST_TIMEOUT_MS
}

/**
 * Whether it is time to request the next certificate. Also handles a clock that was set back. In that case the leaf may
 * not be valid yet, and its recorded request and renewal times may lie too far in the future.
 */
function isDue(leaf: CachedLeafCert, nowMs: number): boolean {
  if (wakeOf(leaf) <= nowMs) return true
  if (leaf.requestedAtMs !== undefined) return leaf.requestedAtMs > nowMs
  const fromMs = leaf.certificate ? Date.parse(leaf.certificate.ValidAfter) : 0
  return (fromMs > nowMs || !leaf.certificate) && leaf.dueAtMs > nowMs + RETRY.maxMs
}

/** When the next `tick` is due, in wall-clock milliseconds; undefined if nothing is scheduled. */
export function nextLeafManagerTickMs(state: LeafManagerState): number | undefined {
  let earliest: number | undefined
  for (const leaf of state.leafs.values()) earliest = Math.min(earliest ?? Number.POSITIVE_INFINITY, wakeOf(leaf))
  return earliest
}
