/**
 * CPU profiles and heap snapshots of the fleet's server, through its inspector port.
 */
import { once } from 'node:events'
import { appendFileSync, writeFileSync } from 'node:fs'
import type { Profiler, Runtime } from 'node:inspector'
import { basename } from 'node:path'
import type { Program } from '../../test/support/programs.ts'

/** Makes the server open an inspector port on loopback, and print its address. */
export const INSPECTED = ['env', 'NODE_OPTIONS=--inspect=127.0.0.1:0']
const ADDRESS = /ws:\/\/127\.0\.0\.1:\S+/
const LISTED_FUNCTIONS = 25

export class Inspector {
  readonly #socket: WebSocket
  readonly #pending: ((result: never) => void)[] = []
  #snapshotFile = ''

  private constructor(socket: WebSocket) {
    this.#socket = socket
    socket.addEventListener('message', ({ data }) => {
      const { id, result, params } = JSON.parse(data)
      if (params?.chunk) appendFileSync(this.#snapshotFile, params.chunk)
      else this.#pending[id]?.(result as never)
    })
  }

  static async attach(server: Program): Promise<Inspector> {
    await server.says(ADDRESS)
    const socket = new WebSocket(ADDRESS.exec(server.output)?.[0] ?? '')
    await once(socket, 'open')
    return new Inspector(socket)
  }

  #call<T>(method: string): Promise<T> {
    return new Promise((resolve) => this.#socket.send(JSON.stringify({ id: this.#pending.push(resolve) - 1, method })))
  }

  async startProfile(): Promise<void> {
    await this.#call('Profiler.enable')
    await this.#call('Profiler.start')
  }

  /** Writes `PATH.cpuprofile`, and the functions with the most samples to `PATH.txt`. */
  async saveProfile(path: string): Promise<void> {
    const { profile } = await this.#call<Profiler.StopReturnType>('Profiler.stop')
    writeFileSync(`${path}.cpuprofile`, JSON.stringify(profile))
    writeFileSync(`${path}.txt`, summaryOf(profile))
  }

  /** Returns the bytes of the heap, and of buffers outside it, that survive a garbage collection. */
  async liveBytes(): Promise<{ readonly heap: number; readonly buffers: number }> {
    await this.#call('HeapProfiler.collectGarbage')
    const usage = await this.#call<{ usedSize: number; backingStorageSize: number }>('Runtime.getHeapUsage')
    return { heap: usage.usedSize, buffers: usage.backingStorageSize }
  }

  async saveHeapSnapshot(file: string): Promise<void> {
    this.#snapshotFile = file
    writeFileSync(file, '')
    await this.#call('HeapProfiler.takeHeapSnapshot')
  }
}

const labelOf = ({ functionName, url, lineNumber }: Runtime.CallFrame) =>
  `${functionName || '(anonymous)'} ${url && `${basename(url)}:${lineNumber + 1}`}`

function summaryOf({ nodes }: Profiler.Profile): string {
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const [self, total] = [new Map<string, number>(), new Map<string, number>()]
  const visit = (node: Profiler.ProfileNode | undefined, callers: readonly string[]): number => {
    if (node === undefined || node.callFrame.functionName === '(idle)') return 0
    const { callFrame, hitCount = 0, children = [] } = node
    const label = labelOf(callFrame)
    const samples = children.reduce((sum, id) => sum + visit(byId.get(id), [...callers, label]), hitCount)
    self.set(label, (self.get(label) ?? 0) + hitCount)
    if (!callers.includes(label)) total.set(label, (total.get(label) ?? 0) + samples)
    return samples
  }
  const all = visit(nodes[0], [])
  const top = (samples: ReadonlyMap<string, number>, count: number) =>
    [...samples]
      .sort((left, right) => right[1] - left[1])
      .slice(0, count)
      .map(([label, each]) => `${((100 * each) / all).toFixed(1).padStart(6)}% ${label}\n`)
      .join('')
  return `Self time:\n${top(self, LISTED_FUNCTIONS)}With callees:\n${top(total, 2 * LISTED_FUNCTIONS)}`
}
