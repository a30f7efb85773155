/**
 * What the fault test expects of the real CLI, compared with what calls do.
 */
import assert from 'node:assert/strict'
import { eventually } from '../../support/eventually.ts'
import { LAYOUT, SERVICES, type Service, type World } from './world.ts'

/** A cause must be named this soon after its fault, and an alarm must end this soon after the repair. */
export const LIMIT_MS = 60_000
/** Each attempt starts a process. */
const POLL_MS = 2_000

const status = (world: World, place: 'dc1' | 'dc2') => world.hanse(place, ['federation', 'status'], 'local')

function troubleshoot(world: World, source: Service) {
  const { place, calls } = LAYOUT[source]
  return world.hanse(place, ['troubleshoot', 'call', source, calls])
}

const COMMANDS = {
  'status in dc1': (world: World) => status(world, 'dc1'),
  'status in dc2': (world: World) => status(world, 'dc2'),
  'troubleshoot web api': (world: World) => troubleshoot(world, 'web'),
  'troubleshoot api web': (world: World) => troubleshoot(world, 'api'),
}
type Command = keyof typeof COMMANDS

/** The text with which a command must name a cause. */
export type Causes = { readonly [command in Command]?: RegExp }

/** Waits until `attempt` succeeds. Unlike eventually(), rejects an attempt that succeeds after the limit. */
async function within(sinceMs: number, what: string, attempt: () => Promise<void>, pollMs = POLL_MS): Promise<void> {
  await eventually(what, attempt, { timeoutMs: sinceMs + LIMIT_MS - performance.now(), pollMs })
  assert.ok(performance.now() - sinceMs <= LIMIT_MS, `${what} only after the limit`)
}

/** Waits for all, so that nothing still runs after a failure. */
export async function all(checks: readonly Promise<unknown>[]): Promise<void> {
  const failures = (await Promise.allSettled(checks)).filter((result) => result.status === 'rejected')
  if (failures.length > 0) throw new Error(failures.map(({ reason }) => reason.message).join('\n\n'))
}

export function expectNamed(world: World, causes: Causes, sinceMs: number): Promise<void> {
  return all(
    (Object.entries(causes) as [Command, RegExp][]).map(([command, { source, flags }]) =>
      within(sinceMs, `${command} names the cause`, async () => {
        const { code, output } = await COMMANDS[command](world)
        const cause = new RegExp(source.replace('<server>', world.faultyServer?.node ?? ''), flags)
        assert.ok(code !== 0 && cause.test(output), `expected ${cause}, but it exited with ${code}:\n${output}`)
      }),
    ),
  )
}

/** `troubleshoot` may be undecided, but must not go on contradicting the calls. */
export function expectNoWrongVerdict(world: World, sinceMs: number): Promise<void> {
  return all(
    SERVICES.map((source) =>
      within(sinceMs, `troubleshoot agrees with the calls of ${source}`, async () => {
        const [result, { code, output }] = await Promise.all([world.call(source), troubleshoot(world, source)])
        const contradiction = result === 'ok' ? / cannot call / : / can call /
        const [verdict = ''] = output.split('\n')
        assert.ok(code === 2 || !contradiction.test(verdict), `the call's result is "${result}", but:\n${output}`)
      }),
    ),
  )
}

async function assertCallsWork(world: World): Promise<void> {
  assert.deepEqual(await Promise.all(SERVICES.map((source) => world.call(source))), ['ok', 'ok'])
}

/** Denies guest's calls to a service. If the command reports success, the very next call must fail. */
async function deny(world: World, destination: Service, timeout: string) {
  const flags = ['-deny', '-replace', '-wait', `-timeout=${timeout}`]
  const ran = await world.hanse('dc1', ['intention', 'create', ...flags, 'guest', destination])
  if (ran.code !== 0) return ran
  assert.notEqual(await world.callAsGuest(destination), 'ok', `-wait exited with 0, but guest can call ${destination}`)
  return ran
}

/** Tries a deny in each datacenter, which may fail. */
export function expectNoFalseSuccess(world: World): Promise<void> {
  return all(SERVICES.map((destination) => deny(world, destination, '5s')))
}

/** Expects that calls work, and that a new deny takes effect in each datacenter. */
export async function expectTolerated(world: World, sinceMs: number): Promise<void> {
  await world.allowGuest()
  await expectCalls(world, sinceMs)
  await all(
    SERVICES.map((destination) =>
      within(sinceMs, `a new deny for ${destination} is confirmed`, async () => {
        const { code, output } = await deny(world, destination, '20s')
        assert.equal(code, 0, output)
      }),
    ),
  )
  await within(sinceMs, 'the other calls still work', () => assertCallsWork(world))
}

function expectCalls(world: World, sinceMs: number): Promise<void> {
  const attempt = async () => {
    await assertCallsWork(world)
    await world.renewGuestCertificates()
    assert.deepEqual(await Promise.all(SERVICES.map((each) => world.callAsGuest(each))), ['ok', 'ok'])
  }
  return within(sinceMs, 'all calls work', attempt, 250)
}

async function assertCleanOutput(world: World, command: Command): Promise<void> {
  const { code, output } = await COMMANDS[command](world)
  assert.equal(code, 0, `${command} exited with ${code}:\n${output}`)
}

const ALL_COMMANDS = Object.keys(COMMANDS) as Command[]

/** Asserts that calls work, and that no command reports anything. */
export function assertClean(world: World): Promise<void> {
  return all([assertCallsWork(world), ...ALL_COMMANDS.map((command) => assertCleanOutput(world, command))])
}

export async function expectClean(world: World, sinceMs: number): Promise<void> {
  await world.allowGuest()
  await expectCalls(world, sinceMs)
  await all(ALL_COMMANDS.map((each) => within(sinceMs, `${each} is clean`, () => assertCleanOutput(world, each))))
}
