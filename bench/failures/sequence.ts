/**
 * The seeded sequences of the benchmark `failures`: a Service, its link, and what happens to its instances. A shorter
 * sequence of the same seed is the beginning of the longer one.
 */
import { type Random, seededRandom } from '#base'
import type { CallOptions } from './callers.ts'
import { KINDS, type Kind } from './kinds.ts'

const MAX_INSTANCES = 4
const MAX_GAP_S = 60
/** The longest duration of each fault. The calls to a paused process wait, and must not reach the client's timeout. */
const MAX_FAULT_S = {
  restart: 30,
  crash: 30,
  'sidecar-crash': 30,
  pause: 15,
  'sidecar-pause': 15,
  silence: 40,
  unready: 40,
} as const
const ACTIONS = [...(Object.keys(MAX_FAULT_S) as FaultName[]), 'restart', 'restart', 'crash', 'add', 'remove'] as const
const SLOW_MEGABITS = [1, 1, 2]
const MAX_BYTES = { slow: 2_500_000, fast: 8_000_000 }
const MIN_BYTES = 500_000

/** A temporary fault of one instance. */
export type FaultName = keyof typeof MAX_FAULT_S

/** Who calls a sequence's Service. */
export const ENTRIES = ['sidecar', 'gateway'] as const

/** A change of one instance. Instances are numbered in the order of their creation. */
export type Step = { readonly atMs: number; readonly instance: number } & (
  | { readonly action: 'add' | 'remove' }
  | {
      readonly action: FaultName
      readonly forMs: number
      /** When a probe fails, and the pod becomes unready for the rest of the fault. */
      readonly noticedAfterMs?: number
    }
)

/** A call with a large body, or with marks in its response. */
export interface SpecialCall {
  readonly atMs: number
  readonly entry: (typeof ENTRIES)[number]
  readonly kind: Kind
  readonly options: CallOptions
}

/** One Service, and all that happens to it. */
export interface Sequence {
  readonly name: string
  readonly target: 'local' | 'remote'
  /** The number of instances at the start. */
  readonly instances: number
  readonly kinds: readonly Kind[]
  /** The rate of each pod's link, if it is slow. */
  readonly megabits?: number
  readonly steps: readonly Step[]
  readonly specialCalls: readonly SpecialCall[]
}

const pick = <T>(random: Random, choices: readonly T[]): T => choices[random.int(choices.length)]!

/** From one second to the maximum, uniform on a logarithmic scale. */
const durationMs = (random: Random, maxS: number) => Math.round(10 * maxS ** random.float()) * 100

function stepsOf(random: Random, instances: number, endMs: number): Step[] {
  const steps: Step[] = []
  const busyUntilMs = Array.from({ length: instances }, () => 0)
  for (let atMs = 1_000; atMs < endMs; atMs += durationMs(random, MAX_GAP_S)) {
    const action = pick(random, ACTIONS)
    const count = busyUntilMs.filter(Number.isFinite).length
    const idle = [...busyUntilMs.keys()].filter((instance) => busyUntilMs[instance]! <= atMs)
    if (action === 'add') {
      if (count < MAX_INSTANCES) steps.push({ atMs, action, instance: busyUntilMs.push(atMs + 5_000) - 1 })
      continue
    }
    if (idle.length === 0 || (action === 'remove' && count === 1)) continue
    const instance = pick(random, idle)
    if (action === 'remove') {
      steps.push({ atMs, action, instance })
      busyUntilMs[instance] = Number.POSITIVE_INFINITY
      continue
    }
    const forMs = Math.min(durationMs(random, MAX_FAULT_S[action]), endMs - atMs)
    const noticedAfterMs = durationMs(random, MAX_GAP_S)
    const isNoticed = action !== 'unready' && noticedAfterMs < forMs
    steps.push({ atMs, action, instance, forMs, ...(isNoticed && { noticedAfterMs }) })
    busyUntilMs[instance] = atMs + forMs
    // The gap counts from the fault's end, or from its start, so that faults also overlap.
    if (random.int(2) === 0) atMs += forMs
  }
  return steps
}

function specialCallsOf(random: Random, kinds: readonly Kind[], megabits: number | undefined, endMs: number) {
  const calls: SpecialCall[] = []
  for (let atMs = durationMs(random, MAX_GAP_S); atMs < endMs; atMs += durationMs(random, MAX_GAP_S)) {
    const [entry, kind] = [pick(random, ENTRIES), pick(random, kinds)]
    const bytes = MIN_BYTES + 1_000 * random.int((MAX_BYTES[megabits ? 'slow' : 'fast'] - MIN_BYTES) / 1_000)
    const uploads = kind.protocol === 'get' ? [] : [{ uploadBytes: bytes }, { uploadBytes: bytes }]
    const options = pick<CallOptions>(random, [...uploads, { downloadBytes: bytes }, { hasMarks: true }])
    calls.push({ atMs, entry, kind, options })
    // One transfer at a time, so that the link's queues stay within the client's timeout.
    if (megabits && !options.hasMarks) atMs += Math.ceil(bytes / 100 / megabits)
  }
  return calls
}

/** Returns a seed's sequence, with one kind of call on HTTP/1.1 and one on HTTP/2. */
export function sequenceOf(seed: number, seconds: number): Sequence {
  const random = seededRandom(seed)
  const fork = () => seededRandom(random.int(2 ** 32))
  const kindOf = (...protocols: Kind['protocol'][]) => {
    const protocol = pick(random, protocols)
    return pick(
      random,
      KINDS.filter((kind) => kind.protocol === protocol),
    )
  }
  const kinds = [kindOf('get', 'post', 'post'), kindOf('http2', 'grpc')]
  const instances = pick(random, [1, 2, 2, 2, 3, 3, MAX_INSTANCES])
  // Any four consecutive seeds have both targets on both kinds of link.
  const target = seed % 2 === 0 ? 'local' : 'remote'
  const megabits = seed % 4 < 2 ? undefined : pick(random, SLOW_MEGABITS)
  const steps = stepsOf(fork(), instances, seconds * 1_000)
  const specialCalls = specialCallsOf(fork(), kinds, megabits, seconds * 1_000)
  return { name: `seed-${seed}`, target, instances, kinds, megabits, steps, specialCalls }
}
