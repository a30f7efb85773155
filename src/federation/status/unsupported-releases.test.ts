/**
 * Tests which servers make their datacenter's release a problem.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member } from '#gossip'
import { findUnsupportedReleaseProblems } from './unsupported-releases.ts'

const TAGS = {
  current: { build: '1.21.0:hanse', ft_bl: '1' },
  unsupported: { build: '1.21.0:hanse', ft_le: '1' },
  consul: { build: '1.17.0:abcdef' },
}
const server = (name: string, kind: keyof typeof TAGS, status: Member['status'] = 'alive') =>
  ({
    name,
    status,
    tags: { role: 'consul', dc: name.split('.')[1], port: '8300', vsn: '2', ...TAGS[kind] },
  }) as unknown as Member

test('a datacenter of an unsupported release is a problem, unless its servers were replaced or have left', () => {
  const problems = findUnsupportedReleaseProblems([
    server('a.current', 'current'),
    server('a.consul', 'consul'),
    server('a.mixed', 'unsupported'),
    server('b.mixed', 'current'),
    server('a.down', 'unsupported', 'failed'),
    server('a.replaced', 'unsupported', 'failed'),
    server('b.replaced', 'current'),
    server('a.gone', 'unsupported', 'left'),
  ])
  assert.deepEqual(
    problems.map(({ Datacenter }) => Datacenter),
    ['mixed', 'down'],
  )
  assert.match(problems[0]?.Message ?? '', /"mixed".*: "a"$/)
  assert.match(problems[0]?.Hint ?? '', /to 0\.6\.0.*; or stop all its servers/)
})
