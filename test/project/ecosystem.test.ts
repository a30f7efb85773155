/**
 * Checks that the manual lists the versions and the token rules that `npm run test:ecosystem` uses.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { TOKEN_RULES } from '../ecosystem/token-rules.ts'
import { root } from './checkout.ts'

const page = readFileSync(join(root, 'docs/reference/ecosystem.md'), 'utf8').toLowerCase()

test('the manual lists the versions that the ecosystem suite installs', async () => {
  const { ECOSYSTEM } = await import(join(root, 'scripts/conda.mjs'))
  const { PATRONI } = await import(join(root, 'scripts/wheels.mjs'))
  const ofConda = ECOSYSTEM.map(
    ({ from, version }: { from: string; version: string }) => `${from}==${version.replace(/^v/, '')}`,
  )
  const listed = [...page.matchAll(/^\| ([\w-]+) \| ([\d.]+) \|/gm)].map(([, name, version]) => `${name}==${version}`)
  assert.deepEqual(listed.sort(), [...ofConda, PATRONI.from].sort())
})

test('the manual lists the token rules of the ecosystem suite', () => {
  const blocks = [...page.matchAll(/^# (\w+).*\n((?:\w.*\n)+)/gm)]
  assert.deepEqual(Object.fromEntries(blocks.map(([, name, rules]) => [name, rules?.trim().split('\n')])), TOKEN_RULES)
})
