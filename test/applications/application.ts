/**
 * Operates one program's namespace with kubectl: its manifests, its pods and its client.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Clusters } from '../kube/clusters.ts'
import type { TestImage } from '../kube/images.ts'
import { eventually } from '../support/eventually.ts'
import { isAcknowledged, parseJournal, type Write } from './journal.ts'

/** The kubeconfig context of a cluster. */
export type Context = 'dc1' | 'dc2'

/** Each attempt starts kubectl, so faster polling would take CPU time from the pods. */
const WAIT = { timeoutMs: 180_000, pollMs: 1_500 }
const STEADY_WRITES = 8

/** The fields of a pod that the story reads. */
export interface Pod {
  readonly metadata: { readonly name: string; readonly ownerReferences?: readonly object[] }
  readonly spec: { readonly initContainers?: readonly { readonly name: string }[] }
  readonly status: { readonly podIP?: string }
}

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

/** A program's installation. The namespace has the program's name. */
export class Application {
  readonly name: string
  readonly contexts: readonly Context[]
  readonly #clusters: Clusters
  readonly #image: TestImage

  constructor(clusters: Clusters, name: string, program: { image: TestImage; contexts?: readonly Context[] }) {
    this.name = name
    this.contexts = program.contexts ?? ['dc1']
    this.#clusters = clusters
    this.#image = program.image
  }

  /** Runs a script on the host. */
  sh(script: string): Promise<string> {
    return this.#clusters.shAsync(script)
  }

  kubectl(command: string, context: Context = 'dc1'): Promise<string> {
    return this.sh(`kubectl --context ${context} --namespace ${this.name} ${command}`)
  }

  /** Runs kubectl in each of the program's clusters. */
  everywhere(command: string): Promise<string[]> {
    return Promise.all(this.contexts.map((context) => this.kubectl(command, context)))
  }

  /** Applies a file from `manifests/`. */
  apply(manifest: string, context: Context = 'dc1'): Promise<string> {
    const file = quoted(join(import.meta.dirname, 'manifests', `${manifest}.yaml`))
    return this.kubectl(`apply --filename <(sed 's/image: IMAGE/image: ${this.#image.tag}/' ${file})`, context)
  }

  /** Runs a script in a pod's main container. */
  async exec(script: string, pod = 'client-0', context: Context = 'dc1'): Promise<string> {
    const shell = `timeout 60 bash -o pipefail -ec ${quoted(script)}`
    return (await this.kubectl(`exec ${pod} --container main -- ${shell}`, context)).trim()
  }

  async pods(): Promise<Pod[]> {
    return (await this.everywhere('get pods --output json')).flatMap((list) => JSON.parse(list).items)
  }

  /** Replaces the pod IPs in a text with pod names, which survive a restart. */
  async withPodNames(text: string): Promise<string> {
    const address = /\d+\.\d+\.\d+\.\d+/g
    const pods = text.match(address) ? await this.pods() : []
    return text.replace(address, (ip) => pods.find(({ status }) => status.podIP === ip)?.metadata.name ?? ip)
  }

  until(what: string, attempt: () => unknown): Promise<number> {
    return eventually(what, attempt, WAIT)
  }

  async untilRolledOut(): Promise<void> {
    await this.everywhere('rollout status statefulset --timeout=420s')
  }

  async writes(): Promise<Write[]> {
    return parseJournal(await this.kubectl('exec client-0 --container main -- cat /data/journal'))
  }

  /** Waits until several writes in a row, all begun after `sinceMs`, are acknowledged. @returns the whole journal */
  async untilWritesSucceed(sinceMs: number = Date.now()): Promise<Write[]> {
    let writes: Write[] = []
    await this.until('writes succeed', async () => {
      writes = await this.writes()
      const last = writes.filter(({ id }) => Number(id) > sinceMs).slice(-STEADY_WRITES)
      assert.equal(last.filter(isAcknowledged).length, STEADY_WRITES, JSON.stringify(last))
    })
    return writes
  }

  /** Stops a pod for the duration of `action`. A quota keeps its StatefulSet from replacing it before a failover. */
  async without(pod: string, action: () => Promise<unknown>): Promise<void> {
    await this.kubectl('create quota no-pods --hard pods=0')
    await this.kubectl("wait quota/no-pods --for jsonpath='{.status.used.pods}' --timeout=120s")
    await this.kubectl(`delete pod ${pod} --grace-period=1`)
    await action()
    await this.kubectl('delete quota no-pods')
    // Any change ends the StatefulSet controller's backoff.
    await this.kubectl(`annotate statefulset --all --overwrite resumed=${Date.now()}`)
  }

  /** Deletes the servers and the client, with their volumes. */
  async erase(): Promise<void> {
    await this.everywhere('delete statefulsets --all')
    await this.everywhere('delete pods,persistentvolumeclaims --selector app.kubernetes.io/name --grace-period=1')
  }

  /** Returns the state and the last log lines of the pods. */
  async diagnosis(): Promise<string> {
    const logs = 'logs --selector app.kubernetes.io/name --all-containers --prefix --ignore-errors --tail 8'
    const pods = await this.everywhere('get pods --output wide')
    return [...pods, ...(await this.everywhere(`${logs} 2>&1 | cut -c 1-300`))].join('\n')
  }
}
