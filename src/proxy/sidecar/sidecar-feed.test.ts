/**
 * Tests a sidecar while its agent denies the config request, is unreachable, or sends an incomplete config.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { test } from 'node:test'
import { ManualClock, seededRandom, silentLogger } from '#base'
import { HttpClient } from '#client'
import { BuiltInSidecarConfig } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { type SidecarConfigConsumer, watchSidecarConfig, withLastKnownEndpoints } from './sidecar-feed.ts'
import { LOOPBACK, listening, sidecarConfigOf } from './testing/sidecar-fixture.ts'

test('watchSidecarConfig() closes the sidecar a minute after its token is denied, and reopens it when access is restored', async () => {
  const text = JSON.stringify(BuiltInSidecarConfig.toJson(sidecarConfigOf({ service: 'web', port: 1 })))
  let status = 200
  const waiting: ServerResponse[] = []
  const answer = (response: ServerResponse) => {
    response.writeHead(status, { 'x-consul-contenthash': 'one' }).end(status === 200 ? text : 'ACL not found')
  }
  const server = createServer((request, response) => {
    // Without a change, the agent holds the blocking query.
    if (status === 200 && request.url?.includes('hash=one')) waiting.push(response)
    else answer(response)
  })
  const client = new HttpClient({ address: `${LOOPBACK}:${await listening(server)}` })
  const clock = new ManualClock()
  const done: string[] = []
  const follower: SidecarConfigConsumer = {
    apply: async () => void done.push('apply'),
    close: () => void done.push('close'),
  }
  const stop = new AbortController()
  const graceMs = { refused: 60_000, unreachable: 3_600_000 }
  const dependencies = { client, clock, random: seededRandom(1), log: silentLogger, graceMs, signal: stop.signal }
  const following = watchSidecarConfig('web-sidecar-proxy', follower, dependencies)
  /** Advances the clock until the condition is true. */
  const passes = (what: string, holds: () => boolean, stepMs: number) => {
    const attempt = () => {
      clock.advance(stepMs)
      return holds()
    }
    return eventually(what, attempt, { pollMs: 0 })
  }
  await passes('the agent holds the blocking query', () => waiting.length === 1, 0)
  assert.deepEqual(done, ['apply'])
  status = 403
  const refusedMs = clock.nowMs()
  for (const response of waiting.splice(0)) answer(response)
  await passes('the sidecar is closed', () => done.length === 2, 100)
  assert.deepEqual(done, ['apply', 'close'])
  assert.ok(clock.nowMs() - refusedMs >= 60_000)
  status = 200
  await passes('the agent holds the blocking query', () => waiting.length === 1, 100)
  assert.deepEqual(done, ['apply', 'close', 'apply'])
  stop.abort(new Error('done'))
  await following
  client.close()
  server.closeAllConnections()
  await once(server.close(), 'close')
})

test('a sidecar keeps its known endpoints while a target is pending, and drops removed ones', () => {
  const before = sidecarConfigOf({ service: 'web', port: 1, upstream: { port: 2, to: 3, identity: 'api' } })
  const emptied = (Pending: boolean): BuiltInSidecarConfig => ({
    ...before,
    Clusters: before.Clusters.map((cluster) => ({
      ...cluster,
      Targets: cluster.Targets.map((target) => ({ ...target, Endpoints: [], SpiffeIDs: [], Pending })),
    })),
  })
  const reached = ({ Clusters }: BuiltInSidecarConfig) =>
    Clusters.flatMap(({ Targets }) => Targets).map(({ Endpoints, SpiffeIDs }) => [Endpoints[0]?.Port, SpiffeIDs])
  const kept = withLastKnownEndpoints(emptied(true), before)
  assert.deepEqual(reached(kept), [[3, ['api']]])
  assert.deepEqual(reached(withLastKnownEndpoints(emptied(true), kept)), [[3, ['api']]])
  assert.deepEqual(reached(withLastKnownEndpoints(emptied(false), kept)), [[undefined, []]])
})
