/**
 * Chaos test on a mesh of real Envoys: services, gateways, certificates, intentions and servers change under traffic.
 * Except within a second of a change, no denied request may succeed and no allowed request may fail.
 *
 * Each change first runs alone, then several run concurrently, in an order that HANSE_SEED reproduces. HANSE_LONG=1
 * runs for ten minutes instead of one.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { type Random, seededRandom, shuffled } from '#base'
import { eventually } from '../support/eventually.ts'
import { LONG, rounds } from '../support/long.ts'
import { CallModel, type Outcome, SETTLE_MS } from './call-model.ts'
import { CALLS, type Call, ChaosWorld } from './chaos-world.ts'

const SEED = Number(process.env['HANSE_SEED'] ?? Date.now() % 1_000_000)
const TOTAL_MS = rounds(60_000, 600_000)
const OUTAGE_MS = rounds(5_000, 60_000)
/** Pause between two requests of the same call. */
const PAUSE_MS = 20
const TOGETHER = 3
/** This call pauses while its intention changes. */
const SELDOM: Call = 'shop api'
/** Number of changes that toggle: one intention per call, and one instance. */
const REVERSIBLE = CALLS.length + 1

const nowMs = () => performance.now()
const world = new ChaosWorld()
before(() => world.start())
after(() => world.stop())

/** A change or fault in the mesh. */
interface Change {
  readonly name: string
  /** Resources that no concurrent change may touch. */
  readonly touches: readonly string[]
  /** New expected outcomes of the affected calls. */
  readonly becomes?: readonly (readonly [Call, Outcome])[]
  /** Calls that may fail during the change. */
  readonly disturbs?: readonly Call[]
  run(): Promise<unknown>
}

const model = new CallModel(CALLS, nowMs)
const denied = new Set<Call>()
const failures: string[] = []
/** Start time of the latest checked request of each call. */
const judged = new Map<Call, number>()
/** Calls that are currently paused. */
const resting = new Set<Call>()
const history: string[] = []
const startedMs = nowMs()
const note = (text: string) => history.push(`${((nowMs() - startedMs) / 1_000).toFixed(2)} s: ${text}`)

/** Sends the requests of one call sequentially, and checks each against the model. */
async function keepCalling(call: Call, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    if (resting.has(call)) {
      await delay(PAUSE_MS)
      continue
    }
    const fromMs = nowMs()
    const said = await world.call(call)
    const outcome: Outcome = said === 'answered' ? said : 'failed'
    if (model.isWrong({ call, outcome, fromMs, untilMs: nowMs() })) {
      const text = `"${call}" was wrong after ${Math.round(nowMs() - fromMs)} ms: ${said}`
      failures.push(text)
      note(text)
    }
    judged.set(call, fromMs)
    await delay(PAUSE_MS)
  }
}

/** Waits until each call has been made several times after the last change has settled. */
async function observed(): Promise<void> {
  const sinceMs = nowMs() + SETTLE_MS
  for (let round = 0; round < 5; round++) {
    const latest = new Map(judged)
    await eventually('every call was made again', () =>
      CALLS.every((call) => (judged.get(call) ?? 0) > Math.max(sinceMs, latest.get(call) ?? 0)),
    )
  }
}

/** Toggles the intention of a call between deny and allow. */
function flip(call: Call): Change {
  const [, destination = ''] = call.split(' ')
  const isDenied = !denied.has(call)
  return {
    name: `${isDenied ? 'deny' : 'allow'} "${call}"`,
    // Removing an instance waits for its connections to close, and a paused caller stays connected.
    touches: [`intentions of ${destination}`, ...(call === SELDOM ? [destination] : [])],
    becomes: [[call, isDenied ? 'failed' : 'answered']],
    run: () => {
      if (isDenied) denied.add(call)
      else denied.delete(call)
      const sources = [...denied].map((each) => each.split(' ')).filter(([, to]) => to === destination)
      return world.intend(
        destination,
        sources.flatMap(([from = '']) => from),
      )
    },
  }
}

let hasSecond = false
/** Adds or removes a second instance of the service with the most callers. */
function comeOrGo(): Change {
  return {
    name: hasSecond ? 'an instance is removed' : 'an instance is added',
    touches: ['dc2', 'api'],
    run: async () => {
      if (hasSecond) await world.removeInstance('api-2')
      else await world.addAnother('api-2', 'api')
      hasSecond = !hasSecond
    },
  }
}

