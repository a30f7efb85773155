/**
 * base/: clock, randomness, errors, logging, metrics, durations and addresses. It is the only code that touches process
 * globals.
 */
export { ACCESS_ROLES, type AccessRole } from './access-roles.ts'
export * from './addresses.ts'
export { Backoff, type BackoffLimits, backoffMs } from './backoff.ts'
export { BoundedMap } from './bounded-map.ts'
export { cgroupLimits, createCgroupMemoryReader, type MemoryUsage } from './cgroup.ts'
export { ChunkedListMemo } from './chunked-memo.ts'
export {
  type Clock,
  ManualClock,
  raceWithAbort,
  setTimerErrorHandler,
  sleep,
  systemClock,
  type Timer,
  waitForAbort,
} from './clock.ts'
export { closestMatch } from './closest-match.ts'
export { type DeadlineHandle, DeadlineQueue } from './deadlines.ts'
export { findDuplicates } from './duplicates.ts'
export * from './durations.ts'
export { environment } from './environment.ts'
export {
  type ErrorCode,
  type ErrorMessageParams,
  errorCodeOf,
  errorMessageOf,
  errorTable,
  HanseError,
} from './errors.ts'
export { escapeRegex } from './escape-regex.ts'
export { surviveUncaughtErrors } from './failures.ts'
export { FairEvictionSet } from './fair-slots.ts'
export { foldCase } from './fold-case.ts'
export { anchorOf } from './heading-anchor.ts'
export * from './host-addresses.ts'
export { ObjectIdentityMemo } from './identity-memo.ts'
export { collectGarbageWhenIdle, collectSmallHeap, createMinorGcTrigger, currentThreadHeap } from './idle-gc.ts'
export * from './intention-names.ts'
export { internString } from './interned-string.ts'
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
export { formatMetricsDump, formatPrometheusMetrics, metricsJson } from './metric-formats.ts'
export { exportedNames, type MetricNaming } from './metric-names.ts'
export { type MetricLabels, Metrics, type SampleSeries } from './metrics.ts'
export * from './namespaces.ts'
export * from './naming.ts'
export { type CidrMatcher, createCidrMatcher, isCidr, isPrivateIp } from './networks.ts'
export { InterruptibleSleep } from './pause.ts'
export * from './peer-sources.ts'
export * from './pod-rules.ts'
export { type ChildProcessExit, killProcessGroupOnExit, runChildProcess, TruncatingOutputBuffer } from './program.ts'
export { type Random, seededRandom, shuffled, systemRandom, uuid } from './random.ts'
export { countRecomputation, type RecomputationStage } from './recomputations.ts'
export { HIDDEN_TEXT, redactSecrets } from './redact.ts'
export { isAclNotFound, isUnknownRpcMethod } from './remote-errors.ts'
export { REPLACEMENT_SUFFIX, replaceFile, replaceFileAsync } from './replace-file.ts'
export {
  CPU_CORE_COUNT,
  createEventLoopUsageSampler,
  openFileLimit,
  ProcessUsage,
  residentMemoryBytes,
} from './resource-usage.ts'
export { type RetryDependencies, type RetryFailure, RetryLoop, type RetryPolicy } from './retry-loop.ts'
export { credentialHash, tokenLookupHash } from './secret-hashes.ts'
export { FairMemoryBudget } from './shared-bytes.ts'
export { shareEqualFields } from './shared-fields.ts'
export * from './shell-quote.ts'
export { isShorthandOn, rejectShorthandOff, SHORTHAND } from './shorthand.ts'
export { defaultsError } from './shorthand-errors.ts'
export * from './sidecar-ports.ts'
export { trustSystemCas } from './system-trust.ts'
export { PerTickTaskLimiter } from './tick-budget.ts'
export { tlsServerName } from './tls-server-name.ts'
export { withoutTrailingSlashes } from './trailing-slashes.ts'
export {
  BUILD_DATE,
  CONSUL_VERSION,
  HANSE_BUILD_SUFFIX,
  HANSE_VERSION,
  isHanseBuild,
  PROTOCOL_VERSION,
} from './version.ts'
export { continueLines, escapeControlCharacters, escapeLine, joinLines } from './visible-text.ts'
export { WeakValueMap } from './weak-value-map.ts'
