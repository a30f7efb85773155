/**
 * What egress audit mode costs: a sidecar's CPU time for an outgoing HTTPS connection with one request, against a pod
 * whose bootstrap has no place for the TLS inspector. Requires root and HANSE_ENVOY.
 *
 * The pods are loaded alternately in short rounds, because machine speed drifts.
 */
import assert from 'node:assert/strict'
import { createCertificate } from '#codec'
import { SERVER_NAMES_CONFIG_KEY } from '#mesh'
import { API, AS_APPLICATION, envoyCpuUs, OUTSIDE, type Pod, PodNetwork } from '../../test/netns/pod-network.ts'
import { newCa } from '../../test/support/datacenter.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const ROUNDS = sized(60, 2)
const CALLS = sized(100, 10)
const HOST = 'api.example.test'
const SERVER = `https.createServer({ cert: fs.readFileSync("cert.pem"), key: fs.readFileSync("key.pem") }, (_, r) => r.end()).listen(443)`

const curl = ({ machine }: Pod, path: string) =>
  machine.run(
    `${AS_APPLICATION} curl -sS --fail --fail-early --no-progress-meter --parallel --parallel-max 4 -H connection:close ` +
      `--insecure --resolve ${HOST}:443:${OUTSIDE} 'https://${HOST}/${path}' >/dev/null`,
  )

async function measure(network: PodNetwork): Promise<readonly BenchResult[]> {
  const { outside } = network
  const { certPem, keyPem } = createCertificate({ ca: newCa(), commonName: HOST, dnsNames: [HOST] })
  await outside.write('cert.pem', certPem)
  await outside.write('key.pem', keyPem)
  await outside.start(`${process.execPath} -e '${SERVER}'`)
  await network.put('/v1/internal/namespace-policies', { Namespace: 'audited', Egress: 'audit' })
  const pods = [
    await network.addPod('audited', { namespace: 'audited' }),
    await network.addPod('other'),
    await network.addPod('baseline', { config: { [SERVER_NAMES_CONFIG_KEY]: false } }),
  ].map((pod) => ({ pod, usedUs: [] as number[] }))
  for (const { pod } of pods) await eventually('a call succeeds', () => curl(pod, ''))
  for (let round = 0; round < ROUNDS; round++) {
    // The server decodes a round's logs during the next one, so no pod may always follow the audited one.
    for (const { pod, usedUs } of round % 2 === 0 ? pods : [pods[0]!, pods[2]!, pods[1]!]) {
      const beforeUs = await envoyCpuUs(pod)
      await curl(pod, `[1-${CALLS}]`)
      usedUs.push(((await envoyCpuUs(pod)) - beforeUs) / CALLS)
    }
  }
  await eventually('the server has every connection of the audited pod, and no other', async () => {
    const { Egress } = JSON.parse(await outside.run(`curl -sS '${API}/v1/internal/traffic?window=1h'`))
    assert.deepEqual(
      Egress.map((each: Record<string, unknown>) => [each['Service'], each['ServerName'], each['Connections']]),
      [['audited_audited', HOST, ROUNDS * CALLS + 1]],
    )
  })
  const [audited = 0, other = 0, baseline] = pods.map(({ usedUs }) => median(usedUs))
  const question = (where: string) =>
    `CPU time of a sidecar for an outgoing HTTPS connection ${where}, against one without egress control`
  return [
    benchResult(question('in audit mode'), 'µs', audited, baseline, { ratioAtMost: 1.15 }),
    benchResult(question('in another namespace'), 'µs', other, baseline, { ratioAtMost: 1.02 }),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const network = new PodNetwork()
  try {
    await network.start()
    return await measure(network)
  } finally {
    await network.stop()
  }
}
