/**
 * Import benchmark: `PUT /v1/snapshot` of a Consul snapshot with 100,000 instances and 100,000 keys. The records are
 * copies of recorded ones: ten instances on each node, each with a check, and keys with 200 bytes.
 *
 * Baselines: a tenth of that for the time, and for the memory the same server after a restart, with the data loaded.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConsulRecord } from '#snapshot'
import { ConsulDatacenter } from '../../test/support/consul.ts'
import { consulArchive, type Fields, fieldsOf, record, recordsOf, send } from '../../test/support/consul-snapshots.ts'
import { cpuUsOf, residentOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const LARGE = sized(100_000, 1_000)
const INSTANCES_PER_NODE = 10
const INSTANCES_PER_SERVICE = 25
const SETTLE_MS = sized(3_000, 0)
const MB = 2 ** 20

async function archiveOf(count: number): Promise<Buffer> {
  const recorded = (await recordsOf('primary')).filter(({ type }) => !type?.startsWith('Peering'))
  const local = recorded
    .flatMap((each) => (each.type === 'Register' ? [fieldsOf(each)] : []))
    .filter((each) => !each['PeerName'])
  const partOf = (name: string) => local.find((each) => each[name])?.[name] as Fields
  const [service, check] = [partOf('Service'), { ...partOf('Check'), Status: 'passing' }]
  const records: ConsulRecord[] = []
  for (let first = 0; first < count; first += INSTANCES_PER_NODE) {
    const Node = `host-${String(first).padStart(6, '0')}`
    const node = { ...local[0], ID: randomUUID(), Node }
    const instances = Array.from({ length: INSTANCES_PER_NODE }, (_, at) => ({
      ID: `instance-${first + at}`,
      Service: `service-${(first + at) % (count / INSTANCES_PER_SERVICE)}`,
    }))
    records.push(record('Register', node))
    for (const each of instances) records.push(record('Register', { ...node, Service: { ...service, ...each } }))
    for (const { ID } of instances)
      records.push(record('Register', { ...node, Check: { ...check, Node, CheckID: `service:${ID}`, ServiceID: ID } }))
  }
  for (let at = 0; at < count; at++) {
    const Key = `bench/${String(at).padStart(6, '0')}`
    records.push(record('KVS', { Key, Value: randomBytes(100).toString('hex'), CreateIndex: 5, ModifyIndex: 5 }))
  }
  return consulArchive([...records, ...recorded])
}

const peakResidentOf = (pid: number) =>
  1024 * Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1])

async function measure(count: number) {
  const archive = await archiveOf(count)
  const ends: (() => Promise<void>)[] = []
  try {
    const datacenter = await ConsulDatacenter.make({ after: (end) => ends.push(end) }, { secure: false })
    const [server] = await datacenter.startHanseServers()
    await sleep(SETTLE_MS)
    const { pid } = server.program
    const [startedMs, cpuBeforeUs] = [performance.now(), cpuUsOf(pid)]
    const response = await fetch(`http://${server.httpAddress}/v1/snapshot`, { method: 'PUT', body: archive })
    const [seconds, cpuSeconds] = [(performance.now() - startedMs) / 1e3, (cpuUsOf(pid) - cpuBeforeUs) / 1e6]
    assert.equal(response.status, 200, await response.text())
    await sleep(SETTLE_MS)
    const peakMb = peakResidentOf(pid) / MB
    await server.stop()
    await server.start('hanse').program.says('serving: ', { timeoutMs: 300_000 })
    await sleep(SETTLE_MS)
    const loadedMb = residentOf(server.program.pid) / MB
    assert.equal((await send(server.httpAddress, '', '/v1/kv/bench/?keys')).body.length, count)
    assert.equal(
      (await send(server.httpAddress, '', '/v1/health/service/service-0')).body.length,
      INSTANCES_PER_SERVICE,
    )
    return { seconds, cpuSeconds, peakMb, loadedMb }
  } finally {
    for (const end of ends) await end()
  }
}

export async function run(): Promise<readonly BenchResult[]> {
  const [small, large] = [await measure(LARGE / 10), await measure(LARGE)]
  const what = 'import of 100,000 instances and 100,000 keys'
  return [
    benchResult(`${what}, time; baseline: a tenth of that`, 's', large.seconds, small.seconds, { ratioAtMost: 11 }),
    benchResult(`${what}, CPU time; baseline: a tenth of that`, 's', large.cpuSeconds, small.cpuSeconds, {
      ratioAtMost: 11,
    }),
    benchResult(`${what}, peak memory; baseline: the server after a restart`, 'MB', large.peakMb, large.loadedMb, {
      ratioAtMost: 1.5,
    }),
  ]
}
