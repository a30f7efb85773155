/**
 * A datacenter of an earlier release prevents the protections that need it, and the commands say so.
 */
import assert from 'node:assert/strict'
import { after, type TestContext, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { releasedProgram } from './released.ts'

const SOON = { timeoutMs: 60_000 }
const bed = new TestBed({ defaults: NO_DEFAULTS })
after(() => bed.stop())

/** Starts dc1 and dc2, and runs the last release in the datacenter `earlier`. */
async function mixed(context: TestContext, earlier: string): Promise<readonly [Datacenter, Datacenter]> {
  const serverProgram = releasedProgram('1fa59881')
  const options = (name: string) => ({ name, label: `${earlier}-${name}`, ...(name === earlier && { serverProgram }) })
  const gateway = await bed.address()
  const dc1 = await bed.make(options('dc1'))
  const dc2 = await bed.make({ ...options('dc2'), primaryGateways: [gateway] })
  context.after(() => bed.programs.stop())
  dc1.startServer()
  dc1.startGateway(gateway)
  dc2.startServer()
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2], SOON)
  return [dc1, dc2]
}

const preventsEviction = (at: Datacenter, Datacenter: string) =>
  eventually(
    `${at.name} names ${Datacenter}`,
    async () => {
      const { InEffect, PreventedBy } = (await at.status()).Protections.find(({ Name }) => Name === 'eviction') ?? {}
      const Reason = `server "server-${Datacenter}" runs an earlier release of Hanse`
      assert.deepEqual([InEffect, PreventedBy], [false, [{ Datacenter, Reason }]])
    },
    SOON,
  )

test('a secondary of an earlier release prevents protections, and can be evicted', async (context) => {
  const [dc1, dc2] = await mixed(context, 'dc2')
  await preventsEviction(dc1, 'dc2')
  await dc1.client.json('PUT', '/v1/federation/evict', { body: { Datacenter: 'dc2' } })
  assert.match(await dc1.readError('dc2'), /No path to datacenter/)
  assert.match(await dc2.readError('dc1'), /no server currently reachable/)
})

test('a secondary whose primary runs an earlier release says why it cannot leave', async (context) => {
  const [, dc2] = await mixed(context, 'dc1')
  await preventsEviction(dc2, 'dc1')
  const { status, body } = await dc2.client.request('PUT', '/v1/federation/leave')
  assert.match(
    `${status} ${body}`,
    /^501 .*primary "dc1" does not maintain a list of member datacenters, because .* an earlier release/,
  )
})
