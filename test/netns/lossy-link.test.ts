/**
 * Runs the scenarios of the WAN link itself, and of a federation across a bad one.
 */
import { test } from 'node:test'
import { LONG } from '../support/long.ts'
import { runScenario } from './scenario.ts'

test('the link delays, limits and drops packets', async (context) => {
  context.diagnostic(await runScenario('wan/link-scenario.ts', context.signal))
})

test('a federation works across a slow link that loses packets', async (context) => {
  context.diagnostic(await runScenario('lossy-link-scenario.ts', context.signal))
})

test('no timer takes a full link for a dead one', async (context) => {
  context.diagnostic(await runScenario('full-link-scenario.ts', context.signal))
})

if (LONG) {
  test('a long HTTP/2 download completes across a slow link', async (context) => {
    context.diagnostic(await runScenario('slow-download-scenario.ts', context.signal))
  })

  test('a tunnel works across that link', async (context) => {
    context.diagnostic(await runScenario('lossy-link-scenario.ts', context.signal, { HANSE_OUTBOUND_ONLY: '1' }))
  })
}
