/**
 * The primary's own intermediate if Vault holds the root's key. Pure.
 *
 * The primary then has an intermediate as its `authority`. It requests one before it publishes a new root from Vault,
 * and tries it, so a root that cannot serve the mesh never reaches a proxy.
 */
import { type KeyObject, X509Certificate } from 'node:crypto'
import { type BackoffLimits, backoffMs, errorMessageOf, MINUTE_MS } from '#base'
import { createCertificateRequest, createSigner, FederationTrust } from '#codec'
import {
  type CAEffect,
  type CAStepContext,
  type CAStepResult,
  type CommonCAState,
  currentLeafSigner,
  persistCAStateEffect,
  usesVault,
} from './authority.ts'
import { certificateId, isVaultRoot } from './certificates.ts'
import { nextIssuerName, withIssuerBindingEnabled } from './issuers.ts'
import { trustDomainForClusterId } from './names.ts'
import {
  isVaultRootActive,
  needsOwnIssuer,
  recordOwnIssuer,
  renewAtMs,
  trustRecordIfPrimary,
  vaultRequest,
} from './primary-issuers.ts'
import { activateRoot, hasActiveRootKey } from './primary-roots.ts'
import { activateStagedRoot, findNewRootProblem, stageRoot, withoutStagedRoot } from './primary-staging.ts'
import { findIssuerProblem } from './root-check.ts'
import { activeFederationMembers } from './trust-record.ts'

const RETRY: BackoffLimits = { minMs: 1_000, maxMs: MINUTE_MS }
/** Each failed trial leaves a certificate in Vault, and only a change of the root or the settings can help. */
const TRIAL_RETRY_MS = 10 * MINUTE_MS
/** Members normally trust a new root within seconds. */
const SLOW_STAGING_MS = 10 * MINUTE_MS

/** Why the primary's last request for its own intermediate failed, and when it tries again under the same root. */
export interface VaultFailure {
  readonly rootPem: string
  readonly reason: string
  readonly count: number
  readonly retryAtMs: number
}

/** Vault's response to a request for an intermediate. */
export type VaultResult = { readonly certPem: string } | { readonly problem: string }

type Primary = CommonCAState & { readonly isFederated: boolean; readonly vaultFailure?: VaultFailure | undefined }

/** Returns why Vault's root cannot replace the active one, as far as that is known without a signature. */
function findVaultRootProblem(state: Primary, rootPem: string, context: CAStepContext): string | undefined {
  if (isVaultRootActive(state, rootPem) || state.staging.nextRoot?.rootPem === rootPem) return undefined
  // The switch must not strand a secondary: Vault signs only intermediates that carry the caller's name.
  if (
    hasActiveRootKey(state) &&
    activeFederationMembers(context.trust).length > 1 &&
    context.vault?.hasAnonymousCallers
  )
    return 'with secondaries, Vault needs "tls.internal_rpc.verify_incoming", so that the primary can identify them'
  const problem = findNewRootProblem(state, new X509Certificate(rootPem), context)
  return problem && `the root in Vault ${problem}`
}

function needsIntermediateUnder(state: Primary, rootPem: string, context: CAStepContext): boolean {
  if (state.clusterId === '' || context.vault?.certPem !== rootPem) return false
  if (isVaultRootActive(state, rootPem)) return needsOwnIssuer(state, context)
  const { nextRoot } = state.staging
  if (nextRoot?.rootPem === rootPem) return renewAtMs(nextRoot, state) <= context.nowMs
  return findVaultRootProblem(state, rootPem, context) === undefined
}

/** Returns the work that is due because of Vault. `needs key` means that the caller must generate a key. */
export function reconcileVault<S extends Primary>(
  state: S,
  context: CAStepContext,
): CAStepResult<S> | 'needs key' | undefined {
  const { vault, nowMs } = context
  const staged = state.staging.nextRoot?.rootPem
  if (staged !== undefined && (!vault || (vault.certPem ?? staged) !== staged)) {
    const next = withoutStagedRoot(state, nowMs)
    const text = 'the root from Vault was withdrawn before it became active'
    return { state: next, effects: [persistCAStateEffect(next), { kind: 'log', level: 'info', text }] }
  }
  // A promoted secondary already has an intermediate from Vault, so it takes over the root even while Vault is sealed.
  const { authority } = state
  const inherited = state.roots.find(({ ID }) => ID === authority?.rootId && ID === context.trust?.VaultRootID)
  if (vault && authority && inherited && !usesVault(state)) {
    const options = { crossSigns: false, leafTtlMs: state.configuration.settings.leafTtlMs }
    return activateRoot(state, { signer: authority.signer, rootPem: inherited.RootCert }, options, context)
  }
  // Without issuer binding, proxies would accept every other intermediate that Vault's root has signed.
  if (usesVault(state) && trustRecordIfPrimary(state, context)?.IssuerBinding === '')
    return { state, effects: [{ kind: 'store-trust', change: withIssuerBindingEnabled }] }
  if (vault?.certPem === undefined || vault.problem !== undefined) return undefined
  const failure = state.vaultFailure
  const waits = failure?.rootPem === vault.certPem && nowMs < failure.retryAtMs
  if (waits && failure.retryAtMs <= nowMs + TRIAL_RETRY_MS) return undefined
  return needsIntermediateUnder(state, vault.certPem, context) ? 'needs key' : undefined
}

