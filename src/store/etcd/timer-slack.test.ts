/**
 * Tests the timer slack that child processes inherit.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { TIMER_SLACK_NS, withTimerSlack } from './timer-slack.ts'

const FILE = '/proc/self/timerslack_ns'
const skip = !existsSync(FILE) && 'this system has no timer slack'
const slackOfChild = () => Number(execFileSync('cat', [FILE], { encoding: 'utf8' }))

test('only the process started inside withTimerSlack() inherits the timer slack', { skip }, () => {
  const usual = slackOfChild()
  assert.notEqual(usual, TIMER_SLACK_NS)
  assert.equal(withTimerSlack(slackOfChild), TIMER_SLACK_NS)
  assert.equal(slackOfChild(), usual)
})

test('the timer slack is restored after a failed start', { skip }, () => {
  const usual = slackOfChild()
  assert.throws(() => withTimerSlack(() => execFileSync('/no/such/program')), { code: 'ENOENT' })
  assert.equal(slackOfChild(), usual)
})
