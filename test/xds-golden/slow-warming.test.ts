/**
 * A stream whose Envoy needs seconds to warm new lanes.
 */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { loadXdsHandlers } from '#xds'
import { playAll } from '../xds-diff/play.ts'
import { read, text } from '../xds-diff/wire.ts'
import { intentions } from './builders.ts'
import { goldenScenarios } from './scenarios.ts'

const { serveDeltaXds } = await loadXdsHandlers()
const lanesIn = (response: Buffer) => new Set(response.toString('latin1').match(/lane:\d+:/g))

for (const [title, action, warmingMs, expected] of [
  ['an allowed caller moves after the ACK of its next lane', 'allow', 2_500, ['warm', 'move']],
  ['an allowed caller also moves if that ACK never comes', 'allow', Number.POSITIVE_INFINITY, ['move']],
  ['a shared lane loses its callers before a deny closes it, without that ACK', 'deny', 2_500, ['move', 'close']],
] as const) {
  test(title, async () => {
    const pod = goldenScenarios().find(({ name }) => name === 'pod-tcp')!
    const steps = [
      [...pod.steps.flat(), intentions('shop_db', { '*': 'allow' })],
      [intentions('shop_db', { '*': 'allow', shop_jobs: action })],
    ]
    const events: string[] = []
    await playAll([{ ...pod, steps }], async function* (dependencies, call) {
      const messages = new PassThrough({ objectMode: true })
      const slowNonces = new Set<string>()
      let firstLanes: ReadonlySet<string> | undefined
      const forward = async () => {
        for await (const request of call.messages) {
          if (!slowNonces.has(text(request, 6))) messages.write(request)
          else if (Number.isFinite(warmingMs))
            dependencies.clock.after(warmingMs, () => {
              events.push('warm')
              messages.write(request)
            })
        }
      }
      void forward()
      for await (const response of serveDeltaXds(dependencies, { ...call, messages })) {
        const [type, lanes] = [text(response, 4), lanesIn(response)]
        firstLanes ??= lanes.size > 0 ? lanes : undefined
        const hasNewLane = !lanes.isSubsetOf(firstLanes ?? lanes)
        if (type.endsWith('Cluster') && hasNewLane && slowNonces.size === 0) slowNonces.add(text(response, 5))
        if (slowNonces.size > 0 && type.endsWith('Listener')) events.push(hasNewLane ? 'move' : 'stay')
        const failsCheck =
          type.endsWith('RouteConfiguration') && read(response, 2).some((each) => /\/\d/.test(String(each)))
        if (slowNonces.size > 0 && failsCheck) events.push('close')
        yield response
      }
    })
    assert.deepEqual(events.slice(0, expected.length), expected)
  })
}
