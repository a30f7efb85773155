/**
 * What a server logs about the generation that its data directory has recorded.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { LogSink, systemRandom } from '#base'
import { loadConfig } from './config/load.ts'
import { reportGeneration } from './generation-record.ts'
import { loadOrCreateNodeId } from './node-id.ts'

const HCL = 'encrypt = ""\nverify_incoming = false\nverify_outgoing = false\nconnect { enabled = true }'

function dataDirectory(context: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'hanse-generation-'))
  context.after(() => rmSync(path, { recursive: true }))
  const start = (generation: string, { succeeds = true } = {}) => {
    const args = ['-server', '-bind=127.0.0.1', `-data-dir=${path}`, `-hcl=${HCL}`, `-defaults=${generation}`]
    const lines: string[] = []
    const log = new LogSink({ level: 'info', json: false, write: (line) => void lines.push(line) }).logger('agent')
    const record = reportGeneration(loadConfig({ args }).config, path, log)
    loadOrCreateNodeId(path, undefined, systemRandom)
    if (succeeds) record()
    return lines.join('\n')
  }
  return { start, record: join(path, 'defaults-generation') }
}

test('only a first start without a generation warns', (context) => {
  const { start } = dataDirectory(context)
  assert.match(start(''), /defaults is not set/)
  assert.equal(start(''), '')
  assert.equal(dataDirectory(context).start('0.2'), '')
})

test('a change is logged until the server has started with it', (context) => {
  const { start } = dataDirectory(context)
  start('0.2', { succeeds: false })
  for (const succeeds of [false, true])
    assert.match(start('0.4', { succeeds }), /has risen.*from=0.2 to=0.4.*ACLs are on/s)
  assert.equal(start('0.4'), '')
  assert.match(start(''), /has fallen.*from=0.4 to=unset.*no longer applies: ACLs/s)
})

test('without a usable record, only what is known is logged', (context) => {
  const { start, record } = dataDirectory(context)
  start('0.2')
  rmSync(record)
  const raised = start('0.5')
  assert.match(raised, /no record.*TCP Destination/s)
  assert.doesNotMatch(raised, /ACLs are on|127\.0\.0\.1/)
  rmSync(record)
  assert.match(start('0.4'), /^.*last run is unknown.*\s*$/)
  writeFileSync(record, 'damaged')
  assert.match(start('0.5'), /^.*last run is unknown.*\s*$/)
  writeFileSync(record, '0.10\n')
  assert.match(start('0.5'), /^.*has fallen.*from=0.10.*\s*$/)
})
