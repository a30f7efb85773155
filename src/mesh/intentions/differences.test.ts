/**
 * Tests which callers two versions of a destination's intentions treat differently.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { HttpPermission, IntentionPermission, JwtRequirement, ServiceIntentions, SourceIntention } from '#codec'
import { findCallerDifferences } from './differences.ts'

const entry = (sources: Readonly<Record<string, string>>) =>
  ServiceIntentions.of({
    Sources: Object.entries(sources).map(([Name, Action]) => SourceIntention.of({ Name, Action })),
  })

test('a wildcard hides the removal of an allow, but not a deny that both versions have', () => {
  const [own, federation] = [entry({ '*': 'allow', bad: 'deny' }), entry({ bad: 'deny' })]
  assert.deepEqual(findCallerDifferences([own], [federation], false, ['web']), [{ name: 'web', isMoreOpen: true }])
  assert.deepEqual(findCallerDifferences([own], [federation], false, ['bad']), [])
  assert.deepEqual(findCallerDifferences([own], [federation], true), [])
})

test('a wider destination decides the callers that an entry omits', () => {
  const [omitting, naming, wider] = [entry({}), entry({ web: 'allow' }), entry({ web: 'allow' })]
  assert.deepEqual(findCallerDifferences([omitting, wider], [naming, wider], false), [])
  assert.deepEqual(findCallerDifferences([omitting], [naming], false), [{ name: 'web', isMoreOpen: false }])
})

const rule = (Action: string, PathPrefix: string, ...Methods: string[]) =>
  IntentionPermission.of({ Action, HTTP: HttpPermission.of({ PathPrefix, Methods }) })
const compare = (
  first: IntentionPermission[],
  second: IntentionPermission[],
  defaultAllow: boolean,
  JWT: JwtRequirement | null = null,
) => {
  const of = (Permissions: IntentionPermission[]) => [
    ServiceIntentions.of({ JWT, Sources: [SourceIntention.of({ Name: 'web', Permissions })] }),
  ]
  return findCallerDifferences(of(first), of(second), defaultAllow)[0]?.isMoreOpen
}

test('L7 permissions are compared by their effect', () => {
  const [admin, all] = [rule('deny', '/admin'), rule('allow', '/')]
  assert.equal(compare([admin, rule('allow', '/api')], [admin, all], false), false)
  assert.equal(compare([admin, all], [admin], true), undefined)
  assert.equal(compare([admin, all], [admin], false), true)
})

test("the default policy allows more than a permission that needs the entry's JWT", () => {
  const [admin, all] = [rule('deny', '/admin'), rule('allow', '/')]
  const JWT = JwtRequirement.fromJson({ Providers: [{ Name: 'login' }] }, '', { unknownKeys: 'skip' })
  assert.equal(compare([admin], [admin, all], true, JWT), true)
  assert.equal(compare([admin, all], [admin], true, JWT), false)
  assert.equal(compare([admin, rule('allow', '/api')], [admin, all], false, JWT), false)
})

test('an allow is more open than a deny of another spelling of its path', () => {
  assert.equal(compare([rule('allow', '/~ann')], [rule('deny', '/%7Eann'), rule('allow', '/')], false), true)
})

test('L7 permissions that allow a further request are always more open', () => {
  const random = seededRandom(1)
  const pick = <T>(...all: readonly [T, ...T[]]): T => all[Math.floor(random.float() * all.length)] ?? all[0]
  const permissions = () =>
    Array.from({ length: pick(1, 2, 3) }, () =>
      rule(pick('allow', 'deny'), pick('/', '/a', '/a/b', '/c'), ...pick<string[]>([], [], ['GET'], ['GET', 'PUT'])),
    )
  const requests = ['/x', '/a', '/a/b', '/c'].flatMap((path) =>
    ['GET', 'PUT', 'POST'].map((method) => ({ path, method })),
  )
  for (let round = 0; round < 3_000; round++) {
    const [first, second, defaultAllow] = [permissions(), permissions(), pick(true, false)]
    const isMoreOpen = requests.some(({ path, method }) => {
      const [one, other] = [first, second].map((list) => {
        const match = list.find(
          ({ HTTP }) =>
            path.startsWith(HTTP?.PathPrefix ?? '') && (!HTTP?.Methods?.length || HTTP.Methods.includes(method)),
        )
        return match ? match.Action === 'allow' : defaultAllow
      })
      return one && !other
    })
    if (isMoreOpen)
      assert.equal(compare(first, second, defaultAllow), true, JSON.stringify([first, second, defaultAllow]))
  }
})
