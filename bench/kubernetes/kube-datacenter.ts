/**
 * Benchmark access to a datacenter on Kubernetes. All requests go through one `kubectl proxy`, so that they need
 * neither a new process nor a login, and the measurements reflect the cluster and not the tools.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Clusters } from '../../test/kube/clusters.ts'
import { Installation } from '../../test/kube/installation.ts'
import { eventually } from '../../test/support/eventually.ts'

/** Timeout after which a request fails and the caller retries. */
const ANSWER_MS = 2_000
const MERGE = 'application/merge-patch+json'
/** Prints the CPU time in ns, then the anonymous memory, under cgroup v1 or v2. */
const USAGE = `cd /sys/fs/cgroup; if [ -d cpuacct ]; then cat cpuacct/cpuacct.usage; sed -n "s/^total_rss //p" memory/memory.stat
  else sed -n "s/^usage_usec \\(.*\\)/\\1000/p" cpu.stat; sed -n "s/^anon //p" memory.stat; fi`

export interface Pod {
  readonly metadata: {
    readonly name: string
    readonly uid: string
    readonly labels: Readonly<Record<string, string>>
    readonly deletionTimestamp?: string
  }
  readonly status: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] }
}

/** Resource usage of the pods; CPU time is keyed by pod UID. */
export interface Usage {
  readonly cpuSeconds: ReadonlyMap<string, number>
  readonly anonymousMib: number
}

export const isReady = ({ metadata, status }: Pod): boolean =>
  metadata.deletionTimestamp === undefined &&
  (status.conditions ?? []).some((one) => one.type === 'Ready' && one.status === 'True')

export const componentOf = ({ metadata }: Pod): string => metadata.labels.component ?? ''

/** CPU time that the pods used between two samples. A new pod starts at zero. */
export function cpuBetween(before: Usage, after: Usage): number {
  return [...after.cpuSeconds].reduce((sum, [uid, used]) => sum + used - (before.cpuSeconds.get(uid) ?? 0), 0)
}

/** The file in the clusters' folder that has the output of federate() so far. */
export const FEDERATE_OUTPUT = 'federate.txt'

/** Installs the recommended set-up in dc1 and dc2. Each has one mesh gateway, as in the measurement of Consul. */
export async function federate(clusters: Clusters, servers: number): Promise<void> {
  await clusters.shAsync(`set -o pipefail
    hanse k8s federate -primary-context dc1 -secondary-context dc2 -verify=false \\
      -set server.replicas=${servers} -set meshGateway.replicas=1 | tee ${FEDERATE_OUTPUT}`)
}

export class KubeDatacenter {
  readonly installation: Installation
  readonly #clusters: Clusters
  readonly #proxy: number
  readonly #origin: string

  private constructor(clusters: Clusters, installation: Installation, proxy: number, origin: string) {
    this.#clusters = clusters
    this.installation = installation
    this.#proxy = proxy
    this.#origin = origin
  }

  static async open(clusters: Clusters, context: string): Promise<KubeDatacenter> {
    const said = `proxy-${context}.txt`
    const proxy = Number(clusters.sh(`kubectl proxy --context ${context} --port 0 > ${said} 2>&1 & echo $!`))
    let origin = ''
    await eventually('kubectl proxy listens', () => {
      const [, address] = /on (127\.0\.0\.1:\d+)/.exec(readFileSync(join(clusters.folder, said), 'utf8')) ?? []
      if (address === undefined) throw new Error('kubectl proxy has not printed its address')
      origin = `http://${address}`
    })
    return new KubeDatacenter(clusters, new Installation(clusters, context), proxy, origin)
  }

  close(): void {
    process.kill(this.#proxy)
  }

  /**
   * Sends a request to the Kubernetes API.
   * @throws unless the status is 2xx
   */
  async kube<T>(method: string, path: string, body?: object): Promise<T> {
    const headers = { 'Content-Type': method === 'PATCH' ? MERGE : 'application/json' }
    const response = await fetch(`${this.#origin}${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`)
    return JSON.parse(text)
  }

  /**
   * Sends a GET request to the datacenter's first server.
   * @throws on a timeout, or unless the status is 2xx
   */
  async consul(path: string, token = ''): Promise<Buffer> {
    const server = `/api/v1/namespaces/consul/pods/https:consul-server-0:8501/proxy/v1/${path}`
    const options = { headers: { 'X-Consul-Token': token }, signal: AbortSignal.timeout(ANSWER_MS) }
    const response = await fetch(`${this.#origin}${server}`, options)
    const body = Buffer.from(await response.arrayBuffer())
    if (!response.ok) throw new Error(`${path}: ${response.status} ${body.toString('utf8')}`)
    return body
  }

  async pods(): Promise<readonly Pod[]> {
    return (await this.kube<{ readonly items: readonly Pod[] }>('GET', '/api/v1/namespaces/consul/pods')).items
  }

  /** @returns the UIDs of the deleted pods */
  async deletePods(component: string, atMost = Number.POSITIVE_INFINITY): Promise<readonly string[]> {
    const found = (await this.pods()).filter((pod) => componentOf(pod) === component).slice(0, atMost)
    await Promise.all(
      found.map(({ metadata }) => this.kube('DELETE', `/api/v1/namespaces/consul/pods/${metadata.name}`)),
    )
    return found.map(({ metadata }) => metadata.uid)
  }

  /** @param component - restricts the result to this component's pods */
  async usage(component?: string): Promise<Usage> {
    const pods = (await this.pods()).filter((pod) => component === undefined || componentOf(pod) === component)
    const used = pods.map(({ metadata }) => {
      const command = this.installation.kubectl(`exec ${metadata.name} -- sh -c '${USAGE}'`)
      const [cpuNs = 0, bytes = 0] = this.#clusters.sh(command).trim().split('\n').map(Number)
      return { uid: metadata.uid, cpuSeconds: cpuNs / 1e9, bytes }
    })
    return {
      cpuSeconds: new Map(used.map(({ uid, cpuSeconds }) => [uid, cpuSeconds])),
      anonymousMib: used.reduce((sum, { bytes }) => sum + bytes, 0) / 2 ** 20,
    }
  }
}
