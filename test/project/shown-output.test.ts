/**
 * Tests how the manual's commands are parsed, and how their outputs are compared.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blocksOf, commandsOf } from '../../scripts/docs/code-blocks.ts'
import { matchesShown } from '../support/shown-output.ts'

const fenced = (info: string, body: string) => `\`\`\`${info}\n${body}\n\`\`\`\n`
const commands = (info: string, body: string) => blocksOf(fenced(info, body)).flatMap(commandsOf)

test('blocksOf() reads names, and blocks in list items', () => {
  const page = `${fenced('yaml a.yaml', 'a: 1')}1. Run:\n\n   \`\`\`sh\n   ls\n   \`\`\`\n`
  assert.deepEqual(blocksOf(page), [
    { line: 1, language: 'yaml', name: 'a.yaml', text: 'a: 1\n' },
    { line: 6, language: 'sh', name: '', text: 'ls\n' },
  ])
})

test('commandsOf() keeps continuation lines, loops and here-documents with their command', () => {
  const whole = ['a \\\n  b', 'a |\n  b', 'for x in 1; do\n  a\ndone', "cat <<'END'\n$ x\nEND", 'until a; do b; done']
  assert.deepEqual(
    commands('sh', `# comment\n${whole.join('\n')}`),
    whole.map((command) => ({ command, shown: [] })),
  )
  assert.deepEqual(
    commands('console', whole.map((command) => `$ ${command}\nok`).join('\n')),
    whole.map((command) => ({ command, shown: ['ok'] })),
  )
})

test('matchesShown() accepts other names, times, addresses and widths, and omitted text', () => {
  for (const [shown, output] of [
    ['hello from server-7d9c6b5f4-x2k8p', 'hello from server-55b6d8c9fd-qqw2z\n'],
    ['api  10.0.0.1:80   2.1ms  0.98', 'api 172.30.1.9:80 13 s 12.5'],
    ['at 2027-01-05T10:00:00Z, 3m ago', 'at 2031-12-01T00:00:59.123Z, 1h20m ago'],
    ['first\n…\nlast: … calls', 'first\n\nsecond\nthird\nlast: 7 calls'],
    ['…\nonly\n…', 'only'],
  ] as const) {
    assert.ok(matchesShown(shown.split('\n'), output), shown)
  }
  assert.ok(matchesShown(['a', 'b'], 'b\na', { isUnordered: true }))
  assert.ok(matchesShown(['a …', 'a b'], 'a b\na c', { isUnordered: true }))
})

test('matchesShown() rejects other words, integers, orders and further lines', () => {
  for (const [shown, output] of [
    ['hello from server-7d9c6b5f4-x2k8p', 'hello from client-7d9c6b5f4-x2k8p'],
    ['HTTP/1.1 403 Forbidden', 'HTTP/1.1 200 Forbidden'],
    ['127.0.0.1:8500', '10.0.0.1:8500'],
    ['a\nb', 'b\na'],
    ['a', 'a\nerror'],
    ['a\n…\nb', 'a'],
    ['a …', 'a b\nc'],
  ] as const) {
    assert.ok(!matchesShown(shown.split('\n'), output), shown)
  }
  assert.ok(!matchesShown(['a', 'b'], 'a\nb\nc', { isUnordered: true }))
  assert.ok(!matchesShown(['10.0.0.1', '10.0.0.2'], '10.0.0.1\ntimed out', { isUnordered: true }))
})
