/**
 * Watching a real HTTP server while the server or the response handler fails.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorMessageOf, seededRandom, systemClock } from '#base'
import { type SendQuery, watchBlockingQuery, watchWithRetry } from './index.ts'
import { BlockingServer } from './testing/blocking-fixture.ts'

const index = (value: number) => ({ 'X-Consul-Index': String(value) })

/** Starts a watch and records its callbacks. `take` may throw. */
async function following(take: (text: string) => unknown = () => undefined) {
  const server = await BlockingServer.start()
  const stop = new AbortController()
  const { signal } = stop
  const told: string[] = []
  let onTold = () => {}
  const tell = (line: string) => {
    told.push(line)
    onTold()
  }
  const ask: SendQuery = (path, query) => server.client.expect('GET', path, { query, signal })
  const open = () => watchBlockingQuery({ path: '/v1/x' }, { ask, clock: systemClock, signal })
  const ended = watchWithRetry(open, {
    clock: systemClock,
    random: seededRandom(1),
    signal,
    retry: { minMs: 1, maxMs: 5 },
    onValue: async ({ response: answer }) => {
      await take(answer.body.toString())
      tell(answer.body.toString())
    },
    onFailure: (error) => tell(`failed: ${errorMessageOf(error)}`),
    onRecovery: () => tell('recovered'),
  })
  const says = async (line: RegExp) => {
    while (!told.some((each) => line.test(each))) {
      await new Promise<void>((resolve) => {
        onTold = resolve
      })
    }
  }
  const end = async () => {
    stop.abort(new Error('done'))
    await ended
    await server.close()
  }
  return { server, told, says, end }
}

test('watchWithRetry() reports a failure and the recovery once each, and delivers the current value on recovery', async () => {
  const { server, told, says, end } = await following()
  server.set('one', index(7))
  await says(/one/)
  server.set('No cluster leader', index(8), 500)
  await says(/failed/)
  await server.waitForRequests(server.requests.length + 3)
  server.set('one', index(7))
  await says(/recovered/)
  const failure = 'failed: Unexpected response code: 500 (No cluster leader)'
  assert.deepEqual(told, ['one', failure, 'one', 'recovered'])
  server.set('two', index(9))
  await says(/two/)
  await end()
})

test('watchWithRetry() redelivers a value whose handler failed, and can be stopped while the server is down', async () => {
  let tries = 0
  const { server, told, says, end } = await following(() => {
    if (++tries <= 3) throw new Error('the port is taken')
  })
  server.set('one', index(7))
  await says(/recovered/)
  assert.deepEqual([tries, told], [4, ['failed: the port is taken', 'one', 'recovered']])
  await server.close()
  await says(/failed: GET .*connection/)
  await end()
})
