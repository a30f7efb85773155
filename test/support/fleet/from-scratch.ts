/**
 * Computes a proxy's resources from scratch: new servers, in another process than the fleet's, start on copies of both
 * datacenters' data. They have seen no change, and so have no memoized value that could be stale or belong to another token.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { findFreePorts } from '#local'
import { loadXdsHandlers } from '#xds'
import { eventually } from '../eventually.ts'
import type { Fleet } from './fleet.ts'
import { Fields, field, fieldOf } from './protobuf.ts'
import { KINDS, type Resource, TYPE_URLS } from './resource-pool.ts'
import { startInThisProcess, wanAddress } from './second-datacenter.ts'
import { SimulatedEnvoy, XdsTotals } from './simulated-envoy.ts'

const WAIT = { timeoutMs: 20_000, pollMs: 20 }
const { messages } = await (await loadXdsHandlers()).ResourceEncoder.load()

const lanesOf = (envoy: SimulatedEnvoy) =>
  envoy.resources('clusters').filter(({ name }) => name.text.startsWith('lane:'))

/** Retained filter chains and lanes depend on what Envoy had before, which the versions of these resources record. */
const historyOf = (envoy: SimulatedEnvoy) => [
  // The server must remove this listener, and so responds even if all others are up to date.
  envoy.options.pool.acquire('listeners', new Fields(Buffer.concat([field(1, '1'), field(3, 'obsolete')]))),
  ...envoy.resources('listeners'),
  ...lanesOf(envoy),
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
    // Closing a lane takes several ACKs, and each comparison in this process would delay them.
    const closing = lanesOf(envoy).filter(({ version }) => version.includes('"revoked"'))
    assert.equal(closing.map(({ name }) => name.text).join(), '', 'revoked lanes remain')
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

/** Copies a datacenter's data without its gossip members, so that the new server cannot find the original ones. */
async function copyOf(original: string, folder: string, settings: object) {
  const config = JSON.parse(readFileSync(join(original, 'server.json'), 'utf8'))
  const data_dir = join(folder, basename(original))
  cpSync(config.data_dir, data_dir, { recursive: true, filter: (path) => !/lock|serf/i.test(basename(path)) })
  const [http, server, serf_lan, serf_wan = 0, grpc_tls = 0] = await findFreePorts(5)
  const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc_tls }
  const file = `${data_dir}.json`
  writeFileSync(file, JSON.stringify({ ...config, data_dir, ports, ...settings }), { mode: 0o600 })
  return { file, ports }
}

/** Waits until these Envoys have what a new server, which serves only them, gives them. Writes must have ended. */
export async function assertSameAsFromScratch({ bed }: Fleet, envoys: readonly SimulatedEnvoy[]): Promise<void> {
  const folder = mkdtempSync(join(bed.root, 'copy-'))
  // In this order, the secondary cannot have replicated more than its primary has.
  const dc2 = await copyOf(join(bed.root, 'dc2'), folder, { retry_join_wan: [] })
  const joins = { retry_join_wan: [wanAddress(dc2)], retry_interval_wan: '100ms' }
  const dc1 = await copyOf(join(bed.root, 'dc1'), folder, joins)
  const starts = [dc2, dc1].map(({ file }) => startInThisProcess(file))
  try {
    await Promise.all(starts)
    for (const envoy of envoys) await assertSameAt(dc1.ports.grpc_tls, envoy)
  } finally {
    await Promise.allSettled(starts.map(async (agent) => (await agent).shutdown()))
    rmSync(folder, { recursive: true, force: true })
  }
}
