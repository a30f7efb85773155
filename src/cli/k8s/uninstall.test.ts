/**
 * Tests when `hanse k8s uninstall` asks for confirmation.
 */
import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { test } from 'node:test'
import { parseFlags } from '../command.ts'
import { confirm } from '../confirm.ts'
import { command } from './uninstall.ts'

test('only a terminal is asked, and only a yes continues', async ({ signal }) => {
  const answered = (input: string, isTTY: boolean, ...words: readonly string[]) => {
    const stdin = Object.assign(Readable.from([input]), { isTTY })
    const stdout = Object.assign(new PassThrough(), { isTTY })
    return confirm({ flags: parseFlags(words, command.flags).flags, stdin, stdout, signal }, 'Uninstall anyway?')
  }
  assert.equal(await answered('Yes\n', true), true)
  for (const input of ['n\n', '\n', '']) assert.equal(await answered(input, true), false)
  assert.equal(await answered('n\n', true, '-auto-approve'), true)
  assert.equal(await answered('n\n', false), true)
})
