/**
 * checks/: the health check probes. A probe tests a service, script or container once, and uses Consul's wording in its
 * output.
 */
export {
  type CheckKind,
  inferCheckKind,
  isProbedCheckKind,
  type ProbedCheckKind,
} from './kinds.ts'
export type { ProbeDependencies } from './probe.ts'
export { PROBES_BY_CHECK_KIND } from './probes.ts'
export {
  DEFAULT_MAX_CHECK_OUTPUT_BYTES,
  effectiveCheckOutputMaxBytes,
  isCheckStatus,
  MAX_TIMER_DELAY_MS,
  type ProbeResult,
  truncateOutput,
} from './results.ts'
