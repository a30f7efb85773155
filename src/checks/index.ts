/**
 * checks/: the health check probes. Each probes a service, script or container once, and words its output as Consul
 * does.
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
