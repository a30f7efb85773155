/**
 * Logs why health checks fail: at the first failure, at each change of status, and as a reminder while they fail.
 */
import { type Clock, type Logger, redactSecrets } from '#base'
import type { ProbeResult } from '#checks'
import { FailureLog } from '#net'
import type { CheckSpec } from './definitions.ts'

export const CHECK_REMINDER_MS = 30_000
/** Precedes the response body in an HTTP check's output. A body can repeat the request's credentials. */
const BODY_MARKER = ' Output: '

type LoggedCheck = Pick<CheckSpec, 'id' | 'serviceId' | 'kind' | 'type'>

interface LastLine {
  readonly status: ProbeResult['status']
  readonly atMs: number
}

export class CheckFailureLog {
  readonly #log: Logger
  readonly #clock: Clock
  readonly #failures: FailureLog
  readonly #discardsOutput: () => boolean
  readonly #last = new Map<string, LastLine>()

  constructor(log: Logger, clock: Clock, discardsOutput: () => boolean) {
    this.#log = log
    this.#clock = clock
    this.#failures = new FailureLog(log, clock)
    this.#discardsOutput = discardsOutput
  }

  record(spec: LoggedCheck, { status, output }: ProbeResult): void {
    const { id, serviceId } = spec
    const last = this.#last.get(id)
    const atMs = this.#clock.nowMs()
    if (status === 'passing') {
      if (last?.status !== status) this.#last.set(id, { status, atMs })
      return
    }
    const message = 'check is failing'
    const fields = () => ({ check: id, service: serviceId || undefined, status, output: this.#shown(spec, output) })
    const isDue = last?.status !== status || atMs - last.atMs >= CHECK_REMINDER_MS
    // A service is often registered while it is still starting, so its first failure is no warning.
    const level = last === undefined ? 'info' : 'warn'
    if (isDue && this.#failures.write({ source: serviceId, caller: id, subject: status, level, message, fields })) {
      this.#last.set(id, { status, atMs })
    } else if (this.#log.isEnabled?.('debug')) this.#log.debug(message, fields())
  }

  forget(id: string): void {
    this.#last.delete(id)
  }

  #shown({ kind, type }: LoggedCheck, output: string): string | undefined {
    const isUsersText = kind === 'script' || kind === 'docker' || kind === 'ttl' || kind === 'alias'
    if (isUsersText && this.#discardsOutput()) return undefined
    const headers = Object.values(type.Header ?? {}).flatMap((values) => values ?? [])
    const args = [type.Args, type.ScriptArgs].flatMap((words) => words?.slice(1) ?? [])
    // A URL that does not parse has no recognizable credentials.
    const url = URL.canParse(type.HTTP) && type.HTTP.includes('://') ? [] : [type.HTTP]
    const query = /\?(.+)/s.exec(type.HTTP)?.[1] ?? ''
    return redactSecrets(output.split(BODY_MARKER, 1)[0]?.trim() ?? '', [...url, query, ...headers, ...args])
  }
}
