/**
 * The same calls give the same requests, errors and denials with the newest Envoy, the oldest Envoy and the built-in
 * sidecar. The cases are those of "Requests and errors" in docs/internals/traffic-collection.md.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { CALLERS, type Callee, type Client, startWorld } from './success-rate-world.ts'

type Counts = readonly [requests: number, errors: number, denied?: number]

interface Case extends Callee {
  /** Makes the calls. `counted` waits until the server has these counts. */
  readonly run: (client: Client, counted: (counts: Counts) => Promise<unknown>) => Promise<unknown>
  readonly counts: Counts
  /** Checked if set. */
  readonly hasLatency?: boolean
  /** The services that the calls count for, if not the upstream's. Each must have some of them. */
  readonly targets?: readonly string[]
}

const route = (Destination: object) => [{ Kind: 'service-router', Routes: [{ Destination }] }]
const sends =
  (...actions: readonly string[]) =>
  (client: Client) =>
    client.send(...actions)
const CODES = Array.from({ length: 17 }, (_, code) => code)
const TARGETS: Callee[] = []

/** Cases that exist for each protocol. `ok` is an action that succeeds, and `failing` one that fails. */
function casesOf(protocol: Callee['protocol'], ok: string, failing: string): Case[] {
  const [spare, left, right] = [`${protocol}-spare`, `${protocol}-left`, `${protocol}-right`]
  TARGETS.push(...[spare, left, right].map((name) => ({ name, protocol })))
  const cancel = (action: 'hang' | 'stream') => async (client: Client) => {
    const call = await client.hold(action)
    call.cancel()
    await call.closed
    await client.send(ok)
  }
  const reset = (action: 'hang' | 'stream') => async (client: Client) => {
    const call = await client.hold(action)
    call.reset()
    await call.done
    await client.send(ok)
  }
  const cases: Omit<Case, 'protocol'>[] = [
    { name: 'statuses', run: sends(ok, 'status-404', 'status-429', 'status-500', 'status-503'), counts: [5, 2] },
    { name: 'no-endpoint', instance: 'none', run: sends(ok, ok), counts: [2, 2] },
    { name: 'refused', instance: 'refusing', run: sends(ok, ok), counts: [2, 2] },
    { name: 'timeout', entries: route({ RequestTimeout: '200ms' }), run: sends('hang'), counts: [1, 1] },
    {
      name: 'timeout-in-response',
      entries: route({ RequestTimeout: '500ms' }),
      run: sends('stream'),
      counts: [1, 1],
      hasLatency: false,
    },
    { name: 'cancelled', run: cancel('hang'), counts: [1, 0] },
    { name: 'cancelled-in-response', run: cancel('stream'), counts: [2, 0] },
    { name: 'reset', run: reset('hang'), counts: [2, 1] },
    { name: 'reset-in-response', run: reset('stream'), counts: [2, 0] },
    {
      name: 'circuit-breaker',
      config: { limits: { max_concurrent_requests: 1 } },
      run: async (client) => {
        const call = await client.hold('stream')
        await client.send(ok, ok)
        call.end()
        await call.done
      },
      counts: [3, 2],
    },
    {
      name: 'long-stream',
      run: async (client, counted) => {
        const call = await client.hold('stream')
        await counted([1, 0])
        call.end('13')
        await call.done
      },
      hasLatency: true,
      counts: [1, protocol === 'grpc' ? 1 : 0],
    },
    {
      name: 'failover',
      instance: 'none',
      entries: [{ Kind: 'service-resolver', Failover: { '*': { Targets: [{ Service: spare }] } } }],
      run: sends(ok, ok, failing),
      counts: [3, 1],
      targets: [spare],
    },
    {
      name: 'splitter',
      entries: [{ Kind: 'service-splitter', Splits: [left, right].map((Service) => ({ Service, Weight: 50 })) }],
      run: sends(...Array.from({ length: 32 }, (_, index) => (index % 4 === 0 ? failing : ok))),
      counts: [32, 8],
      targets: [left, right],
    },
  ]
  return cases.map((each) => ({ ...each, name: `${protocol}-${each.name}`, protocol }))
}

const DENY = [
  { Action: 'deny', HTTP: { PathExact: '/test.App/denied' } },
  { Action: 'allow', HTTP: { PathPrefix: '/' } },
]

const CASES: readonly Case[] = [
  ...casesOf('http', 'status-200', 'status-500'),
  ...casesOf('grpc', 'trailers-0', 'trailers-13'),
  {
    name: 'http-retries',
    protocol: 'http',
    entries: route({ NumRetries: 2, RetryOnStatusCodes: [503] }),
    run: sends('flaky', 'flaky', 'status-503'),
    counts: [3, 1],
  },
  {
    name: 'http-websocket',
    protocol: 'http',
    run: async (client, counted) => {
      const call = await client.hold('websocket')
      await counted([1, 0])
      call.end()
      await call.closed
      await client.send('status-200')
    },
    counts: [2, 0],
  },
  { name: 'grpc-trailers', protocol: 'grpc', run: sends(...CODES.map((code) => `trailers-${code}`)), counts: [17, 6] },
  { name: 'grpc-trailers-only', protocol: 'grpc', run: sends(...CODES.map((code) => `only-${code}`)), counts: [17, 6] },
  { name: 'http2-with-grpc', protocol: 'http2', run: sends('trailers-13', 'only-14', 'status-500'), counts: [3, 1] },
  ...CALLERS.map(
    (name): Case => ({
      name,
      protocol: 'grpc',
      entries: [{ Kind: 'service-intentions', Sources: [{ Name: '*', Permissions: DENY }] }],
      run: sends('trailers-0', 'denied', 'denied', 'only-14', 'only-7'),
      counts: [5, 1, 2],
    }),
  ),
]

test('all data planes count the same requests, errors and denials', async (context) => {
  const world = await startWorld(context, [...TARGETS, ...CASES])
  const counted = (caller: string, { name, targets = [name] }: Case, [requests, errors, denied = 0]: Counts) =>
    eventually(`the counts of ${caller}`, () => {
      const { Requests, Errors, Denied } = world.figures(caller, targets)
      assert.deepEqual([Requests, Errors, Denied], [requests, errors, denied])
      for (const target of targets) assert.ok(world.figures(caller, [target]).Requests > 0, target)
    })
  // Few calls run at a time, so that a busy machine causes no connect timeouts.
  for (const each of CASES) {
    const run = (caller: string) =>
      each.run(world.clientOf(caller, each.name), (now) => world.report(caller).then(() => counted(caller, each, now)))
    await Promise.all(CALLERS.map(run))
  }
  await Promise.all(CALLERS.map(world.report))
  for (const each of CASES) {
    for (const caller of CALLERS) {
      await context.test(`${caller} calls ${each.name}`, async () => {
        await counted(caller, each, each.counts)
        if (each.hasLatency !== undefined)
          assert.equal(world.figures(caller, [each.name]).P50Ms !== null, each.hasLatency)
      })
    }
  }
})
