/**
 * Controls the caller pods, and defines the paths on which they reach the echo servers.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { eventually } from '../support/eventually.ts'
import type { Federation, Pod } from './federation.ts'
import { CONTEXTS, type Context, type Namespace, UPSTREAM_PORTS } from './manifests.ts'
import { options } from './options.ts'
import type { Commands } from './pods/caller.ts'
import { CONTROL_PORT, HANG_MS, type Path } from './pods/protocol.ts'

const CALLS = ['GET', 'POST', 'gRPC', 'new TCP'] as const
const CONNECTIONS = ['gRPC stream', 'WebSocket', 'idle TCP'] as const

/** A path with its two ends. Each `transparent` route has a `plain` twin with the same load and no sidecars. */
export interface Route extends Path {
  readonly from: Context
  readonly to: Context
  readonly mode: 'plain' | 'transparent' | 'explicit' | 'passthrough'
  /** Whether the route leads into an outbound-only cluster. It then has no twin, because only the mesh gets there. */
  readonly isTunneled: boolean
}

const dropsInbound = (context: Context) => options.outboundOnly && context === 'dc2'

async function routesOf(federation: Federation, from: Context, namespace: Namespace): Promise<Route[]> {
  const other = from === 'dc1' ? 'dc2' : 'dc1'
  const route = (mode: Route['mode'], to: Context, host: string, more: Partial<Path> = {}): Route => {
    const isTunneled = from !== to && dropsInbound(to)
    return {
      name: `${from}→${to} ${mode}`,
      from,
      to,
      mode,
      isTunneled,
      host,
      calls: CALLS,
      connections: CONNECTIONS,
      ...more,
    }
  }
  const plain = 'echo.plain.svc.cluster.local'
  if (namespace === 'plain') {
    const local = route('plain', from, plain)
    if (dropsInbound(other)) return [local]
    return [local, route('plain', other, await federation.addressOf(other, 'plain', 'echo'))]
  }
  return [
    route('transparent', from, 'echo.mesh.svc.cluster.local'),
    route('transparent', other, `echo.virtual.mesh.ns.${other}.dc.consul`),
    ...CONTEXTS.map((to) =>
      route('explicit', to, '127.0.0.1', { port: UPSTREAM_PORTS[to], calls: ['POST'], connections: ['WebSocket'] }),
    ),
    route('passthrough', from, plain, { calls: [], connections: ['idle TCP'] }),
  ]
}

function echoPodsOf({ to, mode }: Route, pods: readonly Pod[]): string[] {
  const namespace = mode === 'plain' || mode === 'passthrough' ? 'plain' : 'mesh'
  return pods.flatMap((pod) =>
    pod.context === to && pod.namespace === namespace && pod.role === 'echo' ? pod.name : [],
  )
}

async function postFromNode(context: Context, url: string, body: string): Promise<string> {
  const curl = ['curl', '-sS', '--noproxy', '*', '--max-time', `${(3 * HANG_MS) / 1000}`, '--data-raw', body, url]
  const enter = `${process.env.KUBE_HARNESS}/enter`
  return (await promisify(execFile)(enter, [context, ...curl], { maxBuffer: 64 * 1024 * 1024 })).stdout
}

/** One caller pod. */
export class Caller {
  readonly routes: readonly Route[]
  readonly #context: Context
  readonly #address: string

  constructor(context: Context, address: string, routes: readonly Route[]) {
    this.#context = context
    this.#address = address
    this.routes = routes
  }

  /** Connects to a pod, and closes the connections that it holds from an earlier run. */
  static async of(federation: Federation, context: Context, namespace: Namespace, name: string): Promise<Caller> {
    const all = await routesOf(federation, context, namespace)
    // Intentions do not apply to passthrough traffic.
    const routes = name === 'guest' ? all.filter(({ mode }) => mode !== 'passthrough') : all
    const caller = new Caller(context, await federation.addressOf(context, namespace, `${name}-control`), routes)
    await eventually(`${name} in ${context} responds`, () => caller.send('release'), { pollMs: 500 })
    return caller
  }

  /** Runs a command in the pod. */
  async send<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    const url = `http://${this.#address}:${CONTROL_PORT}/${name}`
    if (dropsInbound(this.#context)) return JSON.parse(await postFromNode(this.#context, url, JSON.stringify(args)))
    const response = await fetch(url, {
      method: 'POST',
      // The test blocks while it runs kubectl, and would not notice that an idle connection has closed.
      headers: { connection: 'close' },
      body: JSON.stringify(args),
      signal: AbortSignal.timeout(3 * HANG_MS),
    })
    return JSON.parse(await response.text())
  }

  /** Waits until the pod holds a connection of each kind to every echo pod, on every route. */
  async holdConnections(pods: readonly Pod[]): Promise<void> {
    const attempt = async () => {
      const missing = await Promise.all(this.routes.map((route) => this.send('hold', route, echoPodsOf(route, pods))))
      if (missing.flat().length > 0) throw new Error(`missing: ${missing.flat().join('; ')}`)
    }
    await eventually('connections reach every pod', attempt, { timeoutMs: HANG_MS, pollMs: 250 })
  }

  /** Waits until calls of each kind succeed on every route, several times in a row. */
  async untilServed(): Promise<void> {
    const attempt = async () => {
      for (let round = 0; round < 10; round++) {
        const { failed } = await this.send('probe', this.routes)
        if (failed.length > 0) throw new Error(failed.join('; '))
      }
    }
    await eventually('all calls succeed', attempt, { pollMs: 1_000 })
  }
}
