/**
 * Runs address-tables-scenario.ts in a network namespace of its own.
 */
import { test } from 'node:test'
import { PREVIOUS_RELEASE, releasedProgram } from '../releases/released.ts'
import { runScenario } from './scenario.ts'

test('a new pod changes no listener, and moving to address tables drains no connection', async ({ signal }) => {
  await runScenario('address-tables-scenario.ts', signal, { HANSE_EARLIER_PROGRAM: releasedProgram(PREVIOUS_RELEASE) })
})
