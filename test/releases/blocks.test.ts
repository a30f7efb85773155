/**
 * Blocks in a federation with the last release that lacks them.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'
import { CallingServices, hanseAt } from '../support/promotion.ts'
import { releasedProgram } from './released.ts'

const bed = new TestBed({ defaults: '0.5' })
const services = new CallingServices()
after(async () => {
  services.stop()
  await bed.stop()
})

async function expect(at: Datacenter, line: string, status: number, output: RegExp): Promise<void> {
  const result = await hanseAt(bed, at, `hanse ${line}`)
  assert.match(result.output, output)
  assert.equal(result.code, status, result.output)
}

async function restart(datacenter: Datacenter, program: string): Promise<void> {
  await datacenter.server?.stop()
  datacenter.startServer(program)
  await datacenter.ready()
}

test('a block names the servers of 0.5.0, holds once they are upgraded, and outlasts a rollback of the primary', async () => {
  const earlier = releasedProgram('e0f0cb121')
  const gateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway], serverProgram: earlier })
  for (const each of [dc1, dc2]) each.startServer()
  await Promise.all([dc1.ready(), dc2.ready()])
  dc1.startGateway(gateway)
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
  await services.start([dc1, dc2], async () => '')

  await expect(dc2, 'intention list', 0, /There are no intentions/)
  await expect(dc2, 'intention block app', 1, /blocks need Hanse 0\.6\.0/)
  await expect(dc2, 'intention unblock -local app', 1, /blocks need Hanse 0\.6\.0/)
  const named = /servers ignore blocks.*"server-dc2" in "dc2".*dc2: its servers run a release before 0\.6\.0/s
  await expect(dc1, 'intention block -wait app', 2, named)
  await expect(dc1, 'intention list -datacenter dc2', 0, /There are no intentions/)
  assert.notEqual(await services.call('dc2', 'dc1'), 'dc1')
  assert.equal(await services.call('dc1', 'dc2'), 'dc2')

  await restart(dc2, HANSE)
  await eventually('dc2 enforces it', () => expect(dc1, 'intention block -wait -timeout 5s app', 0, /1 proxy in dc2/))
  assert.notEqual(await services.call('dc1', 'dc2'), 'dc2')

  await restart(dc1, earlier)
  await eventually('dc2 replicates', () => expect(dc2, 'connect status -wait -timeout 5s', 0, /in dc1/))
  await expect(dc2, 'intention check app app', 1, /Blocked/)
  await expect(dc2, 'intention unblock app', 1, /blocks need Hanse 0\.6\.0.*the primary's/)
  await restart(dc1, HANSE)
  await eventually('the block is lifted', () => expect(dc1, 'intention unblock -wait app', 0, /1 proxy in dc2/))
  await services.untilWorking([dc1, dc2])
})
