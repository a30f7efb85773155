/**
 * Tests the `-namespace` flag and `<namespace>/<service>` arguments.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AMBIGUOUS_INTENTIONS } from './namespaces.ts'
import { type CannedResponses, runCommand } from './testing/run-command.ts'

const json = (value: unknown) => ({ body: JSON.stringify(value) })
const catalog = (intentions: readonly object[] = []): CannedResponses => ({
  'GET /v1/catalog/services': json({ web: [], prod_api: ['v1'], prod_db: [], test_api: [], 'team/job': [] }),
  [`GET /v1/connect/intentions?filter=${encodeURIComponent(AMBIGUOUS_INTENTIONS)}`]: json(intentions),
})

test('catalog services -namespace lists the names of one namespace without the prefix', async () => {
  const list = async (...flags: string[]) =>
    (await runCommand(['catalog', 'services', ...flags], { answers: catalog() })).both
  assert.equal(await list(), 'prod_api\nprod_db\nteam/job\ntest_api\nweb\n')
  assert.equal(await list('-namespace=prod'), 'api\ndb\n')
  assert.equal(await list('-namespace=default'), 'team/job\nweb\n')
  assert.match(await list('-namespace=a_b'), /Invalid -namespace "a_b"/)
})

test('config read accepts each name that config list prints for the same namespace', async () => {
  const names = ['*', 'default_*', 'prod_*', 'prod_api', 'web']
  const path = '/v1/config/service-intentions'
  const answers: CannedResponses = {
    [`GET ${path}`]: json(names.map((Name) => ({ Name }))),
    ...Object.fromEntries(names.map((Name) => [`GET ${path}/${Name}`, json({ Name })])),
  }
  for (const [namespace, wanted] of Object.entries({ prod: ['prod_*', 'prod_api'], default: ['default_*', 'web'] })) {
    const run = async (...words: string[]) =>
      (await runCommand(['config', ...words, '-kind=service-intentions', `-namespace=${namespace}`], { answers })).both
    const listed = (await run('list')).trim().split('\n')
    const read = await Promise.all(listed.map(async (name) => JSON.parse(await run('read', `-name=${name}`)).Name))
    assert.deepEqual(read, wanted)
  }
})

test('intention create translates namespace/service, unless a service has that very name', async () => {
  const answers = { ...catalog(), 'POST /v1/connect/intentions': json({ ID: 'x' }) }
  for (const [argument, name] of Object.entries({
    ...{ 'prod/web': 'prod_web', 'default/prod/web': 'prod_web', 'default/web': 'web', 'team/job': 'team/job' },
    ...{ 'prod/*': 'prod_*', 'default/*': 'default_*', '*/*': '*', 'a.b/web': 'a.b/web', 'a/b/c': 'a/b/c' },
  })) {
    const ran = await runCommand(['intention', 'create', argument, 'prod/db'], { answers })
    assert.equal(ran.both, `Created: ${name} => prod_db (allow)\n`)
    assert.equal(JSON.parse(ran.asked.find(({ line }) => line.startsWith('POST'))?.body ?? '').SourceName, name)
  }
})

test('the other commands that take services translate them too', async () => {
  const lastRequest = async (words: string, intentions: readonly object[] = []) =>
    JSON.stringify((await runCommand(words.split(' '), { answers: catalog(intentions) })).asked.at(-1))
  for (const command of ['intention check', 'intention get', 'intention delete', 'troubleshoot call'])
    assert.match(await lastRequest(`${command} prod/web test/api`), /source=prod_web&destination=test_api/)
  assert.match(await lastRequest('intention match prod/api'), /name=prod_api/)
  assert.match(await lastRequest('config explain -from=prod/web test/api'), /test_api.*source=prod_web/)
  // `default/*` meant `*` before there were namespaces.
  assert.match(await lastRequest('intention delete default/* web'), /source=\*&/)
  const scoped = [{ SourceName: 'default_*', DestinationName: 'web' }]
  assert.match(await lastRequest('intention delete default/* web', scoped), /source=default_\*&/)
})
