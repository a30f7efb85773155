/**
 * Tests agent tokens: their sources, their persistence and the permissions of the token file.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { LogSink, silentLogger } from '#base'
import { AgentTokens, consumeAclBootstrapResetFile } from './agent-tokens.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-tokens-'))
after(() => rmSync(folder, { recursive: true }))
let directories = 0
const newDirectory = () => mkdtempSync(join(folder, `${++directories}-`))
const open = (dataDir: string, persist: boolean, configured: Record<string, string> = {}) =>
  new AgentTokens({ dataDir, persist, configured }, silentLogger)

test('AgentTokens persists tokens in a file that only its owner can read', () => {
  const dataDir = newDirectory()
  const tokens = open(dataDir, true, { agent: 'configured' })
  const heard: string[] = []
  tokens.onSet((kind) => heard.push(kind))
  tokens.set('replication', 'r')
  tokens.set('default', 'd')
  assert.deepEqual(heard, ['replication', 'default'])
  assert.equal(statSync(join(dataDir, 'acl-tokens.json')).mode & 0o777, 0o600)
  const again = open(dataDir, true, { agent: 'other' })
  assert.deepEqual([again.get('replication'), again.get('default'), again.get('dns')], ['r', 'd', ''])
  assert.equal(again.get('agent'), 'other')
})

test('a token that cannot be persisted still takes effect, and listeners are notified', () => {
  const dataDir = newDirectory()
  const tokens = open(dataDir, true, { default: 'before' })
  const heard: string[] = []
  tokens.onSet((kind) => heard.push(tokens.get(kind)))
  rmSync(dataDir, { recursive: true })
  assert.throws(() => tokens.set('default', 'after'), { code: 'TOKENS_NOT_WRITTEN' })
  assert.deepEqual(heard, ['after'])
})

test('a token that was replaced stays replaced after a reload and a restart, and the log names the setting', () => {
  const dataDir = newDirectory()
  const lines: string[] = []
  const sink = new LogSink({ level: 'warn', write: (line) => lines.push(line) })
  const start = (configured: Record<string, string>) =>
    new AgentTokens({ dataDir, persist: true, configured }, sink.logger('acl'))
  const tokens = start({ replication: 'old', dns: 'old' })
  assert.deepEqual(lines, [])
  tokens.set('replication', 'new')
  tokens.set('dns', '')
  tokens.configure({ replication: 'old', dns: 'old' })
  tokens.configure({ replication: 'older', dns: 'old' })
  const again = start({ replication: 'old', dns: 'old' })
  for (const each of [tokens, again]) assert.deepEqual([each.get('replication'), each.get('dns')], ['new', ''])
  assert.equal(lines.length, 6)
  assert.match(lines[0] ?? '', /acl\.tokens\.replication/)
  assert.doesNotMatch(lines.join(), /old|new/)
})

test('without persistence, a reload replaces only the tokens that changed in the configuration', () => {
  const tokens = open(newDirectory(), false, { agent: 'a1', dns: 'd1', default: 'gone' })
  tokens.set('agent', 'a2')
  tokens.set('dns', 'd2')
  const heard: string[] = []
  tokens.onSet((kind) => heard.push(kind))
  tokens.configure({ agent: 'a1', dns: 'd3' })
  assert.deepEqual([tokens.get('agent'), tokens.get('dns'), tokens.get('default')], ['a2', 'd3', ''])
  assert.deepEqual(heard, ['default', 'dns'])
})

test('an outdated configured token in the token file does not override the current configuration', () => {
  const dataDir = newDirectory()
  writeFileSync(join(dataDir, 'acl-tokens.json'), '{"agent":"earlier","replication":"r"}')
  const tokens = open(dataDir, true, { agent: 'configured' })
  assert.deepEqual([tokens.get('agent'), tokens.get('replication')], ['configured', 'r'])
})

test('AgentTokens writes no file when persistence is disabled', () => {
  const dataDir = newDirectory()
  open(dataDir, false).set('agent', 'a')
  assert.equal(existsSync(join(dataDir, 'acl-tokens.json')), false)
  assert.equal(open(dataDir, false).get('agent'), '')
})

test('AgentTokens ignores an unreadable token file', () => {
  for (const text of ['', '{', '[]', 'null', '7', '{"agent":1,"nope":"x"}', '{"agent":{"a":1}}']) {
    const dataDir = newDirectory()
    writeFileSync(join(dataDir, 'acl-tokens.json'), text)
    assert.equal(open(dataDir, true).get('agent'), '')
  }
})

test('AgentTokens.set() rejects an invalid token, and reports a failed write without revealing the token', () => {
  const tokens = open(join(newDirectory(), 'gone'), true)
  assert.throws(() => tokens.set('agent', 'x'.repeat(300)), { code: 'TOKEN_TOO_LONG' })
  assert.throws(
    () => tokens.set('agent', 'secret'),
    (error: Error) => /Failed to persist tokens in/.test(error.message) && !error.message.includes('secret'),
  )
})

test('consumeAclBootstrapResetFile() returns the index from the reset file only once', async () => {
  const dataDir = newDirectory()
  const path = join(dataDir, 'acl-bootstrap-reset')
  assert.equal(await consumeAclBootstrapResetFile(dataDir), undefined)
  writeFileSync(path, '21\n')
  assert.equal(await consumeAclBootstrapResetFile(dataDir), 21)
  assert.equal(existsSync(path), false)
  writeFileSync(path, 'x')
  assert.equal(await consumeAclBootstrapResetFile(dataDir), undefined)
  assert.throws(() => readFileSync(path))
})
