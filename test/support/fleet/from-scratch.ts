/**
 * Computes a proxy's resources from scratch: a new server, in another process than the fleet's, starts on a copy of the
 * data. It has seen no change, and so has no memoized value that could be stale or belong to another token.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { loadConfig, startServer } from '#agent'
import { LogSink, systemClock, systemRandom } from '#base'
import { findFreePorts } from '#local'
import { loadXdsHandlers } from '#xds'
import { eventually } from '../eventually.ts'
import type { Fleet } from './fleet.ts'
import { fieldOf } from './protobuf.ts'
import { KINDS, type Resource, TYPE_URLS } from './resource-pool.ts'
import { SimulatedEnvoy, XdsTotals } from './simulated-envoy.ts'

const WAIT = { timeoutMs: 20_000, pollMs: 20 }
const { messages } = await (await loadXdsHandlers()).ResourceEncoder.load()

/** Retained filter chains and lanes depend on what Envoy had before, which the versions of these resources record. */
const historyOf = (envoy: SimulatedEnvoy) => [
  // The probe's listener has no history. Leaving it out makes the server respond even if all others are up to date.
  ...envoy.resources('listeners').filter(({ name }) => !name.text.startsWith('exposed_path')),
  ...envoy.resources('clusters').filter(({ name }) => name.text.startsWith('lane:')),
]

/** Each server issues its own leaf certificates, so only their identities can be equal. */
function contentOf({ name, bytes }: Resource): unknown {
  const type = TYPE_URLS[name.kind].split('/')[1] as Parameters<typeof messages.decoded>[0]
  const leaf = name.text.startsWith('leaf:') && /-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/.exec(String(bytes))
  return leaf ? new X509Certificate(leaf[0]).subjectAltName : messages.decoded(type, fieldOf(bytes, 2))
}

/** Decodes the resources of one Envoy that the other lacks, or has with other bytes. */
function differences(envoy: SimulatedEnvoy, other: SimulatedEnvoy): object {
  // The restored addresses are those that this very stream refused earlier.
  const resources = KINDS.flatMap((kind) => envoy.resources(kind)).filter(
    ({ name }) => name.text !== 'restored_addresses',
  )
  const own = resources.filter(({ name, bytes }) => !other.resource(name)?.bytes.equals(bytes))
  return Object.fromEntries(own.map((each) => [`${each.name.kind} ${each.name.text}`, contentOf(each)]))
}

async function assertSameAt(port: number, envoy: SimulatedEnvoy): Promise<void> {
  const options = { ...envoy.options, target: { ...envoy.options.target, port }, totals: new XdsTotals() }
  const attempt = async () => {
    assert.ok(envoy.isReady, envoy.problem)
    const reference = new SimulatedEnvoy(options, historyOf(envoy))
    try {
      await eventually(
        'the new server has configured the proxy',
        () => assert.ok(reference.isReady, reference.problem),
        WAIT,
      )
      assert.deepEqual(differences(envoy, reference), differences(reference, envoy))
    } finally {
      reference.stop()
    }
  }
  await eventually(`${options.node.id} has what a new server gives it`, attempt, { ...WAIT, pollMs: 200 })
}

/** Waits until these Envoys have what a new server, which serves only them, gives them. Writes must have ended. */
export async function assertSameAsFromScratch({ bed }: Fleet, envoys: readonly SimulatedEnvoy[]): Promise<void> {
  const folder = mkdtempSync(join(bed.root, 'copy-'))
  const config = JSON.parse(readFileSync(join(bed.root, 'dc1', 'server.json'), 'utf8'))
  const data_dir = join(folder, 'data')
  cpSync(config.data_dir, data_dir, { recursive: true, filter: (path) => !/lock|serf/i.test(basename(path)) })
  const [http, server, serf_lan, serf_wan, grpc_tls = 0] = await findFreePorts(5)
  const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc_tls }
  const file = join(folder, 'server.json')
  writeFileSync(file, JSON.stringify({ ...config, data_dir, ports }), { mode: 0o600 })
  const reloadConfig = () => loadConfig({ args: ['-config-file', file] })
  const logSink = new LogSink({ level: 'error', json: false, write: () => undefined })
  const agent = await startServer(
    { config: reloadConfig().config, reloadConfig },
    { logSink, clock: systemClock, random: systemRandom },
  )
  try {
    for (const envoy of envoys) await assertSameAt(grpc_tls, envoy)
  } finally {
    await agent.shutdown()
    rmSync(folder, { recursive: true, force: true })
  }
}
