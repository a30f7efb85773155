/**
 * Tests when `hanse federation follow-primary` asks for confirmation.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'

async function requestsOf(reply: string, ...flags: string[]): Promise<number> {
  const stdin = Object.assign(Readable.from([`${reply}\n`]), { isTTY: true })
  const { asked } = await runCommand(['federation', 'follow-primary', ...flags, 'id'], {
    answers: {},
    stdin,
    isTerminal: true,
  })
  return asked.length
}

test('at a terminal, the data of the datacenter is discarded only after confirmation', async () => {
  assert.equal(await requestsOf('n'), 0)
  assert.equal(await requestsOf('y'), 1)
  for (const flag of ['-keep', '-auto-approve']) assert.equal(await requestsOf('n', flag), 1)
})
