/**
 * Node IDs in real data directories.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '#base'
import { loadOrCreateNodeId } from './node-id.ts'

const CONFIGURED = 'AAAAAAAA-1111-4111-8111-111111111111'

function directory(context: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'hanse-node-id-'))
  context.after(() => rmSync(path, { recursive: true }))
  return path
}

test('loadOrCreateNodeId() generates an ID once and stores it in a file that only its owner can read', (context) => {
  const path = directory(context)
  const id = loadOrCreateNodeId(path, undefined, seededRandom(1))
  assert.match(id, /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
  assert.equal(loadOrCreateNodeId(path, undefined, seededRandom(2)), id)
  assert.deepEqual(readdirSync(path), ['node-id'])
  assert.equal(statSync(join(path, 'node-id')).mode & 0o777, 0o600)
})

test('loadOrCreateNodeId() uses the configured ID in lower case, and keeps it after the setting is removed', (context) => {
  const path = directory(context)
  loadOrCreateNodeId(path, undefined, seededRandom(1))
  assert.equal(loadOrCreateNodeId(path, CONFIGURED, seededRandom(1)), CONFIGURED.toLowerCase())
  assert.equal(loadOrCreateNodeId(path, undefined, seededRandom(1)), CONFIGURED.toLowerCase())
  writeFileSync(join(path, 'node-id'), `  ${CONFIGURED}\n\n`)
  assert.equal(loadOrCreateNodeId(path, undefined, seededRandom(1)), CONFIGURED.toLowerCase())
})

test('loadOrCreateNodeId() reports a corrupt file by name, and the remedies in its hint work', (context) => {
  const path = directory(context)
  for (const content of ['', 'nonsense', CONFIGURED.slice(1), Buffer.alloc(100, 255)]) {
    writeFileSync(join(path, 'node-id'), content)
    assert.throws(() => loadOrCreateNodeId(path, undefined, seededRandom(1)), {
      code: 'NODE_ID_CORRUPT',
      message: `Failed to read node ID from "${join(path, 'node-id')}": not a valid UUID`,
    })
  }
  assert.equal(loadOrCreateNodeId(path, CONFIGURED, seededRandom(1)), CONFIGURED.toLowerCase(), 'set node_id')
  rmSync(join(path, 'node-id'))
  loadOrCreateNodeId(path, undefined, seededRandom(1))
})

test('loadOrCreateNodeId() reports an unwritable data directory', (context) => {
  const path = directory(context)
  writeFileSync(join(path, 'file'), '')
  assert.throws(() => loadOrCreateNodeId(join(path, 'file'), undefined, seededRandom(1)), {
    code: 'DATA_DIR_UNWRITABLE',
  })
  assert.throws(() => loadOrCreateNodeId(join(path, 'none'), undefined, seededRandom(1)), {
    code: 'DATA_DIR_UNWRITABLE',
  })
})
