/**
 * Finds faults in the Envoys that calls do not show yet: a draining filter chain closes its connections only after ten
 * minutes, and an Envoy that rejects an update keeps its last configuration.
 */
import type { Federation } from './federation.ts'

/**
 * The filter chains of the callers, services and datacenters that events remove. A deny also replaces the lane for
 * unknown datacenters. That closes its connections at once, so a caller that used the lane would notice.
 */
const REMOVABLE = /guest|extra|dc3|lane:\d+:\*\//

/** These filter chains close each connection at once, so they have none to drain. */
const CLOSING = / (denied|refused)\b/

/** Prints a line of JSON for each Envoy of a node. One `kubectl exec` per pod would cost more CPU than the load. */
const READ_ENVOYS = `for pid in $(pgrep -x envoy); do
  admin() { nsenter --target $pid --net curl --silent --fail --max-time 20 --noproxy '*' "http://127.0.0.1:19000/$1" | tr -d ' \\n'; }
  stats() { admin 'stats?format=json&filter=_draining$|update_rejected$|connected_state$'; }
  # The statistics and the listeners must describe the same moment.
  for attempt in 1 2 3; do
    stats=$(stats) listeners=$(admin 'config_dump?resource=dynamic_listeners')
    [ "$stats" != "$(stats)" ] || break
  done
  echo "[\\"$(nsenter --target $pid --uts hostname)\\", $stats, $listeners]"
done`

interface Chain {
  name?: string
  filter_chain_match?: object
}
interface Listener {
  name: string
  filter_chains?: Chain[]
  default_filter_chain?: Chain
}
type Line = [
  string,
  { stats: { name?: string; value: number }[] },
  { configs?: { active_state?: { listener: Listener } }[] },
]

interface EnvoyState {
  readonly drainingChains: number
  readonly drainingListeners: number
  readonly rejected: number
  readonly isConnected: boolean
  /** The configuration of each filter chain, by its listener and its name or match. */
  readonly chains: ReadonlyMap<string, string>
}

/** The sidecars and gateways, by cluster, pod name and number of restarts. */
export type Proxies = ReadonlyMap<string, EnvoyState>

function stateOf([, { stats }, { configs = [] }]: Line): EnvoyState {
  const sum = (suffix: string) => stats.reduce((all, { name, value }) => all + (name?.endsWith(suffix) ? value : 0), 0)
  const chains = new Map<string, string>()
  for (const listener of configs.flatMap(({ active_state }) => active_state?.listener ?? [])) {
    for (const chain of (listener.filter_chains ?? []).concat(listener.default_filter_chain ?? [])) {
      chains.set(
        `${listener.name} ${chain.name ?? JSON.stringify(chain.filter_chain_match ?? {})}`,
        JSON.stringify(chain),
      )
    }
  }
  return {
    drainingChains: sum('.total_filter_chains_draining'),
    drainingListeners: sum('.total_listeners_draining'),
    rejected: sum('.update_rejected'),
    isConnected: sum('control_plane.connected_state') === 1,
    chains,
  }
}

/**
 * Reads the admin interface of every Envoy, except the sidecar of `guest`, which loses its upstreams at each deny, and
 * waiting gateways, which may exit at any time.
 */
export function readProxies({ clusters, pods }: Federation): Proxies {
  clusters.write('envoys.sh', READ_ENVOYS)
  const wanted = pods.filter(({ namespace, role, hasSidecar, isWaiting }) =>
    namespace === 'mesh' || hasSidecar ? role !== 'guest' : role === 'mesh-gateway' && !isWaiting,
  )
  const proxies = new Map<string, EnvoyState>()
  for (const [node = '', ofNode] of Map.groupBy(wanted, (pod) => pod.node)) {
    const lines = clusters.onNode(node, 'bash < envoys.sh').split('\n')
    for (const { context, name, restarts } of ofNode) {
      const line = lines.find((one) => one.startsWith(`["${name}"`))
      if (line === undefined) throw new Error(`pod ${name} on ${node} has no Envoy`)
      proxies.set(`${context}/${name}#${restarts}`, stateOf(JSON.parse(line)))
    }
  }
  return proxies
}

const listenersOf = ({ chains }: EnvoyState) => [...new Set([...chains.keys()].map((key) => key.split(' ')[0]))]

/** Whether an event makes a filter chain of this pod unnecessary. */
export type IsRemovable = (chain: { pod: string; key: string; config: string }) => boolean

/** Describes the listeners and filter chains that started to drain, although their connections should stay open. */
export function drainsBetween(
  before: Proxies,
  after: Proxies,
  isRemovable: IsRemovable = ({ config }) => REMOVABLE.test(config),
  briefChains = 0,
): string[] {
  return [...after].flatMap(([pod, now]) => {
    const old = before.get(pod)
    if (!old) return []
    // The gauges also fall, when an earlier drain ends, so compare the configurations too.
    const replaced = [...old.chains].filter(([key, config]) => now.chains.get(key) !== config)
    const needed = replaced
      .filter(([key]) => !CLOSING.test(key))
      .filter(([key, config]) => now.chains.has(key) || !isRemovable({ pod, key, config }))
    const drains = needed.map(([key]) => `${pod} drains the filter chain ${key}`)
    const unexplained = now.drainingChains - old.drainingChains - replaced.length
    if (unexplained > briefChains)
      drains.push(`${pod} drains ${unexplained} filter chains that existed or changed briefly`)
    // The chains of a removed listener have been judged above.
    const removed = listenersOf(old).filter((name) => !listenersOf(now).includes(name)).length
    if (now.drainingListeners > old.drainingListeners + removed) drains.push(`${pod} drains a whole listener`)
    return drains
  })
}

/** Describes the Envoys that rejected an update. */
export const rejectionsBetween = (before: Proxies, after: Proxies): string[] =>
  [...after].flatMap(([pod, { rejected }]) =>
    rejected > (before.get(pod)?.rejected ?? 0) ? `${pod} rejected an xDS update (NACK)` : [],
  )
