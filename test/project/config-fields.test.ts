/**
 * Checks that the code reads every supported setting, and shows on synthetic sources that the check can fail.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Kind } from '#codec'
import { ControllerSettings } from '#kubernetes'
import { readTree, type Tree } from './checkout.ts'
import { fieldsOf, unreadFields } from './config-fields.ts'

/** Fields that only the configuration's validation reads, each with the reason. */
const RULES_ONLY: Readonly<Record<string, string>> = {
  'RuntimeConfig.….hasOnlyUnusable': '`hanse validate` fails for it, but an agent starts',
}

const HOLDERS = { RuntimeConfig: { variable: 'config', type: 'RuntimeConfig\\b' } }

const SOURCES = readTree('src', ['.ts'])
/** Files that use the configuration, or receive a part of it unchanged. */
const READERS = /^src\/(?:agent\/(?!config\/|reload)|cli\/(?:agent|log-file)\.ts|gossip\/|api\/dns\/)(?!.*\.test\.ts$)/
/** The controller's files, except those that declare its settings or read the chart's values directly. */
const CONTROLLER =
  /^src\/(?:kubernetes\/|k8s-commands\/|upgrade-checks\/|cli\/k8s\/controller|base\/naming)(?!.*\.test\.ts$)/

test('every configuration field is read outside the code that builds and validates the configuration', () => {
  const fields = fieldsOf(SOURCES.get('src/agent/config/runtime.ts') ?? '')
  const names = fields.map(({ owner, name }) => `${owner}.${name}`)
  for (const known of ['RuntimeConfig.datacenter', 'LimitsConfig.kvMaxValueBytes', 'DnsConfig.….retrySeconds']) {
    assert.ok(names.includes(known), known)
  }
  const readers: Tree = new Map([...SOURCES].filter(([path]) => READERS.test(path)))
  const unread = unreadFields(fields, HOLDERS, readers).map(({ owner, name }) => `${owner}.${name}`)
  assert.deepEqual(
    unread.sort(),
    Object.keys(RULES_ONLY),
    'use the field, or list it as having no effect in config/keys-ignored.ts',
  )
})

test('the controller reads every setting that the chart writes for it', () => {
  const fields = Object.entries<Kind<unknown>>(ControllerSettings.fields).flatMap(([name, { inside }]) => [
    { owner: 'settings', name },
    ...(inside !== undefined && 'fields' in inside ? Object.keys(inside.fields) : []).map((field) => ({
      owner: name,
      name: field,
    })),
  ])
  assert.ok(fields.some(({ owner, name }) => owner === 'tls' && name === 'enabled'))
  const part = (variable: string) => ({ variable, type: 'ControllerSettings\\[' })
  const holders = {
    ...Object.fromEntries(fields.map(({ owner }) => [owner, part(owner)])),
    settings: { variable: '(?:settings|before)', type: '(?:Pick<)?ControllerSettings\\b(?!\\[)' },
    catalogSync: { variable: '(?:catalogSync|sync|settings)', type: 'CatalogSyncSettings\\b' },
    injection: { variable: '(?:injection|settings)', type: '(?:Injection|Naming)Settings\\b' },
  }
  const readers = new Map([...SOURCES].filter(([path]) => CONTROLLER.test(path)))
  assert.deepEqual(unreadFields(fields, holders, readers), [])
})

test('unreadFields() counts property access and destructuring as reads, but not a comment or the same name on another object', () => {
  const types = 'export interface Whole { readonly a: number; readonly part: Part }\ntype Part = { readonly b: string }'
  const fields = fieldsOf(types)
  assert.deepEqual(fields, [
    { owner: 'Whole', name: 'a' },
    { owner: 'Whole', name: 'part' },
    { owner: 'Part', name: 'b' },
  ])
  const holders = { Whole: { variable: 'config', type: 'Whole\\b' } }
  const unread = (code: string) => unreadFields(fields, holders, new Map([['x.ts', code]])).map(({ name }) => name)
  assert.deepEqual(unread('f(config.a, options.config.part.b)'), [])
  assert.deepEqual(unread('const { a, part } = facts.config\nconst { b } = part'), [])
  assert.deepEqual(unread('function f({ a, part }: Whole, { b }: Part) {}'), [])
  assert.deepEqual(unread('// config.a\nf("config.part", other.a, { b: 1 })'), ['a', 'part', 'b'])
})