const restartSidecar = (id: string, datacenter: string): Change => ({
  name: `the Envoy of ${id} restarts`,
  touches: [datacenter, id],
  disturbs: CALLS.filter((call) => call.split(' ').includes(id)),
  run: () => world.restartSidecar(id),
})

const moveGateway = (position: number): Change => ({
  name: `the gateway of dc${position + 1} moves`,
  touches: [`dc${position + 1}`],
  run: () => world.moveGateway(position, (stop) => model.disturb(CALLS, stop)),
})

const restartServers = (...positions: readonly number[]): Change => ({
  name: `servers of ${positions.map((position) => `dc${position + 1}`).join(' and ')} are killed`,
  touches: positions.map((position) => `dc${position + 1}`),
  run: () => world.restartServers(positions, () => (positions.length > 1 ? delay(OUTAGE_MS) : Promise.resolve())),
})

let bits: 256 | 384 = 256
const rotateRoot = (): Change => ({
  name: 'the root is rotated',
  touches: ['root'],
  run: () => {
    bits = bits === 256 ? 384 : 256
    return world.rotateRoot(bits)
  },
})

/** Lists all changes that are possible in the current state, starting with the changes that toggle. */
const possible = (random: Random): readonly Change[] => [
  ...CALLS.map(flip),
  comeOrGo(),
  [restartSidecar('web', 'dc1'), restartSidecar('shop', 'dc1'), restartSidecar('api', 'dc2')][random.int(3)] as Change,
  ...[0, 1].map(moveGateway),
  ...[0, 1].map((position) => restartServers(position)),
  restartServers(0, 1),
]

/** Applies changes concurrently and checks the requests that follow. */
async function make(changes: readonly Change[]): Promise<void> {
  const name = changes.map((change) => change.name).join(' + ')
  const fromMs = nowMs()
  note(name)
  // A caller that pauses during the change keeps its earlier connections, which must not bypass the new intention.
  const quiet = changes.some(({ becomes = [] }) => becomes.some(([call]) => call === SELDOM))
  if (quiet) resting.add(SELDOM)
  await model.become(new Map(changes.flatMap(({ becomes = [] }) => becomes)), () =>
    model.disturb(
      changes.flatMap(({ disturbs = [] }) => disturbs),
      async () => {
        await Promise.all(changes.map((change) => change.run()))
        // Writes made while the datacenters were disconnected are replicated after the last change.
        if (changes.length > 1) await world.inStep()
      },
    ),
  )
  note(`${name}: done after ${Math.round(nowMs() - fromMs)} ms`)
  if (quiet) await delay(SETTLE_MS)
  resting.delete(SELDOM)
  await observed()
  assert.deepEqual(failures, [], `seed ${SEED}:\n${history.join('\n')}`)
}

/** Picks up to `TOGETHER` changes that do not conflict. */
function several(random: Random): readonly Change[] {
  const chosen: Change[] = []
  for (const change of shuffled(possible(random), random)) {
    const isTouched = chosen.some(({ touches }) => touches.some((each) => change.touches.includes(each)))
    if (!isTouched && chosen.length < TOGETHER) chosen.push(change)
  }
  return chosen
}

test('no denied request succeeds and no allowed request fails, under any change', async (t) => {
  t.diagnostic(`HANSE_SEED=${SEED}`)
  const random = seededRandom(SEED)
  const ended = new AbortController()
  const calling = CALLS.map((call) => keepCalling(call, ended.signal))
  try {
    const untilMs = nowMs() + TOTAL_MS
    await observed()
    const kinds = [...possible(random).keys()]
    // Toggles run twice, so that some of the other changes run while a call is denied or the second instance exists.
    for (const kind of shuffled([...kinds, ...kinds.slice(0, REVERSIBLE)], random)) {
      await make([possible(random)[kind] as Change])
    }
    if (LONG) await make([rotateRoot()])
    let isRotated = false
    const rotation = rotateRoot()
      .run()
      .finally(() => {
        isRotated = true
      })
    // The result is awaited after the changes.
    rotation.catch(() => undefined)
    while (nowMs() < untilMs || !isRotated) await make(several(random))
    await rotation
    await observed()
    assert.deepEqual(failures, [])
    for (const { name, output } of world.envoys) assert.doesNotMatch(output, /deprecated|rejected/i, name)
  } finally {
    ended.abort()
    await Promise.all(calling)
    for (const line of history) t.diagnostic(line)
  }
})
