/**
 * checks/: the health check probes. A probe tests a service, script or container once, and uses Consul's wording in its
 * output.
 */
export { type CheckKind, checkKindOf, isProbedCheckKind, PROBES, type ProbedKind } from './kinds.ts'
export type { ProbeDependencies } from './probe.ts'
export {
  checkOutputLimitBytes,
  DEFAULT_OUTPUT_BYTES,
  isCheckStatus,
  MAX_TIMER_MS,
  NS_PER_MS,
  type ProbeResult,
  truncateOutput,
} from './results.ts'
