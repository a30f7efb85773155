/**
 * Replicates the trust record from the primary. Runs on the leader of a secondary.
 */
import { TrustRecordRequest } from '#codec'
import type { PrimaryIdentityGuard } from '../replication/primary-identity.ts'
import { membershipError } from './errors.ts'
import { startReconcileLoop } from './reconcile.ts'
import { TRUST_RECORD_WAIT_MS } from './record-operations.ts'
import { mergeLocalEvictions, putTrustRecordReplica, trustRecordRejectionReason } from './replica.ts'
import type { TrustCore } from './trust-core.ts'

/** Allowance for the network round trip, added to the blocking query's wait time to get the RPC timeout. */
const ROUND_TRIP_MS = 10_000

/** Replicates the trust record until `signal` aborts. @returns a function that retries immediately after a failure */
export function replicateTrustRecord(
  core: TrustCore,
  identity: Pick<PrimaryIdentityGuard, 'confirm'>,
  signal: AbortSignal,
  onReplicated: () => void,
): () => void {
  const { state } = core.dependencies
  let digest = ''
  let request = new AbortController()
  const round = async () => {
    // Do not call a primary that lacks this RPC: Consul would log each attempt as an error.
    if (!core.primarySupportsTrust) return
    const { primary } = core
    const { Primary = '', Epoch = 0, Version = 0 } = core.record() ?? {}
    request = new AbortController()
    const options = {
      signal: AbortSignal.any([signal, request.signal]),
      timeoutMs: TRUST_RECORD_WAIT_MS + ROUND_TRIP_MS,
      waitsWhileBusy: true,
    }
    const args = TrustRecordRequest.of({ Digest: digest, Primary, Epoch, Version })
    const { Trust, Digest } = await core.callPrimary(core.recordOperation, args, options)
    if (Trust !== null && Digest !== digest) {
      await identity.confirm(core.endpoints, options.signal)
      await state.write((tx) => {
        options.signal.throwIfAborted()
        const stored = tx.federationTrust()
        const reason = trustRecordRejectionReason(stored, Trust, primary)
        if (reason !== undefined) throw membershipError('TRUST_RECORD_REFUSED', { datacenter: primary, reason })
        putTrustRecordReplica(
          tx,
          mergeLocalEvictions(stored, { ...Trust, CreateIndex: 0, ModifyIndex: 0 }, core.datacenter),
        )
      })
      digest = Digest
      onReplicated()
    }
    wake()
  }
  const wake = startReconcileLoop(
    'replicate the list of member datacenters from the primary',
    signal,
    round,
    core.dependencies,
  )
  const forgetRestores = state.onRestored(() => {
    digest = ''
    request.abort(new Error('a snapshot was restored'))
  })
  signal.addEventListener('abort', forgetRestores, { once: true })
  return wake
}
