/**
 * The servers' answer to whether a datacenter's failovers would work now, and which backends are missing.
 */
import { type Infer, string, struct } from '#codec'
import type { ApiResource } from './resources.ts'
import { CallDiagnosisHop, nonNullList } from './response-schemas.ts'

/** One target of one failover. */
const FailoverTargetDiagnosis = struct('FailoverTargetDiagnosis', {
  /** The service, subset or prepared query that fails over. */
  Subject: string,
  Target: string,
  /** The worst step on the way to the target. If a broken step has a `Doubt`, that says why no call would fail. */
  Hop: CallDiagnosisHop,
})
export type FailoverTargetDiagnosis = Infer<typeof FailoverTargetDiagnosis>

const FailoverReport = struct('FailoverReport', {
  Targets: nonNullList(FailoverTargetDiagnosis),
  /** The backends of splits and routes that have no healthy instance. `Subject` is as in "split of api". */
  Backends: nonNullList(FailoverTargetDiagnosis),
  /** Names what may have further failovers, and why it was not checked. */
  Unchecked: nonNullList(string),
})
export type FailoverReport = Infer<typeof FailoverReport>

/** Only Hanse servers support it. */
export const FAILOVER_REPORT_RESOURCE: ApiResource<FailoverReport> = {
  path: '/v1/internal/troubleshoot/failover',
  kind: FailoverReport,
}
