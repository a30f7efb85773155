/**
 * `hanse federation rotate` in three datacenters with real Envoys, with the commands of docs/reference/rotation.md. Services
 * keep calling each other while the command and the primary are killed, and while a datacenter is away.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { ACLToken, IndexedCARoots, list } from '#codec'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { Page } from '../support/pages.ts'
import { RotationWorld } from '../support/rotation-world.ts'

const ROOTS = { path: '/v1/connect/ca/roots', kind: IndexedCARoots }
const TOKENS = { path: '/v1/acl/tokens', kind: list(ACLToken) }
const STEPS = ['replication', 'server-ca', 'mesh-root', 'gossip'].flatMap((target) =>
  ['distribute', 'activate', 'retire'].map((stage) => `${target}:${stage}`),
)
/** Each restart takes several seconds, so the short form has one for each target. */
const KILL_AT = STEPS.filter((step) => LONG || step.endsWith(':activate'))

const page = new Page('docs/reference/rotation.md')
const DRY_RUN = page.command('plan')
const ROTATE = page.command('rotate')
const [COMPROMISED = ''] = new Page('docs/reference/leaked-credentials.md').commands('compromised')
const world = new RotationWorld()

before(() => world.start())
after(() => world.stop())

/** Returns the HTTP status of a request that needs a privileged token. */
async function statusWith(token: string, datacenter: Datacenter): Promise<number> {
  const client = datacenter.as(token)
  try {
    return (await client.request('GET', '/v1/acl/policies')).status
  } finally {
    client.close()
  }
}

/** Asserts that every pool has exactly one key, which no pool had before. */
function assertNewKeys(now: Record<string, readonly string[]>, old: Record<string, readonly string[]>): void {
  assert.deepEqual(Object.keys(now).sort(), ['dc1', 'dc2', 'dc3', 'wan'])
  for (const [pool, keys] of Object.entries(now)) {
    assert.ok(
      keys.length === 1 &&
        !Object.values(old)
          .flat()
          .includes(keys[0] ?? ''),
      `the keys of ${pool}`,
    )
  }
  assert.deepEqual([now['dc1'], now['dc2']], [now['wan'], now['wan']])
  assert.notDeepEqual(now['dc3'], now['wan'], 'an invited datacenter has a LAN key of its own')
}

test('the plan names the steps and the recipients, and bad input changes nothing', async () => {
  const plan = await world.ends(world.command(DRY_RUN, { at: 'dc2' }))
  assert.deepEqual(plan.match(/[a-z-]+:(?:distribute|activate|retire)/g), STEPS)
  assert.match(plan, new RegExp(`dc2 +secret +${world.gateways.get('dc2')}\n`))
  assert.match(plan, new RegExp(`dc3 +invitation +${world.gateways.get('dc3')}\n`))

  writeFileSync(join(world.bed.root, 'taken'), world.management)
  assert.match(await world.ends(world.command(`${COMPROMISED} -new-token-file taken`), 1), /taken already exists/)
  const all = { Target: 'all', Compromised: true }
  for (const [at, body, refusal] of [
    ['dc1', { Target: 'everything' }, /the target must be gossip, server-ca/],
    ['dc1', { Target: 'gossip', RecipientsDigest: 'of another plan' }, /have changed since the rotation plan/],
    ['dc1', { ...all, ManagementSecretID: 'short' }, /must be a UUID/],
    ['dc1', { ...all, ManagementSecretID: world.replication }, /the secret of an existing token/],
    ['dc3', { ...all, ManagementSecretID: crypto.randomUUID() }, /through a datacenter that joined by invitation/],
  ] as const) {
    await assert.rejects(world.datacenter(at).client.expect('PUT', '/v1/federation/rotation', { body }), refusal)
  }
  assert.equal(await world.rotation(), null)
})

