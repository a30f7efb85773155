/**
 * Prints the progress of `hanse federation rotate` until the rotation is complete. The primary datacenter runs the
 * rotation; the CLI only polls its status.
 */
import { errorMessageOf, sleep, systemClock } from '#base'
import { type HttpClient, ROTATION_STATUS_RESOURCE } from '#client'
import { type RotationStatus, ZERO_TIME } from '#codec'
import type { CommandContext } from '../command.ts'
import { formatRotationBlocker, formatRotationCompletion, formatRotationStep } from './rotation-text.ts'

const POLL_MS = 250
/**
 * Once a rotation step has taken this long, the CLI prints what the step is waiting for and polls less often. Shorter
 * delays are normal and are not printed.
 */
const SLOW_STEP_MS = 1_500
/** How long to keep polling a primary that does not respond. Long enough for a restart or a leader election. */
const MAX_OUTAGE_MS = 120_000
const ROTATION_CONTINUES_NOTICE =
  'The rotation continues in the primary datacenter. To see its progress, run this command again.'

type Output = Pick<CommandContext, 'print' | 'warn' | 'signal'>

/** Polls the rotation status and prints each step until the rotation finishes. @returns the exit status */
export async function printRotationProgress(
  client: HttpClient,
  first: RotationStatus,
  output: Output,
): Promise<number> {
  const { signal, print, warn } = output
  const progress = new Progress(print)
  let status = first
  let failingSinceMs: number | undefined
  while (status.Rotation !== null) {
    const isSlow = progress.show(status.Rotation)
    if (status.Rotation.FinishedAt !== ZERO_TIME) {
      print(`\n${formatRotationCompletion(status.Remaining ?? [])}`)
      return 0
    }
    try {
      await sleep(systemClock, isSlow ? SLOW_STEP_MS : POLL_MS, signal)
      status = await client.get(ROTATION_STATUS_RESOURCE, { signal })
      failingSinceMs = undefined
    } catch (error) {
      if (failingSinceMs === undefined && !signal.aborted)
        warn(`Failed to read the rotation status: ${errorMessageOf(error)}`)
      failingSinceMs ??= systemClock.nowMs()
      if (!signal.aborted && systemClock.nowMs() - failingSinceMs < MAX_OUTAGE_MS) continue
      warn(ROTATION_CONTINUES_NOTICE)
      return 1
    }
  }
  warn(
    'The primary has no record of this rotation, for example because a snapshot was restored. Run this command again.',
  )
  return 1
}

/** Prints each rotation step, and what a slow step is waiting for, without repeating lines across polls. */
class Progress {
  readonly #print: Output['print']
  #id: string | undefined
  /** The index of the first step that has not been printed. */
  #next = 0
  #stepSinceMs = 0
  #waits: readonly string[] = []

  constructor(print: Output['print']) {
    this.#print = print
  }

  /**
   * Prints the progress since the last call.
   * @returns whether the current step has taken at least SLOW_STEP_MS
   */
  show({ ID, Steps, Done, WaitingFor }: NonNullable<RotationStatus['Rotation']>): boolean {
    const steps = Steps ?? []
    if (ID !== this.#id) {
      if (this.#id !== undefined) this.#print('Another rotation has replaced this one:')
      this.#id = ID
      this.#next = 0
    }
    for (; this.#next <= Done && this.#next < steps.length; this.#next++) {
      this.#print(formatRotationStep(steps, this.#next))
      this.#stepSinceMs = systemClock.nowMs()
      this.#waits = []
    }
    if (systemClock.nowMs() - this.#stepSinceMs < SLOW_STEP_MS) return false
    const waits = (WaitingFor ?? []).map(formatRotationBlocker)
    for (const line of waits) if (!this.#waits.includes(line)) this.#print(line)
    this.#waits = waits
    return true
  }
}
