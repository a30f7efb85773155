/**
 * The result of a health check, and the limits on its output. No I/O.
 */
import type { AgentCheckType } from '#codec'

/** The result of one probe. The output is visible to everyone who may read the check. */
export interface ProbeResult {
  readonly status: 'passing' | 'warning' | 'critical'
  readonly output: string
}

/** Whether a string is a valid check status. */
export function isCheckStatus(text: string): text is ProbeResult['status'] {
  return text === 'passing' || text === 'warning' || text === 'critical'
}

export const criticalResult = (output: string): ProbeResult => ({ status: 'critical', output })

/** The longest delay that Node's timers support. A longer delay overflows. */
export const MAX_TIMER_DELAY_MS = 2 ** 31 - 1
/** Default limit on the stored output of a check. */
export const DEFAULT_MAX_CHECK_OUTPUT_BYTES = 4_096
/** Upper bound for the configured output limit, because a check's whole output is stored in the catalog. */
export const MAX_CHECK_OUTPUT_BYTES = 32_768

/**
 * Returns a check's output limit: the limit in the check's definition, capped by the agent's limit.
 *
 * @param agentBytes - `check_output_max_size`
 */
export function effectiveCheckOutputMaxBytes(type: AgentCheckType, agentBytes: number): number {
  const most = Math.min(agentBytes, MAX_CHECK_OUTPUT_BYTES)
  return type.OutputMaxSize > 0 ? Math.min(type.OutputMaxSize, most) : most
}

/**
 * Truncates text to `maxBytes` at a character boundary, and appends a note if anything was cut.
 *
 * @param totalBytes - the original length, if the text was already truncated
 */
export function truncateOutput(text: string, maxBytes: number, totalBytes = 0): string {
  const bytes = Buffer.from(text)
  if (bytes.length <= maxBytes) return text
  let end = maxBytes
  while (end > 0 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--
  return `${bytes.subarray(0, end).toString('utf8')} ... (captured ${maxBytes} of ${Math.max(bytes.length, totalBytes)} bytes)`
}
