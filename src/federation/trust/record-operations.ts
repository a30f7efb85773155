/**
 * The RPCs with which a secondary replicates the trust record and reports to the primary.
 */
import { createHash } from 'node:crypto'
import { raceWithAbort } from '#base'
import { findActiveFederationMember } from '#ca'
import {
  Empty,
  encode,
  FederationTrust,
  MemberTrustReport,
  MemberTrustReportRequest,
  TrustRecordReply,
  TrustRecordRequest,
} from '#codec'
import type { CallContext, CallOperation, RpcEndpoints } from '#endpoints'
import type { State } from '#state'
import { membershipError } from './errors.ts'
import { authorizeMember, defineMemberOperation } from './member-authorization.ts'

/** Maximum wait time of the blocking query for the trust record. */
export const TRUST_RECORD_WAIT_MS = 30_000
/** Limits how far one request raises the version, so that a hostile member cannot exhaust the number range. */
const MAX_VERSION_STEP = 100_000
const MAX_REPORT_BYTES = 256 * 1024
const MAX_REPORTED_SERVERS = 64
/** Limits the names in a member's report, because they are copied into CLI output and into the trust record. */
const MAX_REPORTED_NAME_LENGTH = 256

function digestOf(trust: FederationTrust): string {
  const bytes = encode(FederationTrust, { ...trust, CreateIndex: 0, ModifyIndex: 0 })
  return createHash('sha256').update(bytes).digest('hex')
}

/**
 * Raises the trust record's version above the member's version if the primary is behind, as after a snapshot restore.
 * Members reject a record with a lower version.
 */
async function raiseVersionAboveMember(state: Pick<State, 'write'>, known: TrustRecordRequest): Promise<void> {
  await state.write((tx) => {
    const trust = tx.federationTrust()
    if (trust?.Primary !== known.Primary || trust.Epoch !== known.Epoch || trust.Version >= known.Version) return
    tx.putFederationTrust({ ...trust, Version: Math.min(known.Version + 1, trust.Version + MAX_VERSION_STEP) })
  })
}

async function untilChanged({ state, clock }: CallContext, digest: string, signal: AbortSignal): Promise<void> {
  const { value, watch } = state.read((tx) => tx.federationTrust())
  if (value === undefined || digestOf(value) !== digest) return
  const { promise, resolve } = Promise.withResolvers<void>()
  const cancel = watch.onFire(resolve)
  const timer = clock.after(TRUST_RECORD_WAIT_MS, resolve)
  try {
    await raceWithAbort(promise, signal)
  } finally {
    cancel()
    timer.cancel()
  }
}

/** Declares the blocking read of the trust record. */
export function trustRecordOperation(
  state: State,
  endpoints: () => RpcEndpoints,
): CallOperation<TrustRecordRequest, TrustRecordReply> {
  return defineMemberOperation({
    name: 'Federation.TrustRecord',
    args: TrustRecordRequest,
    reply: TrustRecordReply,
    async run(context, args) {
      // This write is also a read barrier: a server that is cut off from its store fails here instead of blocking.
      await raiseVersionAboveMember(state, args)
      await endpoints().waiterSlots.withSlot(`member ${args.Member}`, context.signal(), (signal) =>
        untilChanged(context, args.Digest, signal),
      )
      // Authorize again, because the member may have been evicted during the wait.
      await authorizeMember(context, args)
      const Trust = state.read((tx) => tx.federationTrust()).value ?? null
      return TrustRecordReply.of({ Trust, Digest: Trust ? digestOf(Trust) : '' })
    },
  })
}

/** Validates the sender, size and names of a member's trust report. @throws MEMBER_REPORT_INVALID */
export function validateMemberReport(report: MemberTrustReport, datacenter: string): void {
  const invalid = (reason: string) => membershipError('MEMBER_REPORT_INVALID', { datacenter, reason })
  if (report.Datacenter !== datacenter) throw invalid('a datacenter may report only for itself')
  if (encode(MemberTrustReport, report).length > MAX_REPORT_BYTES) throw invalid(`it exceeds ${MAX_REPORT_BYTES} bytes`)
  const servers = [...(report.Servers ?? []).map(({ Name }) => Name), ...(report.Unreported ?? [])]
  if (servers.length > MAX_REPORTED_SERVERS) throw invalid(`it lists more than ${MAX_REPORTED_SERVERS} servers`)
  const shown = (report.Servers ?? []).flatMap(({ ServerCAID, SigningSubject, LocalCAAgents, Proxies }) => [
    LocalCAAgents,
    ServerCAID,
    SigningSubject,
    ...(Proxies.Lagging ?? []),
    ...(Proxies.Unenforcing ?? []),
  ])
  const names = [...servers, ...shown, ...(report.StaleSecrets ?? []), ...(report.LostEvictions ?? [])]
  if (names.some((name) => name.length > MAX_REPORTED_NAME_LENGTH || /\p{Cc}/u.test(name))) {
    throw invalid(`a name is longer than ${MAX_REPORTED_NAME_LENGTH} characters or contains a control character`)
  }
}

/** Stores a member's report in the primary. The RPC is not declared as a write, because nothing is replicated back. */
export const memberReportOperation = defineMemberOperation({
  name: 'Federation.Report',
  args: MemberTrustReportRequest,
  reply: Empty,
  async run({ state }, { Report }, { Datacenter, ID }) {
    validateMemberReport(Report, Datacenter)
    await state.write((tx) => {
      if (findActiveFederationMember(tx.federationTrust(), Datacenter)?.ID === ID) tx.putMemberReport(Report)
    })
    return Empty.of()
  },
})
