/** Tests a CA handover that gets no intermediate. test/compat/join-in-use.test.ts covers the others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MINUTE_MS, silentLogger, systemClock } from '#base'
import { beginCAHandover, type CADriver, putCAHandover } from '#ca'
import { withState } from '../../../state/testing/test-state.ts'
import { readLeaderTaskProblems } from '../join/context.ts'
import type { TrustCore } from '../trust-core.ts'
import { setUpCAHandover } from './handover.ts'

test('a handover that waits for the primary is reported after two minutes, until it ends', () =>
  withState(async (state) => {
    let nowMs = 0
    const tasks = new Map<string, (signal: AbortSignal) => Promise<void>>()
    const dependencies = { state, clock: { ...systemClock, nowMs: () => nowMs }, log: silentLogger }
    const core = {
      datacenter: 'dc1',
      dependencies,
      addReconciler: (role: string, _: string, work: () => Promise<void>) => {
        tasks.set(role, work)
        return () => {}
      },
    }
    setUpCAHandover(core as unknown as TrustCore, { ca: { kind: 'secondary', lastError: 'refused' } } as CADriver)
    const problemsAfter = async (minutes: number) => {
      nowMs += minutes * MINUTE_MS
      await tasks.get('secondary')?.(AbortSignal.abort())
      return state.read(readLeaderTaskProblems).value.map(({ Code }) => Code)
    }
    await state.write((tx) => beginCAHandover(tx, 'dc1'))
    assert.deepEqual(
      [await problemsAfter(0), await problemsAfter(1), await problemsAfter(1)],
      [[], [], ['JOIN_CA_STALLED']],
    )
    await state.write((tx) => putCAHandover(tx, undefined))
    assert.deepEqual(await problemsAfter(0), [])
  }))
