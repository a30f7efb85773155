/**
 * Tests that text which users have stored adds no line to a listing, and that raw output stays exact.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatColumns } from './columns.ts'
import { printFindings } from './k8s-flags.ts'
import { runCommand } from './testing/run-command.ts'

const TEXT = 'first\nforged\rforged\u2028forged'
const ESCAPED = 'first\\nforged\\u000dforged\\u2028forged'
const INTENTION = { SourceName: TEXT, DestinationName: 'db', Action: 'allow' }
const RULES = 'key "a" {\n\tpolicy = "read"\n}'
const ID = '11111111-1111-1111-1111-111111111111'
const ENTRY = { Key: TEXT, Value: btoa('one\ntwo') }

async function output(line: string, request: string, body: unknown): Promise<string> {
  const { stdout, stderr, asked } = await runCommand(line.split(' '), { answers: { [`GET /v1/${request}`]: { body } } })
  assert.equal(stderr, '', JSON.stringify(asked.map((each) => each.line)))
  return stdout
}

for (const [line, request, body] of [
  ['catalog datacenters', 'catalog/datacenters', [TEXT]],
  ['catalog services', 'catalog/services', { [TEXT]: [] }],
  ['catalog services -tags', 'catalog/services', { shop: [TEXT] }],
  ['catalog nodes -detailed', 'catalog/nodes', [{ Node: 'n1', Meta: { rack: TEXT } }]],
  ['acl token list', 'acl/tokens', [{ Description: TEXT }]],
  ['acl role list', 'acl/roles', [{ Name: 'role', Description: TEXT }]],
  ['config list -kind service-defaults', 'config/service-defaults', [{ Kind: 'service-defaults', Name: TEXT }]],
  ['intention match db', 'connect/intentions/match?by=destination&name=db', { db: [INTENTION] }],
  ['kv get -keys', 'kv/?keys&separator=%2F', [TEXT]],
  ['kv get -recurse -base64', 'kv/?recurse', [ENTRY]],
] as const) {
  test(`${line} keeps a line break in its cell`, async () => {
    const stdout = await output(line, request, body)
    assert.ok(stdout.includes(ESCAPED), stdout)
    assert.doesNotMatch(stdout, /^\s*forged/m)
  })
}

test('JSON, values and the rules of a policy stay exact', async () => {
  const [token] = JSON.parse(await output('acl token list -format=json', 'acl/tokens', [{ Description: TEXT }]))
  assert.equal(token.Description, TEXT)
  assert.equal(await output('kv get a', 'kv/a', [ENTRY]), 'one\ntwo\n')
  const policy = await output(`acl policy read -id ${ID}`, `acl/policy/${ID}`, { Description: TEXT, Rules: RULES })
  assert.ok(policy.includes(ESCAPED) && policy.endsWith(`Rules:\n${RULES}\n`), policy)
})

test('ordinary text in a listing stays exact', async () => {
  const keys = ['größe/日本語/👩‍💻', 'C:\\new\\table', 'a\tb']
  assert.equal(await output('kv get -keys', 'kv/?keys&separator=%2F', keys), `${keys.join('\n')}\n`)
})

test('formatColumns() aligns the escaped cells', () => {
  const rows = [
    ['a\tb\n', '1'],
    ['c', '2'],
  ]
  assert.equal(formatColumns(rows), 'a\\tb\\n  1\nc       2')
})

test("printFindings() marks the further lines of a finding's text", () => {
  const lines: string[] = []
  printFindings([{ level: 'problem', what: 'pod', text: 'failed\nok       pods: ready' }], (line) => lines.push(line))
  assert.deepEqual(lines, ['PROBLEM  pod: failed\n         | ok       pods: ready'])
})
