/**
 * Histories of concurrent calls, and their linearizability check with Porcupine (see porcupine/).
 *
 * A call is an atomic list of steps on the keys of one object. Every value is written once, so comparing values is
 * equivalent to comparing revisions. A call with an unknown outcome is marked, and may or may not have taken effect.
 */
import { spawn } from 'node:child_process'
import { env } from 'node:process'
import { text } from 'node:stream/consumers'

export type Step =
  | { readonly verb: 'get' | 'delete'; readonly key: string }
  | { readonly verb: 'set'; readonly key: string; readonly value: string }
  /** `from` is '' for a key that does not exist. */
  | { readonly verb: 'cas'; readonly key: string; readonly from: string; readonly value: string }
  | { readonly verb: 'lock' | 'unlock'; readonly key: string; readonly value: string; readonly session: string }
  | { readonly verb: 'end'; readonly key: string; readonly session: string }

/** `nothing`: the call is known to have neither written nor read anything. */
export type Outcome =
  { readonly ok: true; readonly reads?: readonly string[] } | { readonly ok: false } | 'unknown' | 'nothing'

export interface Call {
  readonly object: string
  readonly client: number
  /** In any unit, from a single clock. */
  readonly call: number
  readonly return: number
  readonly steps: readonly Step[]
  /** null: unknown. */
  readonly ok: boolean | null
  readonly reads: readonly string[]
}

export class History {
  readonly calls: Call[] = []

  async record(client: number, object: string, steps: readonly Step[], act: () => Promise<Outcome>): Promise<Outcome> {
    const call = Math.round(performance.now() * 1_000)
    const outcome = await act()
    const end = Math.round(performance.now() * 1_000)
    if (outcome === 'nothing') return outcome
    const known = outcome !== 'unknown'
    // A read without a response carries no information.
    if (!known && steps.every(({ verb }) => verb === 'get')) return outcome
    const reads = known && outcome.ok ? (outcome.reads ?? []) : []
    this.calls.push({ object, client, call, return: end, steps, ok: known ? outcome.ok : null, reads })
    return outcome
  }

  said(): string {
    const count = (ok: boolean | null) => this.calls.filter((call) => call.ok === ok).length
    return `${this.calls.length} calls: ${count(true)} succeeded, ${count(false)} rejected, ${count(null)} unknown`
  }
}

/** Returns the verdict for each object: 'ok', 'illegal', or 'unknown' if the search timed out. */
export async function judge(calls: readonly Call[]): Promise<Readonly<Record<string, string>>> {
  const judgeProgram = env['HANSE_PORCUPINE']
  if (!judgeProgram) throw new Error('this test needs Porcupine: run "npm run test:etcd", or set HANSE_PORCUPINE')
  const child = spawn(judgeProgram, { stdio: ['pipe', 'pipe', 'inherit'] })
  child.stdin.end(JSON.stringify(calls))
  return JSON.parse(await text(child.stdout))
}

/** Returns the objects that are not linearizable, each with the end of its history. */
export async function violations(calls: readonly Call[]): Promise<readonly string[]> {
  const verdicts = Object.entries(await judge(calls))
  return verdicts
    .filter(([, verdict]) => verdict !== 'ok')
    .map(([object, verdict]) => {
      const own = calls.filter((call) => call.object === object)
      return `${object}: ${verdict} of ${own.length} calls: ${JSON.stringify(own.slice(-30))}`
    })
}
