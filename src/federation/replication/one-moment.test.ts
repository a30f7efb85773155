/**
 * Property test: at every moment, a token's permissions in a secondary equal its permissions in the primary at some
 * earlier moment, and the two eventually converge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { compileAuthorizer } from '#acl'
import { errorMessageOf, Metrics, silentLogger, systemClock, systemRandom } from '#base'
import type { ACLToken } from '#codec'
import { seedAcls } from '#endpoints'
import type { ReadTx, WriteTx } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { allowed, id, POLICIES, ROLES, randomAclGenerator, rulesOf } from '../testing/random-fixture.ts'
import { createReplicators } from './testing/replication-fixture.ts'

const MANAGEMENT = '00000000-0000-0000-0000-00000000bbbb'
const acl = {
  enabled: true,
  defaultPolicy: 'deny',
  replicatesTokens: true,
  replicationToken: () => MANAGEMENT,
} as const
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }
const [TOKENS, LOCAL, STEPS] = [8, 4, 40]
const NO_TOKEN = 'no token'

for (const seed of [1, 2, 3]) {
  test(`permissions are replicated as consistent snapshots, seed ${seed}`, async () => {
    const both = await federation(['dc1', 'dc2'], { acl })
    const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
    const copies = createReplicators(dc2.state, dependencies)
    const make = randomAclGenerator(seed)
    const local = Array.from({ length: LOCAL }, (_, n) => make.token(TOKENS + n, true))
    const rightsIn = (tx: ReadTx, token: ACLToken | undefined) =>
      token === undefined ? NO_TOKEN : [...allowed(compileAuthorizer(rulesOf(tx, token), acl))].join()
    const rights = (tx: ReadTx) => [
      ...Array.from({ length: TOKENS }, (_, n) => rightsIn(tx, tx.aclTokens.get(id(4, n)))),
      ...local.map((token) => rightsIn(tx, token)),
    ]
    const had = Array.from({ length: TOKENS + LOCAL }, () => new Set<string>())
    const note = (tx: ReadTx) => {
      for (const [n, one] of rights(tx).entries()) had[n]?.add(one)
    }
    const wrong: string[] = []
    const look = () => {
      const { value, watch } = dc2.state.read(rights)
      for (const [n, now] of value.entries()) if (!had[n]?.has(now)) wrong.push(`token ${n}: ${now}`)
      watch.onFire(look)
    }
    // Deleted IDs are never reused.
    const gone = new Set<string>()
    const change = (tx: WriteTx) => {
      const [policy, role, token] = [
        make.policy(make.below(POLICIES)),
        make.role(make.below(ROLES)),
        make.below(TOKENS),
      ]
      const what = make.below(10)
      if (what < 4) gone.has(policy.ID) || tx.putAclPolicy(policy)
      else if (what < 6) gone.has(role.ID) || tx.putAclRole(role)
      else if (what < 8) tx.putAclToken(make.token(token, false))
      else if (what < 9) tx.deleteAclToken(id(4, token))
      else if (make.below(4) === 0) {
        const { ID } = make.below(2) === 0 ? policy : role
        gone.add(ID)
        tx.deleteAclPolicy(ID)
        tx.deleteAclRole(ID)
      }
    }
    try {
      await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: MANAGEMENT })
      await seedAcls(dc2.state, dependencies, { primary: false, initialManagement: '' })
      dc1.state.read(note)
      look()
      copies.start(dc2.endpoints)
      for (let step = 0; step < STEPS; step++) {
        await dc1.state.write((tx) => {
          for (let changes = 0; changes <= make.below(4); changes++) change(tx)
          // Record the state before it can be replicated.
          note(tx)
        })
        await delay(make.below(3) * 40)
      }
      await eventually('everything is replicated', () =>
        assert.deepEqual(dc2.state.read(rights).value, dc1.state.read(rights).value),
      )
      assert.deepEqual(wrong, [])
    } catch (error) {
      throw new Error(`seed ${seed}: ${errorMessageOf(error)}`, { cause: error })
    } finally {
      copies.stop()
      await both.close()
    }
  })
}
