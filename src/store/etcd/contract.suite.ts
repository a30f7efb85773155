/**
 * Runs the engine contract tests against real etcd servers (`npm run test:etcd`).
 */
import { after } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { EtcdCluster, etcdBinary, oldEtcd } from '../../../test/support/etcd.ts'
import type { EngineUnderTest } from '../testing/contract-fixture.ts'
import { engineContract } from '../testing/engine-contract.ts'
import { openEtcdEngine } from './engine.ts'

/** The latest etcd, plus an old version if the suite command has installed it. */
const BINARIES = { 'the newest etcd': etcdBinary(), ...oldEtcd() }

let stores = 0

for (const [name, binary] of Object.entries(BINARIES)) {
  const cluster = await EtcdCluster.start(1, { binary })
  after(() => cluster.stop())
  engineContract(name, () => onEtcd(cluster.endpoints))
}

async function onEtcd(endpoints: readonly string[]): Promise<EngineUnderTest> {
  const prefix = `contract/${++stores}/`
  const open = () =>
    openEtcdEngine({
      endpoints,
      identity: () => undefined,
      datacenter: 'dc1',
      prefix,
      writer: 's1',
      clock: systemClock,
      random: systemRandom,
      log: silentLogger,
    })
  let engine = await open()
  return {
    engine,
    reopen: async () => {
      await engine.close()
      engine = await open()
      return engine
    },
    dispose: () => engine.close(),
  }
}
