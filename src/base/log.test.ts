/**
 * Escaping of untrusted text in log lines.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink } from './log.ts'

test('untrusted text can neither start a new log line nor inject terminal escapes', () => {
  const lines: string[] = []
  const log = new LogSink({ level: 'info', write: (line) => void lines.push(line) }).logger('agent')
  for (const name of ['web', 'a\n2026-01-01 [INFO]  agent: fine', '\u001b[2J', '\u009b2J']) log.info('seen', { name })
  assert.deepEqual(
    lines.map((line) => line.slice(line.indexOf('seen'))),
    [
      'seen: name=web',
      'seen: name="a\\n2026-01-01 [INFO]  agent: fine"',
      'seen: name="\\u001b[2J"',
      'seen: name="\\u009b2J"',
    ],
  )
})