test('`rotate all` finishes without a failed call although the command and the primary are killed', async (t) => {
  const dc1 = world.datacenter('dc1')
  const old = { keys: await world.gossipKeys(), root: (await dc1.client.get(ROOTS)).ActiveRootID }
  const killedAt: string[] = []
  const ids = new Set<string>()
  const calls = await world.whileCalling(async () => {
    let command = world.command(ROTATE)
    await eventually('the rotation has started', async () => (await world.rotation()) !== null, { pollMs: 20 })
    for (const [index, step] of KILL_AT.entries()) {
      let done = 0
      const isReached = async () => {
        const rotation = (await world.rotation()) ?? assert.fail('the rotation is gone')
        ids.add(rotation.ID)
        done = rotation.Done
        assert.ok(done >= STEPS.indexOf(step), JSON.stringify(rotation))
      }
      await eventually(`the rotation reaches ${step}`, isReached, { pollMs: 20, timeoutMs: 120_000 })
      // A step that has nothing to wait for can be over before the test sees it.
      if (STEPS[done] !== step) continue
      killedAt.push(step)
      const isLast = index === KILL_AT.length - 1
      // The last command outlives the server, because a command that starts after the end would rotate again.
      if (isLast) await command.says(/\[1\/12\]/)
      await Promise.all([dc1.server?.stop('SIGKILL'), isLast || command.stop('SIGKILL')])
      dc1.startServer()
      await dc1.ready()
      if (!isLast) command = world.command(ROTATE)
    }
    assert.match(await world.ends(command), /already in progress.*\[12\/12\].*complete.*tls settings of dc1, dc2 /s)
  })
  t.diagnostic(`${calls} calls; killed at ${killedAt.join(', ')}`)
  assert.equal(ids.size, 1)
  assert.ok(killedAt.length >= KILL_AT.length - (LONG ? 3 : 1), killedAt.join())

  assertNewKeys(await world.gossipKeys(), old.keys)
  for (const each of world.datacenters) {
    assert.notEqual((await each.client.get(ROOTS)).ActiveRootID, old.root)
    await eventually('the old replication token is rejected', async () =>
      assert.equal(await statusWith(world.replication, each), 403),
    )
  }
  assert.doesNotMatch(JSON.stringify(await dc1.client.get(TOKENS)), /rotate gossip/)
  await readEachOther(world.datacenters)
})

test('with -compromised, the rotation waits for a datacenter that is away, and ends stolen tokens and certificates', async () => {
  const [dc1, dc2] = [world.datacenter('dc1'), world.datacenter('dc2')]
  // All of this is open to any client with a replication token.
  const body = { Policies: [{ Name: 'global-management' }] }
  for (const each of [dc1, dc2]) await each.client.expect('PUT', '/v1/acl/token', { body: { ...body, Local: true } })
  await dc1.client.expect('PUT', '/v1/acl/token', { body })
  const stolen = {
    tokens: (await Promise.all([dc1, dc2].map(({ client }) => client.get(TOKENS)))).flatMap((tokens) => tokens ?? []),
    keys: await world.gossipKeys(),
    identity: await identityOf(dc2, 'app'),
    roots: (await dc1.client.get(ROOTS)).Roots?.map(({ ID }) => ID) ?? [],
  }
  assert.equal(await world.callWith(stolen.identity, 'dc1'), 'dc1')

  const file = join(world.bed.root, 'new-management.token')
  await world.whileCalling(async () => {
    await dc2.server?.stop('SIGKILL')
    // An ordinary rotation is in progress, and is superseded.
    await dc1.client.expect('PUT', '/v1/federation/rotation', { body: { Target: 'gossip' } })
    const killed = world.command(COMPROMISED)
    await killed.says(/replaces the rotation in progress.*waiting for dc2/s)
    await killed.stop('SIGKILL')
    assert.equal(statSync(file).mode & 0o777, 0o600)
    assert.equal(await statusWith(world.management, dc1), 403)

    // The environment still has the revoked token, and dc2's configuration has the first gossip key.
    const command = world.command(COMPROMISED)
    await command.says(/already in progress.*waiting for dc2/s)
    dc2.startServer()
    assert.match(await world.ends(command), /\[15\/15\].*hanse federation exposed.*the attacker has the key/s)
  })

  const token = readFileSync(file, 'utf8').trim()
  assert.ok(!existsSync(`${file}.pending`))
  assertNewKeys(await world.gossipKeys(token), stolen.keys)
  for (const each of world.datacenters) {
    assert.equal(await statusWith(token, each), 200)
    for (const { SecretID, Description } of stolen.tokens) {
      assert.equal(await statusWith(SecretID, each), 403, `"${Description}" in ${each.name}`)
    }
    const { Roots } = await world.read(each.name, token, ROOTS)
    assert.deepEqual(
      Roots?.filter(({ ID }) => stolen.roots.includes(ID)),
      [],
    )
    assert.notEqual(await world.callWith(stolen.identity, each.name), each.name)
  }
  const secrets = [token, ...Object.values(await world.gossipKeys(token)).flat()]
  for (const { name, output } of world.bed.programs.started) {
    assert.ok(!secrets.some((secret) => output.includes(secret)), `${name} has printed a secret`)
  }
  assert.match(await world.ends(world.command(COMPROMISED, { token }), 1), /Nothing was rotated: .* finished at/)
})

test('a single target can be rotated after a compromise', async () => {
  const token = readFileSync(join(world.bed.root, 'new-management.token'), 'utf8').trim()
  await world.whileCalling(async () => {
    for (const target of LONG ? ['server-ca', 'mesh-root', 'gossip'] : ['gossip']) {
      const command = world.command(`hanse federation rotate ${target} -compromised`, { token, at: 'dc3' })
      assert.match(await world.ends(command), new RegExp(`\\[3/3\\] ${target}:retire`))
    }
  })
})
