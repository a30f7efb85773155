/**
 * A pod with a real Envoy, which outlives all its upstreams and callers.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { get } from 'node:https'
import { promisify } from 'node:util'
import { SECOND_MS } from '#base'
import { clusterIpOf, type Fleet } from '../../test/support/fleet/fleet.ts'
import { HANSE } from '../../test/support/programs.ts'
import { startPod } from '../fleet/real-pods.ts'
import type { Cluster, Workload } from './cluster.ts'
import { until } from './wait.ts'

const PUBLIC_PORT = 20_000
const CALL_TIMEOUT_MS = 10 * SECOND_MS

export class RealPod {
  readonly workload: Workload
  readonly #fleet: Fleet
  #pid = 0

  private constructor(fleet: Fleet, workload: Workload) {
    this.#fleet = fleet
    this.workload = workload
  }

  static async start(fleet: Fleet, cluster: Cluster): Promise<RealPod> {
    const real = new RealPod(fleet, cluster.addWorkload(cluster.addNamespace(), 'tcp'))
    await cluster.addPod(real.workload, async (pod) => {
      real.#pid = (await startPod(fleet, pod, HANSE)).application.pid
      await until('Envoy is ready', async () => (await real.admin('/ready')).startsWith('LIVE'))
    })
    return real
  }

  async #curl(url: string, timeoutMs = CALL_TIMEOUT_MS): Promise<string> {
    const curl = ['curl', '-sS', '--noproxy', '*', '--max-time', `${timeoutMs / SECOND_MS}`, url]
    const options = { maxBuffer: 2 ** 28 }
    return (await promisify(execFile)('nsenter', [`--net=/proc/${this.#pid}/ns/net`, ...curl], options)).stdout
  }

  admin(path: string): Promise<string> {
    return this.#curl(`http://127.0.0.1:19000${path}`)
  }

  async hasUpstream({ service }: Workload): Promise<boolean> {
    return (await this.admin('/clusters')).includes(`${service}.`)
  }

  /** The call fails, because simulated Envoys accept no connections, but it creates the upstream's statistics. */
  async call(upstream: Workload): Promise<void> {
    await until(`Envoy has the upstream ${upstream.service}`, () => this.hasUpstream(upstream))
    await this.#curl(`http://${clusterIpOf(upstream.number)}`, SECOND_MS).catch(() => undefined)
  }

  /** Waits until a call with a workload's certificate reaches the application. */
  async acceptCallFrom({ service }: Workload): Promise<void> {
    await until(`Envoy accepts a call from ${service}`, async () => {
      const leaf = await this.#fleet.datacenter.client.json('GET', `/v1/agent/connect/ca/leaf/${service}`)
      const { CertPEM: cert, PrivateKeyPEM: key } = leaf as { CertPEM: string; PrivateKeyPEM: string }
      const target = { host: this.workload.pods[0]?.ip, port: PUBLIC_PORT, agent: false, rejectUnauthorized: false }
      const request = get({ ...target, cert, key, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) })
      // The timeout can also strike after the response has begun.
      request.on('error', () => undefined)
      const [response] = await once(request, 'response')
      return response.resume().statusCode === 200
    })
  }
}
