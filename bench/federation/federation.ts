/**
 * Measures what one changed endpoint costs in a federation of 20 datacenters with 500 exports each.
 *
 * The datacenters run in this process, with real stores, publishers and replicators. The figures are the bodies of all
 * RPC requests and responses, without a token and without the framing of RPC, yamux and TLS.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { MINUTE_MS } from '#base'
import { readServiceDigests } from '#endpoints'
import { exportOf, publishingFederation, putExported } from '../../src/federation/testing/services-fixture.ts'
import { eventually } from '../../test/support/eventually.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const CHANGES = sized(5, 1)
const GOAL_BYTES = 2_048
/** Longer than the pause between two rounds of replication. */
const SETTLE_MS = 500
const range = (length: number) => Array.from({ length }, (_, at) => at)
const until = (what: string, holds: () => unknown) =>
  eventually(what, async () => Boolean(await holds()), { timeoutMs: 5 * MINUTE_MS })

export async function run(datacenters = sized(20, 3), exports = sized(500, 10)): Promise<readonly BenchResult[]> {
  const all = await publishingFederation(range(datacenters).map((at) => `dc${at + 1}`))
  const [, exporter, ...importers] = all.members
  const digests = () => all.members.map(({ state }) => state.read(readServiceDigests).value.get(exporter!.name))
  const change = async (pods: readonly number[]) => {
    const [before] = digests()
    await exporter!.state.write((tx) => tx.putServiceExport(exportOf('team-0/service-0', pods)))
    await until('the change is replicated', () => new Set(digests()).size === 1 && digests()[0] !== before)
    await delay(SETTLE_MS)
  }
  try {
    for (const { name, state } of all.members) {
      for (const batch of Map.groupBy(range(exports), (at) => Math.floor(at / 250)).values())
        await state.write((tx) =>
          batch.map((at) => putExported(tx, exportOf(`team-${at % 20}/service-${at}`, [1, 2, 3]))),
        )
      await until(`the exports of ${name} are replicated`, () =>
        all.members.every(
          (each) => each.state.read((tx) => tx.federatedServices.publishedBy(name)).value.length === 2 * exports,
        ),
      )
    }
    const measured = new Map<number, number>()
    for (const pods of [3, 200]) {
      await change(range(pods))
      all.traffic.clear()
      for (const round of range(CHANGES)) await change([...range(pods - 1), 1_000 + round])
      measured.set(pods, Math.max(...importers.map(({ name }) => all.traffic.get(name) ?? 0)) / CHANGES)
    }
    return Array.from(measured, ([pods, bytes]) =>
      benchResult(
        `${datacenters} datacenters with ${exports} exports each: RPC bytes per datacenter when one of a Service's ${pods} pods is replaced`,
        'bytes',
        bytes,
        undefined,
        { valueAtMost: GOAL_BYTES },
      ),
    )
  } finally {
    await all.close()
  }
}
