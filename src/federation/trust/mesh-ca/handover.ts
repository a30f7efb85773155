/**
 * Runs a CA handover (ca/handover.ts) on the leader of the joining datacenter:
 *
 * 1. The CA publishes the federation's roots beside its own, and stages an intermediate.
 * 2. Once all proxies trust both CAs, the intermediate signs, under the federation's trust domain.
 * 3. Once all proxies have new leaves, they stop trusting the earlier CA, and enforce the federation's issuer policy.
 */
import { MINUTE_MS, SECOND_MS, sleep } from '#base'
import {
  type CADriver,
  type CAHandover,
  certificateSubject,
  findIssuerInTrustRecord,
  putCAHandover,
  readCAHandover,
  signerKeyId,
} from '#ca'
import type { ServerTrustReport } from '#codec'
import { recordLeaderTaskProblem } from '../join/context.ts'
import { joinError } from '../join/errors.ts'
import type { TrustCore } from '../trust-core.ts'

const POLL_MS = SECOND_MS
/** Envoy ACKs a cluster or listener before it has warmed up, and handshakes with an old leaf may be under way. */
const SETTLE_MS = 2 * SECOND_MS
/** Issuers may not be enforced during a handover, so a stuck proxy or a failed server must not prolong it. */
const MAX_STEP_MS = 5 * MINUTE_MS
const STALLED_MS = 2 * MINUTE_MS
const TASK = 'moving to the CA of the federation'

interface Step {
  readonly name: string
  readonly isReady: (server: ServerTrustReport) => boolean
  /** The handover after this step; undefined after the last. */
  readonly result: CAHandover | undefined
}

/** Returns the step that waits for the proxies; undefined while the CA waits for the primary. */
function nextStep(core: TrustCore, { ca }: CADriver, handover: CAHandover): Step | undefined {
  if (ca.kind !== 'secondary' || !ca.authority) return undefined
  const { nextIssuer, issuer } = ca.staging
  const signing = nextIssuer ?? issuer ?? ca.authority
  const [trust, keyId, { certPem }] = [core.record(), signerKeyId(signing), signing.signer]
  if (!ca.primaryRoots.some(({ ID }) => ID === signing.rootId)) return undefined
  if (trust?.IssuerBinding && !findIssuerInTrustRecord(trust, core.datacenter, certPem)) return undefined
  if (!nextIssuer) {
    // Only an enforced policy can reject an evicted issuer's new connections and keep its open ones.
    const awaitsEnforcement =
      trust?.IssuerBinding === 'preparing' &&
      trust.Members?.some(({ Datacenter, Status }) => Datacenter === core.datacenter && Status === 'evicted')
    const isReady = ({ SigningKeyID, Proxies }: ServerTrustReport) =>
      !awaitsEnforcement && [SigningKeyID, ...(Proxies.LeafAuthorityKeyIDs ?? [])].every((each) => each === keyId)
    return ca.clusterId === ca.primaryClusterId ? { name: `renew ${keyId}`, isReady, result: undefined } : undefined
  }
  if (handover.releasedKeyId === keyId) return undefined
  const checksIssuers = handover.wasEnforced && trust?.IssuerBinding === 'enforced'
  const isReady = ({ Proxies: { TrustedRoots, TrustedIssuers } }: ServerTrustReport) =>
    Boolean(TrustedRoots?.includes(signing.rootId)) &&
    (!checksIssuers || Boolean(TrustedIssuers?.includes(certificateSubject(certPem))))
  return { name: `trust ${keyId}`, isReady, result: { ...handover, releasedKeyId: keyId } }
}

/** Registers the leader's tasks. */
export function setUpCAHandover(core: TrustCore, ca: CADriver): void {
  const { state, clock, log } = core.dependencies
  let waiting: { readonly name: string; readonly sinceMs: number; unreadyMs: number } | undefined
  const advance = async (handover: CAHandover) => {
    const step = nextStep(core, ca, handover)
    if (!step) return
    const servers = await core.localReports()
    if (nextStep(core, ca, handover)?.name !== step.name) return
    const nowMs = clock.nowMs()
    if (waiting?.name !== step.name) waiting = { name: step.name, sinceMs: nowMs, unreadyMs: nowMs }
    const isReady = servers.every(
      (each) => each?.Proxies.Complete && !each.Proxies.Lagging?.length && step.isReady(each),
    )
    if (!isReady) waiting.unreadyMs = nowMs
    if (nowMs - waiting.unreadyMs < SETTLE_MS && nowMs - waiting.sinceMs < MAX_STEP_MS) return
    const proxies = servers.flatMap((each) => each?.Proxies.Lagging ?? []).join()
    if (!isReady) log.warn('continuing the move to the CA of the federation without some proxies', { proxies })
    await state.write((tx) => {
      if (readCAHandover(tx)) putCAHandover(tx, step.result)
    })
    if (!step.result) log.info('this datacenter now uses only the CA of the federation')
  }
  let stalledSinceMs: number | undefined
  const reportStall = (handover: CAHandover | undefined) => {
    // While a primary awaits the operator's decision, the status already says so.
    const isDecided = !state.read((tx) => tx.followedPrimary()).value?.Offered
    const isStalled = handover && isDecided && !nextStep(core, ca, handover)
    stalledSinceMs = isStalled ? (stalledSinceMs ?? clock.nowMs()) : undefined
    const isLate = clock.nowMs() - (stalledSinceMs ?? Infinity) >= STALLED_MS
    const reason = (ca.ca.kind === 'secondary' && ca.ca.lastError) || 'the primary has not provided an intermediate CA'
    const error = isLate ? joinError('JOIN_CA_STALLED', { datacenter: core.datacenter, reason }) : undefined
    return recordLeaderTaskProblem({ core }, TASK, error)
  }
  let isPolling = false
  const poll = core.addReconciler('secondary', 'move to the CA of the federation', async (signal) => {
    const handover = state.read(readCAHandover).value
    await reportStall(handover)
    if (!handover) return
    await advance(handover)
    if (isPolling || signal.aborted) return
    isPolling = true
    // The reports of the local servers trigger no reconciler.
    void sleep(clock, POLL_MS, signal)
      .catch(() => undefined)
      .then(() => {
        isPolling = false
        poll()
      })
  })
  core.addReconciler('primary', 'end the move to the CA of another primary', async () => {
    await reportStall(undefined)
    if (!state.read(readCAHandover).value) return
    await state.write((tx) => {
      if (tx.federationTrust()?.Primary === core.datacenter) putCAHandover(tx, undefined)
    })
  })
}
