/**
 * Waits as long as a federation with default timings needs on a busy machine.
 */
import { eventually } from '../../support/eventually.ts'

const PATIENT = { timeoutMs: 120_000, pollMs: 250 }

/** Calls `attempt` until it does not throw, and returns its result. */
export async function until<Result>(what: string, attempt: () => Promise<Result>): Promise<Result> {
  let result!: Result
  const remember = async () => {
    result = await attempt()
  }
  await eventually(what, remember, PATIENT)
  return result
}
