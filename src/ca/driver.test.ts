/**
 * Tests several CA drivers on one shared store: all can sign, only one initializes, and serial numbers are unique.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { createCertificateAuthority, createCertificateRequest, IndexedCARoots } from '#codec'
import { State } from '#state'
import { type KeyValueRecord, openMemoryStore, type StoreEngine, storeError } from '#store'
import { eventually } from '../../test/support/eventually.ts'
import { SERIAL_NUMBER_BLOCK_SIZE } from './authority.ts'
import { CADriver } from './driver.ts'
import { buildServiceSpiffeId, formatSpiffeId, trustDomainForClusterId } from './names.ts'
import type { PrimaryCAClient } from './primary-client.ts'
import { configured } from './testing/fixture.ts'

/** @param primary - if given, the servers belong to a secondary datacenter */
async function servers(
  context: TestContext,
  count: number,
  datacenter = 'dc1',
  primary?: PrimaryCAClient,
  given?: StoreEngine,
) {
  const engine = given ?? (await openMemoryStore())
  context.after(() => engine.close())
  const made = []
  for (let each = 0; each < count; each++) {
    const shared = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
    const state = await State.open({ engine, ...shared, datacenter })
    const driver = new CADriver(
      { datacenter, domain: 'consul' },
      {
        state,
        ...shared,
        random: seededRandom(each + 1),
        ...(primary && { primary }),
      },
    )
    context.after(async () => {
      driver.stop()
      await state.close()
    })
    await driver.start()
    const trustDomain = () => trustDomainForClusterId(state.read((tx) => tx.caRoots()).value?.ClusterID ?? '')
    const csr = (service: string) => {
      const { privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
      return createCertificateRequest({
        key,
        uris: [formatSpiffeId(buildServiceSpiffeId(trustDomain(), datacenter, service))],
      })
    }
    made.push({ state, driver, csr, roots: () => state.read((tx) => tx.caRoots()).value?.Roots ?? [] })
  }
  const [first, second, third = second] = made
  assert.ok(first && second && third)
  return [first, second, third] as const
}

test("a follower signs with the leader's root, and serial numbers are unique across reserved blocks", async (context) => {
  const [leader, follower] = await servers(context, 2)
  await assert.rejects(follower.driver.sign(follower.csr('early')), { code: 'CA_NOT_READY' })
  await leader.driver.lead()
  const asked = Array.from({ length: SERIAL_NUMBER_BLOCK_SIZE + 20 }, (_, each) => each)
  // The default limit of 50 CSRs per second would reject most.
  await follower.driver.configure(configured({ CSRMaxPerSecond: 0 }))
  const leafs = await Promise.all(
    asked.flatMap((each) => [
      leader.driver.sign(leader.csr(`a${each}`)),
      follower.driver.sign(follower.csr(`b${each}`)),
    ]),
  )
  assert.equal(new Set(leafs.map(({ SerialNumber }) => SerialNumber)).size, leafs.length)
  assert.equal(leader.roots().length, 1)
})

test('servers that all act as leader create only one root', async (context) => {
  const [one, two, three] = await servers(context, 3)
  const ends = await Promise.all([one, two, three].map(({ driver }) => driver.lead()))
  for (const { driver, csr, roots } of [one, two, three]) {
    assert.equal(roots().length, 1)
    await driver.sign(csr('web'))
  }
  for (const end of ends) end()
})

test('a configuration change on a follower rotates the root once, for all servers', async (context) => {
  const [leader, follower] = await servers(context, 2)
  await leader.driver.lead()
  const before = await leader.driver.sign(leader.csr('web'))
  await follower.driver.configure(configured({ PrivateKeyType: 'ec', PrivateKeyBits: 384 }))
  assert.equal(follower.roots().length, 2)
  await eventually('the leader signs under the new root', async () => {
    const leaf = await leader.driver.sign(leader.csr('web'))
    assert.equal(leader.roots().length, 2)
    assert.notEqual(leaf.CertPEM.split('-----END')[1], before.CertPEM.split('-----END')[1])
  })
  assert.equal(leader.driver.ca.authority?.rootId, follower.driver.ca.authority?.rootId)
})

test('a rotation that could not be stored can be retried, and does not block other changes', async (context) => {
  const engine = await openMemoryStore()
  let isFull = false
  const plain = engine.commit.bind(engine)
  const commit: StoreEngine['commit'] = async (...args) => {
    if (isFull) throw storeError('STORE_FULL', { path: 'store.db', reason: 'disk is full' })
    return plain(...args)
  }
  Object.assign(engine, { commit })
  const [{ driver, roots }] = await servers(context, 2, 'dc1', undefined, engine)
  await driver.lead()
  const rotate = () => driver.configure(configured({ PrivateKeyType: 'ec', PrivateKeyBits: 384 }))
  isFull = true
  await assert.rejects(rotate(), { code: 'STORE_FULL' })
  isFull = false
  await driver.configure(configured({ LeafCertTTL: '24h' }))
  await rotate()
  assert.equal(roots().length, 2)
})

test('the CA survives the restore of a snapshot taken before its initialization, on all servers', async (context) => {
  const [leader, follower] = await servers(context, 2)
  const saved: (readonly KeyValueRecord[])[] = []
  const { index } = await leader.state.dump((records) => saved.push(records))
  await leader.driver.lead()
  await leader.driver.sign(leader.csr('web'))
  const before = leader.roots()
  await leader.state.restore(Readable.from(saved), index)
  for (const { roots } of [leader, follower])
    await eventually('the roots are as before', () => assert.deepEqual(roots(), before))
  const { authority } = leader.driver.ca
  for (const { driver, csr } of [follower, leader]) await driver.sign(csr('web'))
  assert.equal(leader.driver.ca.authority?.signer.certPem, authority?.signer.certPem)
  assert.equal(follower.driver.ca.authority?.signer.certPem, authority?.signer.certPem)
})

test('secondary: only the leader requests an intermediate, followers sign with it, and configuration changes apply', async (context) => {
  const [primary] = await servers(context, 2)
  await primary.driver.lead()
  let asked = 0
  const authority: PrimaryCAClient = {
    roots: async (minIndex, signal) => {
      if (minIndex > 0) await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
      const stored = primary.state.read((tx) => tx.caRoots()).value
      return IndexedCARoots.of({
        Index: 5,
        ActiveRootID: stored?.Roots?.find(({ Active }) => Active)?.ID ?? '',
        TrustDomain: `${stored?.ClusterID}.consul`,
        Roots: stored?.Roots ?? [],
      })
    },
    signIntermediate: async (csr) => {
      asked++
      return primary.driver.signIntermediate(csr)
    },
  }
  const [leader, follower] = await servers(context, 2, 'dc2', authority)
  const end = await leader.driver.lead()
  await eventually('the follower signs', () => follower.driver.sign(follower.csr('web')))
  assert.equal(asked, 1)
  await follower.driver.configure(configured({ PrivateKeyType: 'ec', PrivateKeyBits: 384 }))
  await eventually('a second intermediate was requested', () => assert.equal(asked, 2))
  await eventually('the follower has the new key', () => {
    assert.equal(follower.driver.ca.authority?.signer.key.asymmetricKeyDetails?.namedCurve, 'secp384r1')
  })
  end()
  // A new leader does not need another intermediate.
  await follower.driver.lead()
  await follower.driver.sign(follower.csr('web'))
  assert.equal(asked, 2)
})

test('lead() uses the configured cluster ID for a new trust domain, and never changes an existing one', async (context) => {
  const engine = await openMemoryStore()
  context.after(() => engine.close())
  const shared = { clock: systemClock, log: silentLogger, metrics: new Metrics(), random: seededRandom(1) }
  const state = await State.open({ engine, ...shared, datacenter: 'dc1' })
  context.after(() => state.close())
  for (const clusterId of ['11111111-2222-3333-4444-555555555555', 'another']) {
    const driver = new CADriver({ datacenter: 'dc1', domain: 'consul' }, { state, ...shared, clusterId })
    await driver.start()
    await driver.lead()
    assert.equal(state.read((tx) => tx.caRoots()).value?.ClusterID, '11111111-2222-3333-4444-555555555555')
    driver.stop()
  }
})

test('an external root with a long serial number signs in the primary and is trusted in a secondary', async (context) => {
  const [leader, follower] = await servers(context, 2)
  await leader.driver.lead()
  const { certPem, keyPem } = createCertificateAuthority()
  await leader.driver.configure(configured({ PrivateKey: keyPem, RootCert: certPem }))
  const active = leader.roots().find(({ Active }) => Active)
  assert.equal(typeof active?.SerialNumber, 'bigint')
  await follower.state.consistent()
  assert.ok(await follower.driver.sign(follower.csr('web')))

  const TrustDomain = trustDomainForClusterId(leader.driver.ca.clusterId)
  const roots = IndexedCARoots.of({ ActiveRootID: active?.ID ?? '', TrustDomain, Roots: leader.roots(), Index: 1 })
  const [secondary] = await servers(context, 2, 'dc2', {
    roots: (minIndex, signal) => (minIndex === 0 ? Promise.resolve(roots) : once(signal, 'abort').then(() => roots)),
    signIntermediate: (csr) => leader.driver.signIntermediate(csr),
  })
  await secondary.driver.lead()
  await eventually('the secondary signs', () => secondary.driver.sign(secondary.csr('api')))
})
