/**
 * checks/: the health check probes. A probe tests a service, script or container once, and uses Consul's wording in its
 * output.
 */
export { type CheckKind, isProbed, kindOf, PROBES, type ProbedKind } from './kinds.ts'
export type { ProbeDependencies } from './probe.ts'
export {
  DEFAULT_OUTPUT_BYTES,
  isStatus,
  MAX_TIMER_MS,
  NS_PER_MS,
  outputBytesOf,
  type ProbeResult,
  truncateOutput,
} from './results.ts'
