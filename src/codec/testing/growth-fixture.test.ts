/**
 * The inputs that are derived from a schema, and the search for their limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { any, int, list, map, pointer, string, struct } from '../schema/schema.ts'
import { type Computed, derive, dimensionsOf, limitOf, pairsOf, type Subject } from './growth-fixture.ts'

const Route = struct('Route', { Name: string, Port: int, Tags: list(string) })
const schema = struct('Input', { Mode: string, Routes: list(pointer(Route)), Config: map(any), Unused: string })
const port: Computed = ({ n }) => 80 + n
const subject: Subject = {
  schema,
  examples: [{ Mode: 'on' }, { Routes: [{ Name: 'r{n}', Port: port }], Config: { hosts: ['h{n}'] } }],
  problemOf(input) {
    const { Mode, Routes, Unused } = schema.fromJson(input, '', { unknownKeys: 'refuse' })
    if (Unused !== '') return 'Unused is set'
    return Mode !== 'on' ? 'bad Mode' : (Routes?.length ?? 0) > 100 ? 'too many Routes' : undefined
  },
}
const dimensions = dimensionsOf(subject)
const derived = (...paths: string[]) => derive(subject, ...dimensions.filter(({ path }) => paths.includes(path)))

test('dimensionsOf() lists what the schema and the schemaless parts of the examples have', () => {
  assert.deepEqual(
    dimensions.map(({ path }) => path).join(' '),
    'Mode Routes Routes[].Name Routes[].Tags Routes[].Tags[] Config Config{key} Config{} Config{}<depth> Config.hosts Config.hosts[] Unused',
  )
  assert.equal(pairsOf(dimensions).length, 6)
})

test('derive() grows nested lists with distinct items, and borrows from a fragment', async () => {
  const found = await derived('Routes', 'Routes[].Tags')
  assert.ok('grow' in found)
  assert.deepEqual(found.grow(2, 2), {
    Mode: 'on',
    Routes: [
      { Name: 'r0', Port: 80, Tags: ['x0', 'x1'] },
      { Name: 'r1', Port: 81, Tags: ['x2', 'x3'] },
    ],
  })
})

test('derive() grows keys and nesting, and reports a dimension without a valid input', async () => {
  const found = await derived('Config{key}', 'Config{}<depth>')
  assert.ok('grow' in found)
  assert.match(JSON.stringify(found.grow(5, 2)), /"k0[a-z]{3}":\{"k":\{"k":"x0"\}\}/)
  assert.deepEqual(await derived('Unused'), { problem: 'Unused is set' })
})

test('limitOf() finds a limit, or says that there is none', async () => {
  const [routes, tags] = [await derived('Routes'), await derived('Routes[].Tags')]
  assert.ok('grow' in routes && 'grow' in tags)
  const { size, problem } = await limitOf(subject, routes.grow, 4, 100_000)
  assert.ok(size >= 80 && size <= 100 && problem === 'too many Routes')
  assert.equal((await limitOf(subject, tags.grow, 4, 10_000)).problem, undefined)
})
