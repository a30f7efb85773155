/**
 * base/: clock, randomness, errors, logging, metrics, durations and addresses. It is the only code that touches process
 * globals.
 */
export {
  bytesToIp,
  canonicalHost,
  clientNetworkKey,
  formatHostPort,
  type HostPort,
  ipToBytes,
  isLoopback,
  parseHostPort,
} from './addresses.ts'
export { Backoff, type BackoffLimits, backoffMs } from './backoff.ts'
export { cgroupLimits } from './cgroup.ts'
export { ChunkedMemo } from './chunked-memo.ts'
export {
  type Clock,
  ManualClock,
  raceWithAbort,
  sleep,
  systemClock,
  type Timer,
  waitForAbort,
} from './clock.ts'
export { closestMatch } from './closest-match.ts'
export { type Deadline, DeadlineQueue } from './deadlines.ts'
export { formatDuration, type Nanoseconds, parseDuration, parseNanoseconds } from './durations.ts'
export { environment } from './environment.ts'
export { codeOf, type ErrorCode, type ErrorMessageParams, errorTable, HanseError, messageOf } from './errors.ts'
export { surviveUncaughtErrors } from './failures.ts'
export { FairSlots } from './fair-slots.ts'
export { foldCase } from './fold-case.ts'
export { IdentityMemo } from './identity-memo.ts'
export { collectGarbageWhenIdle, currentThreadHeap, minorGcTrigger } from './idle-gc.ts'
export * from './intention-names.ts'
export { lazy } from './lazy.ts'
export {
  LOG_LEVELS,
  type LogFields,
  type Logger,
  type LogLevel,
  type LogListener,
  LogSink,
  parseLogLevel,
  silentLogger,
} from './log.ts'
export { type Labels, Metrics, type SampleSeries } from './metrics.ts'
export * from './namespaces.ts'
export { type CidrMatcher, createCidrMatcher, isCidr } from './networks.ts'
export { InterruptibleSleep } from './pause.ts'
export { CORES, eventLoopUtilization, openFileLimit, ProcessUsage, residentBytes } from './process-use.ts'
export { killGroupOnExit, type ProgramExit, runProgram, TruncatingOutputBuffer } from './program.ts'
export { type Random, seededRandom, shuffled, systemRandom, uuid } from './random.ts'
export { credentialHash, tokenLookupHash } from './secret-hashes.ts'
export { SharedMemoryBudget } from './shared-bytes.ts'
export { TickBudget } from './tick-budget.ts'
export { BUILD_DATE, CONSUL_VERSION, HANSE_VERSION, PROTOCOL_VERSION } from './version.ts'
export { escapeControlCharacters } from './visible-text.ts'
