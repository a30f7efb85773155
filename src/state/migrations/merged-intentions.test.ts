/**
 * Tests merging the intentions of two services whose names now collide: only callers allowed by both stay allowed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { HttpPermission, IntentionPermission, ServiceIntentions, SourceIntention } from '#codec'
import { intersectIntentions } from './merged-intentions.ts'

const CALLERS = ['web', 'νίκος', 'api']
/** 'get' and 'post' allow some requests. */
const SAID = ['allow', 'deny', 'get', 'post', ''] as const

function sourceOf(Name: string, said: string): SourceIntention {
  const of = { Name, Type: 'consul', Precedence: Name === '*' ? 8 : 9 }
  if (said === 'allow' || said === 'deny') return SourceIntention.of({ ...of, Action: said })
  const HTTP = HttpPermission.of({ Methods: [said.toUpperCase()] })
  return SourceIntention.of({ ...of, Permissions: [IntentionPermission.of({ Action: 'allow', HTTP })] })
}

/** The HTTP methods that a caller may use according to the entry, or by default if no source matches. */
function allowed({ Sources }: ServiceIntentions, caller: string, byDefault: boolean): readonly string[] {
  const same = (name: string) => name.toLowerCase().replaceAll('ς', 'σ')
  const sources = (Sources ?? []).filter((source) => source !== null)
  const rule = sources.find(({ Name }) => same(Name) === same(caller)) ?? sources.find(({ Name }) => Name === '*')
  const all = ['GET', 'POST']
  if (rule?.Permissions) return byDefault ? all : (rule.Permissions[0]?.HTTP?.Methods ?? [])
  return rule?.Action === 'allow' || (rule === undefined && byDefault) ? all : []
}

test('intersectIntentions() allows only requests that both entries allow, and is idempotent', () => {
  const random = seededRandom(1)
  const pick = <T>(from: readonly T[]): T => from[random.int(from.length)] as T
  const entry = () => {
    const names = [pick(['web', 'Web']), pick(['νίκος', 'νίκοσ']), 'api', '*']
    const Sources = names.flatMap((name) => {
      const said = pick(SAID)
      return said === '' ? [] : [sourceOf(name, said)]
    })
    return ServiceIntentions.of({ Name: 'db', Sources })
  }
  for (let round = 0; round < 5_000; round++) {
    const [one, other] = [entry(), entry()]
    const both = intersectIntentions(one, other)
    assert.deepEqual(intersectIntentions(both, other), both)
    assert.deepEqual(intersectIntentions(one, one), one)
    for (const caller of CALLERS) {
      for (const byDefault of [true, false]) {
        const each = [one, other].map((before) => allowed(before, caller, byDefault))
        for (const request of allowed(both, caller, byDefault)) {
          assert.ok(
            each.every((before) => before.includes(request)),
            JSON.stringify({ one, other, both, caller }),
          )
        }
      }
    }
  }
})

test('intersectIntentions() denies callers that either entry restricts to a datacenter', () => {
  const ofDc2 = { ...sourceOf('web', 'allow'), Datacenter: 'dc2' }
  const one = ServiceIntentions.of({ Sources: [ofDc2, sourceOf('web', 'deny'), sourceOf('api', 'allow')] })
  const other = ServiceIntentions.of({ Sources: [sourceOf('web', 'allow'), sourceOf('api', 'allow')] })
  const both = ServiceIntentions.of({ Sources: [sourceOf('web', 'deny'), sourceOf('api', 'allow')] })
  assert.deepEqual(intersectIntentions(one, other), both)
  assert.deepEqual(intersectIntentions(other, one), both)
})

test('intersectIntentions() keeps what both allow', () => {
  const one = ServiceIntentions.of({ Sources: [sourceOf('web', 'allow'), sourceOf('api', 'get')] })
  const other = ServiceIntentions.of({ Sources: [sourceOf('api', 'get'), sourceOf('*', 'allow')] })
  assert.deepEqual(intersectIntentions(one, other), one)
})
