/**
 * Tests `config …` and `intention …` beyond the recordings: check-and-set, files and errors.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, test } from 'node:test'
import { seededRandom } from '#base'
import { type CannedResponses, runCommand } from './testing/run-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-config-'))
after(() => rmSync(folder, { recursive: true }))

function file(name: string, text: string): string {
  const path = join(folder, name)
  writeFileSync(path, text)
  return path
}

test("config write accepts HCL, also from standard input, and prints a singleton entry's implicit name", async () => {
  const answers: CannedResponses = { 'PUT /v1/config': { body: 'true' } }
  const hcl = 'kind = "mesh"\ntransparent_proxy {\n  mesh_destinations_only = true\n}\n'
  const ran = await runCommand(['config', 'write', '-'], { answers, stdin: Readable.from([hcl]) })
  assert.equal(ran.stdout, 'Config entry written: mesh/mesh\n')
  assert.deepEqual(JSON.parse(ran.asked.find(({ line }) => line.startsWith('PUT'))?.body ?? ''), {
    kind: 'mesh',
    transparent_proxy: { mesh_destinations_only: true },
  })
})

test('config write and delete warn of a change that drains connections', async () => {
  const entry = { Kind: 'service-defaults', Name: 'web', Protocol: 'http' }
  const answers: CannedResponses = {
    'GET /v1/config/service-defaults/web': { body: JSON.stringify({ ...entry, CreateIndex: 1, ModifyIndex: 1 }) },
    'GET /v1/effective-config/proxy-defaults/global': { status: 404, body: '' },
    'GET /v1/config/proxy-defaults/global': { status: 404, body: '' },
    'PUT /v1/config': { body: 'true' },
    'DELETE /v1/config/service-defaults/web': { body: '{}' },
  }
  const write = (fields: object) =>
    runCommand(['config', 'write', file('web.json', JSON.stringify({ ...entry, ...fields }))], { answers })
  assert.equal((await write({ MaxInboundConnections: 5 })).stderr, '')
  const deleted = await runCommand(['config', 'delete', '-kind=service-defaults', '-name=web'], { answers })
  for (const { status, stderr } of [await write({ Protocol: 'grpc' }), deleted]) {
    assert.equal(status, 0)
    assert.match(stderr, /^Warning: Changing the protocol makes Envoy drain/)
  }
})

test('config write -cas exits with status 1 if the entry has changed', async () => {
  const path = file('web.json', '{"Kind": "service-defaults", "Name": "web"}')
  const answers: CannedResponses = { 'PUT /v1/config?cas=7': { body: 'false' } }
  const ran = await runCommand(['config', 'write', '-cas', '-modify-index=7', path], { answers })
  assert.equal(ran.status, 1)
  assert.equal(ran.stderr, 'Config entry not updated: service-defaults/web\n')
})

test('config write prefixes server errors, and names a file that is not a config entry', async () => {
  const path = file('bad.json', '{"Kind": "service-defaults", "Name": "x", "Nope": 1}')
  const body = 'Request decoding failed: 1 error occurred:\n\t* invalid config key "Nope"\n\n'
  const refused = await runCommand(['config', 'write', path], { answers: { 'PUT /v1/config': { status: 400, body } } })
  assert.equal(refused.status, 1)
  assert.match(refused.stderr, /^Error writing config entry service-defaults\/x: Unexpected response code: 400/)
  const broken = await runCommand(['config', 'write', file('broken.hcl', 'kind = {')])
  assert.match(broken.stderr, /^Failed to decode config entry input: /)
  const list = await runCommand(['config', 'write', file('list.json', '[]')])
  assert.match(list.stderr, /^Failed to decode config entry input: .*list\.json" at line 1, column 1/)
})

test('config write survives any text (fuzz)', async () => {
  const random = seededRandom(7)
  const seeds = ['{"Kind": "service-defaults", "Name": "web"}', 'kind = "mesh"\ntls { incoming { } }\n']
  for (let round = 0; round < 100; round++) {
    const text = Buffer.from(seeds[round % 2] ?? '')
    for (let i = 0; i < 3; i++) text[random.int(text.length)] = random.int(256)
    const answers: CannedResponses = { 'PUT /v1/config': { body: 'true' } }
    const { status, stderr } = await runCommand(['config', 'write', '-'], { answers, stdin: Readable.from([text]) })
    const said = /^(Failed to decode config entry input:|Cannot read "standard input": line \d+ is not UTF-8\.) /
    assert.ok(status === 0 || said.test(stderr), stderr)
  }
})

test('config read, list and delete report missing or conflicting flags', async () => {
  const words: readonly (readonly [string, RegExp])[] = [
    ['config read -name x', /Must specify the -kind parameter/],
    ['config read -kind service-defaults', /Must specify the -name parameter/],
    ['config list', /Must specify the -kind parameter/],
    ['config delete -kind service-defaults -name x -cas', /Must specify a -modify-index with -cas/],
    ['config delete -kind service-defaults -name x -modify-index=1', /Cannot specify -modify-index without -cas/],
    ['config delete -filename=f -kind mesh', /filename can't be used with kind or name/],
  ]
  for (const [line, wanted] of words) {
    const { status, stderr } = await runCommand(line.split(' '))
    assert.equal(status, 1, line)
    assert.match(stderr, wanted)
  }
})

test('config read reports a missing entry with the text that scripts match on', async () => {
  const text = 'Config entry not found for "service-defaults" / "nope"'
  const answers: CannedResponses = { 'GET /v1/config/service-defaults/nope': { status: 404, body: text } }
  const ran = await runCommand(['config', 'read', '-kind', 'service-defaults', '-name', 'nope'], { answers })
  assert.equal(ran.status, 1)
  assert.match(
    ran.stderr,
    /^Error reading config entry service-defaults\/nope: Unexpected response code: 404 \(Config entry not found/,
  )
})

test('config delete reads the entry from a file, and reports a failed check-and-set', async () => {
  const path = file('web.hcl', 'kind = "service-defaults"\nname = "web"\n')
  const answers: CannedResponses = {
    'DELETE /v1/config/service-defaults/web': { body: '{}' },
    'DELETE /v1/config/service-defaults/web?cas=3': { body: 'false' },
  }
  const ran = await runCommand(['config', 'delete', '-filename', path], { answers })
  assert.equal(ran.both, 'Config entry deleted: service-defaults/web\n')
  const stale = await runCommand(['config', 'delete', '-filename', path, '-cas', '-modify-index', '3'], { answers })
  assert.equal(stale.status, 1)
  assert.equal(stale.stderr, 'Config entry not deleted: service-defaults/web\n')
})

const intention = (more: object) => ({
  ...{ SourceNS: 'default', SourceName: 'web', DestinationNS: 'default', DestinationName: 'db', SourceType: 'consul' },
  ...{ Action: 'allow', Precedence: 9, CreateIndex: 4, ModifyIndex: 4 },
  ...more,
})
const ID = '005ca8fc-95d5-f80e-857a-95a340dabc34'

test('intention create -replace updates an existing intention by ID or by names, and otherwise creates one', async () => {
  const words = ['intention', 'create', '-deny', '-replace', 'web', 'db']
  const list = 'GET /v1/connect/intentions'
  const byId = await runCommand(words, {
    answers: { [list]: { body: [intention({ ID })] }, [`PUT /v1/connect/intentions/${ID}`]: { body: { ID } } },
  })
  const exact = await runCommand(words, {
    answers: {
      [list]: { body: [intention({})] },
      'PUT /v1/connect/intentions/exact?source=web&destination=db': { body: 'true' },
    },
  })
  const none = await runCommand(words, {
    answers: { [list]: { body: [] }, 'POST /v1/connect/intentions': { body: { ID } } },
  })
  for (const ran of [byId, exact, none]) assert.equal(ran.both, 'Created: web => db (deny)\n')
})

test('intention create -file reads intentions from files', async () => {
  const path = file('i.json', JSON.stringify({ SourceName: 'web', DestinationName: 'db', Action: 'deny' }))
  const answers: CannedResponses = { 'POST /v1/connect/intentions': { body: { ID } } }
  const ran = await runCommand(['intention', 'create', '-file', path], { answers })
  assert.equal(ran.both, 'Created: web => db (deny)\n')
  const wrong = await runCommand(['intention', 'create', '-file', file('w.json', '{"Nope": 1}')])
  assert.match(wrong.stderr, /^Error reading intention from ".*w\.json": .*unknown field "Nope"/)
})

test('intention create, match and delete reject conflicting or missing arguments', async () => {
  const words: readonly (readonly [string, RegExp])[] = [
    ['intention create -allow -deny a b', /Only one of -allow or -deny may be specified/],
    ['intention create a', /Must specify two arguments: source and destination/],
    ['intention create -meta x a b', /"x" is not key=value/],
    ['intention match -source -destination a', /Only one of -source or -destination may be specified/],
    ['intention delete a', /"a" is not an intention ID/],
  ]
  for (const [line, wanted] of words) {
    const { status, stderr } = await runCommand(line.split(' '))
    assert.equal(status, 1, line)
    assert.match(stderr, wanted)
  }
})

test('intention get shows an intention by ID, with description, metadata and permissions', async () => {
  const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/' } }]
  const shown = intention({ ID, Description: 'why', Meta: { b: '2', a: '1' }, Action: '', Permissions })
  const answers: CannedResponses = { [`GET /v1/connect/intentions/${ID}`]: { body: shown } }
  const ran = await runCommand(['intention', 'get', ID], { answers })
  const lines = [
    'Source:       web',
    'Destination:  db',
    'Action:       1 permission',
    `ID:           ${ID}`,
    'Description:  why',
    'Meta[a]:      1',
    'Meta[b]:      2',
  ]
  assert.equal(ran.stdout, `${lines.join('\n')}\n`)
})

test('intention list reports that there are no intentions', async () => {
  const answers: CannedResponses = { 'GET /v1/connect/intentions': { body: [] } }
  const ran = await runCommand(['intention', 'list'], { answers })
  assert.deepEqual([ran.status, ran.stdout, ran.stderr], [0, '', 'There are no intentions.\n'])
})

test('intention commands select a source datacenter with -source-datacenter', async () => {
  const exact = '/v1/connect/intentions/exact?source=web&destination=db&source-datacenter=dc2'
  const ofDc2 = intention({ SourceDatacenter: 'dc2' })
  const flag = ['-source-datacenter=DC2', 'web', 'db']
  const list = 'GET /v1/connect/intentions'
  const known = { [`${list}?filter=SourceDatacenter%20%3D%3D%20%22dc2%22`]: { body: [] } }
  const created = await runCommand(['intention', 'create', '-replace', ...flag], {
    answers: { ...known, [list]: { body: [intention({}), ofDc2] }, [`PUT ${exact}`]: { body: 'true' } },
  })
  assert.equal(created.both, 'Created: web of dc2 => db (allow)\n')
  assert.equal(JSON.parse(created.asked.find(({ line }) => line.startsWith('PUT'))?.body ?? '').SourceDatacenter, 'dc2')
  const shown = await runCommand(['intention', 'get', ...flag], { answers: { [`GET ${exact}`]: { body: ofDc2 } } })
  assert.match(shown.stdout, /^Source: +web\nSource Datacenter: +dc2\nDestination: +db\n/)
  const removed = await runCommand(['intention', 'delete', ...flag], {
    answers: { [`GET ${exact}`]: { body: ofDc2 }, [`DELETE ${exact}`]: { body: 'true' } },
  })
  assert.equal(removed.both, 'Intention deleted.\n')
  const checked = await runCommand(['intention', 'check', ...flag], {
    answers: { ...known, [`GET ${exact.replace('exact', 'check')}`]: { body: { Allowed: true } } },
  })
  assert.equal(checked.both, 'Allowed\n')
  const listed = await runCommand(['intention', 'list'], { answers: { [list]: { body: [ofDc2, intention({})] } } })
  assert.match(
    listed.stdout,
    /^ID +Source +Action +Destination +Precedence +Source Datacenter\n +web +.* 9 +dc2\n.* any\n/,
  )
})

test('on an agent without source datacenter support, the intention for all datacenters is not modified', async () => {
  const exact = '/v1/connect/intentions/exact?source=web&destination=db&source-datacenter=dc2'
  const words = ['intention', 'delete', '-source-datacenter=dc2', 'web', 'db']
  const ran = await runCommand(words, { answers: { [`GET ${exact}`]: { body: intention({}) } } })
  assert.equal(ran.status, 1)
  assert.match(ran.stderr, /the agent does not support intentions with a source datacenter/)
  assert.deepEqual(
    ran.asked.map(({ line }) => line),
    ['GET /v1/internal/entry-ownership/service-intentions/db', `GET ${exact}`],
  )
  for (const command of ['create', 'check']) {
    const { status, asked } = await runCommand(['intention', command, ...words.slice(2)], { answers: {} })
    assert.deepEqual([status, asked.filter(({ line }) => !line.startsWith('GET'))], [1, []], command)
  }
  const path = file('all.json', JSON.stringify({ SourceName: 'web', DestinationName: 'db', Action: 'allow' }))
  const files = await runCommand(['intention', 'create', '-source-datacenter=dc2', '-file', path])
  assert.match(files.stderr, /with -file: set SourceDatacenter in the files/)
})

test("with Consul, an entry's Meta causes a warning", async () => {
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc2' }
  const entry = { Kind: 'service-intentions', Name: 'db', Meta, Sources: [{ Name: 'web', Action: 'allow' }] }
  const answers: CannedResponses = {
    'GET /v1/internal/entry-ownership/service-intentions/db': { status: 404, body: '' },
    'GET /v1/config/service-intentions/db': { body: JSON.stringify(entry) },
    'DELETE /v1/config/service-intentions/db': { body: '{}' },
  }
  const ran = await runCommand('config delete -kind service-intentions -name db'.split(' '), { answers })
  assert.match(ran.stderr, /cluster "dc2".*lasts only if.*block web db\n/s)
  assert.equal(ran.status, 0, ran.stderr)
})
