/**
 * Observes which CAs and keys a federation uses, and rotates them as its operator would.
 */
import assert from 'node:assert/strict'
import { hash, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { FederationMembers, IndexedCARoots } from '#codec'
import { fetchActiveGossipKey } from '#federation'
import { until } from './until.ts'
import type { Caller } from './workloads.ts'
import type { World } from './world.ts'

const HANDSHAKE_TIMEOUT_MS = 5_000
const CAS = ['meshCa', 'primaryServerCa', 'memberServerCa'] as const

const keyIdOf = ({ publicKey }: X509Certificate) => hash('sha256', publicKey.export({ type: 'spki', format: 'der' }))

/** Identifies the active keys. @throws while a sidecar still has a certificate from another root */
async function keysInUse({ primary }: World, callers: readonly Caller[]) {
  const { client } = primary.server
  const { Roots } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const ca = Roots?.find(({ Active }) => Active)?.RootCert ?? assert.fail('no root is active')
  for (const { sidecar } of callers) {
    const socket = connect({ ...sidecar, ca, allowPartialTrustChain: true, checkServerIdentity: () => undefined })
    // The sidecar rejects this client after the handshake, because it has no certificate.
    socket.on('error', () => {})
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(HANDSHAKE_TIMEOUT_MS) }).finally(() =>
      socket.destroy(),
    )
  }
  const { Members } = await client.get({ path: '/v1/federation/members', kind: FederationMembers })
  const serverCaOf = (name: string) =>
    Members?.find(({ Datacenter }) => Datacenter === name)?.Report?.ServerCAID ??
    assert.fail(`${name} has not reported`)
  return {
    meshCa: keyIdOf(new X509Certificate(ca)),
    primaryServerCa: serverCaOf('dc1'),
    memberServerCa: serverCaOf('dc2'),
    gossip: await fetchActiveGossipKey(client),
  }
}

/** Asserts that all sidecars and servers use the CAs in the company's files, or that none does. */
export async function assertCompanyCas(world: World, callers: readonly Caller[], expected: boolean): Promise<void> {
  const keys = await keysInUse(world, callers)
  for (const ca of CAS) {
    const isCompanys = keys[ca] === keyIdOf(world.company.certificate(ca === 'meshCa' ? 'mesh' : 'server'))
    assert.equal(isCompanys, expected, `${ca} is ${keys[ca]}`)
  }
}

/** Replaces both CAs, the gossip keys and the member's credential, and waits until the new ones are in use. */
export async function rotate(world: World, callers: readonly Caller[]): Promise<void> {
  const { row, company, primary } = world
  const before = await until('the keys have settled', () => keysInUse(world, callers))
  if (row.ca === 'company') company.renew()
  if (row.ca === 'moved') await primary.reconfigure(company.settings)
  if (row.ca !== 'generated')
    await until("the company's CAs are in use", async () => assertCompanyCas(world, callers, true))
  // `all` would replace the intermediates again, and wait a minute for client agents. The `moved` rows cover that.
  for (const target of row.ca === 'company' ? ['replication', 'gossip'] : ['all'])
    await world.hanse('federation', 'rotate', '-auto-approve', target)
  await until('all keys are new', async () => {
    const after = await keysInUse(world, callers)
    for (const key of [...CAS, 'gossip'] as const) assert.notEqual(after[key], before[key], key)
  })
}