/** Returns the effect that asks Vault for the primary's intermediate, unless the need has passed. */
export function requestOwnIntermediate(state: Primary, key: KeyObject, context: CAStepContext): CAEffect | undefined {
  const rootPem = context.vault?.certPem
  if (rootPem === undefined || !needsIntermediateUnder(state, rootPem, context)) return undefined
  const uris = [`spiffe://${trustDomainForClusterId(state.clusterId)}`]
  const csr = createCertificateRequest({ key, uris, authority: true })
  const name = nextIssuerName(context.trust ?? FederationTrust.of(), state.datacenter, context.nowMs)
  return { kind: 'ask-vault', request: vaultRequest(state, csr, name, rootPem), purpose: { key } }
}

/** Uses the intermediate that Vault has signed for the primary's key, or schedules another attempt. */
export function useOwnIntermediate<S extends Primary>(
  before: S,
  { key, rootPem }: { readonly key: KeyObject; readonly rootPem: string },
  result: VaultResult,
  context: CAStepContext,
): CAStepResult<S> {
  if (!needsIntermediateUnder(before, rootPem, context)) return { state: before, effects: [] }
  const failed = (reason: string, delayMs?: number): CAStepResult<S> => {
    const last = before.vaultFailure
    const count = last?.rootPem === rootPem ? last.count : 0
    const retryAtMs = context.nowMs + (delayMs ?? backoffMs(RETRY, count, context.random))
    const text = `cannot get an intermediate from Vault: ${reason}`
    return {
      state: { ...before, vaultFailure: { rootPem, reason, count: count + 1, retryAtMs } },
      effects: reason === last?.reason ? [] : [{ kind: 'log', level: 'warn', text }],
    }
  }
  if ('problem' in result) return failed(result.problem)
  const root = new X509Certificate(rootPem)
  const state = { ...before, vaultFailure: undefined }
  let issuer: NonNullable<S['staging']['nextIssuer']>
  try {
    issuer = { signer: createSigner(result.certPem, key, 'intermediate'), rootId: certificateId(root) }
  } catch (error) {
    return failed(errorMessageOf(error), TRIAL_RETRY_MS)
  }
  if (renewAtMs(issuer, state, rootPem) <= context.nowMs)
    return failed("Vault's intermediate is already past half of its lifetime: compare the clocks", MINUTE_MS)
  if (isVaultRootActive(state, rootPem)) {
    const next = { ...state, staging: { ...state.staging, nextIssuer: issuer } }
    return { state: next, effects: [persistCAStateEffect(next), ...recordOwnIssuer(next, issuer, context)] }
  }
  const { datacenter, isFederated, clusterId } = state
  const isActive = state.roots.some(({ ID, Active }) => Active && ID === issuer.rootId)
  const use = {
    trustDomain: trustDomainForClusterId(clusterId),
    datacenter,
    isFederated,
    isActive,
    nowMs: context.nowMs,
  }
  const problem = findIssuerProblem(root, { signer: issuer.signer, chain: [issuer.signer.certPem] }, use)
  if (problem !== undefined) return failed(`the root in Vault ${problem}`, TRIAL_RETRY_MS)
  const candidate = { signer: issuer.signer, rootPem }
  return state.authority ? stageRoot(state, candidate, context) : activateStagedRoot(state, candidate, context)
}

/** Returns why the primary cannot get intermediates from Vault; undefined if it can, or does not use Vault. */
export function findVaultProblem(state: Primary, context: CAStepContext): string | undefined {
  const { vault, nowMs } = context
  if (!vault)
    return usesVault(state) && !context.files
      ? 'the root is in Vault, but this server has no settings for Vault'
      : undefined
  const { certPem, problem } = vault
  if (problem !== undefined || certPem === undefined) return problem
  const { vaultFailure, staging } = state
  if (vaultFailure?.rootPem === certPem && needsIntermediateUnder(state, certPem, context)) return vaultFailure.reason
  if (usesVault(state) && staging.nextRoot?.rootPem && nowMs - staging.nextRoot.stagedAtMs > SLOW_STAGING_MS)
    return 'Vault has a new root, which not all datacenters trust yet'
  return findVaultRootProblem(state, certPem, context)
}

/**
 * Returns the datacenter whose intermediate expires first, and when. Its service certificates end then too. Undefined
 * if the mesh does not depend on Vault yet.
 */
export function firstIntermediateExpiry(
  state: CommonCAState,
  { trust }: CAStepContext,
): { readonly datacenter: string; readonly notAfterMs: number } | undefined {
  const own = state.roots.some((root) => root.Active && isVaultRoot(root)) ? currentLeafSigner(state) : undefined
  const others = activeFederationMembers(trust).flatMap(({ Datacenter, Issuers }) => {
    if (Datacenter === state.datacenter || !Issuers?.length) return []
    return { datacenter: Datacenter, notAfterMs: Math.max(...Issuers.map(({ NotAfter }) => Date.parse(NotAfter))) }
  })
  const all = own ? [{ datacenter: state.datacenter, notAfterMs: own.signer.notAfterMs }, ...others] : []
  return all.sort((a, b) => a.notAfterMs - b.notAfterMs)[0]
}
