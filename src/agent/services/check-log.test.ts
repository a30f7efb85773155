/**
 * The log says why a check fails, from its first run, without repeating itself and without the check's credentials.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink, ManualClock } from '#base'
import { AgentCheckType } from '#codec'
import { CHECK_REMINDER_MS, CheckFailureLog } from './check-log.ts'

function recording(discardsOutput = false) {
  const lines: string[] = []
  const clock = new ManualClock()
  const log = new LogSink({ level: 'info', write: (line) => lines.push(line) }).logger('agent')
  return { lines, clock, checks: new CheckFailureLog(log, clock, () => discardsOutput) }
}

const TCP = { id: 'db', serviceId: 'shop', kind: 'tcp', type: AgentCheckType.of() } as const
const critical = (output: string) => ({ status: 'critical', output }) as const

test('a check is logged at its first failure, as a reminder, and when it fails again', async () => {
  const { lines, clock, checks } = recording()
  for (let ms = 0; ms <= CHECK_REMINDER_MS; ms += 1_000) {
    checks.record(TCP, critical('refused'))
    await clock.advance(1_000)
  }
  await clock.advance(10_000)
  checks.record(TCP, { status: 'passing', output: '' })
  checks.record(TCP, critical('timeout'))
  assert.deepEqual(lines.join().match(/INFO|WARN/g), ['INFO', 'WARN', 'WARN'])
  assert.match(lines[0] ?? '', /check is failing: check=db service=shop status=critical output=refused$/)
})

test('credentials, response bodies and discarded output are not logged', () => {
  const { lines, checks } = recording()
  const HTTP = 'http://me@db/up?sig=s3cret'
  const http = { ...TCP, id: 'http', kind: 'http', type: AgentCheckType.of({ HTTP }) } as const
  checks.record(http, critical(`HTTP GET ${HTTP}: 503 Service Unavailable Output: s3cret`))
  const script = { ...TCP, kind: 'script', type: AgentCheckType.of({ Args: ['mysql', '-ps3cret'] }) } as const
  checks.record(script, critical('+ mysql -ps3cret\ndisk full'))
  assert.match(lines.join('\n'), /db\/up.* 503 Service Unavailable"\n.*mysql <hidden>\\ndisk full"$/)
  assert.doesNotMatch(lines.join(), /s3cret|me@/)

  const discarding = recording(true)
  discarding.checks.record(script, critical('private'))
  assert.match(discarding.lines.join(), /status=critical$/)
})
