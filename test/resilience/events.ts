/**
 * The events that the suite applies. Each event's last step restores the installation, so events can run in any order.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import type { Random } from '#base'
import { IMAGE } from '../kube/clusters.ts'
import { type Federation, GATEWAYS_WAIT, type Pod } from './federation.ts'
import { gatewayUpgrade } from './gateway-events.ts'
import {
  CONTEXTS,
  type Context,
  ECHO_REPLICAS,
  echoDefaults,
  echoService,
  entry,
  intentions,
  NAMESPACES,
  proxyDefaults,
} from './manifests.ts'
import type { MeshEvent, Step } from './mesh-event.ts'
import { HANG_MS } from './pods/protocol.ts'
import { partitionServer } from './server-partition.ts'
import {
  addThirdDatacenterBySecret,
  deleteThirdDatacenter,
  inviteThirdDatacenter,
  removeThirdDatacenter,
} from './third-datacenter.ts'

/** Long enough to show a call that hangs. */
const OUTAGE_MS = HANG_MS + 10_000
/** How long callers in another datacenter wait before they use a new subset. */
const REMOTE_SUBSET_MS = 10_000
const ALLOWED = { caller: 'allow', guest: 'allow' } as const

const apply =
  (...items: object[]): Step =>
  (federation) =>
    federation.apply('dc1', ...items)
const remove =
  (...items: object[]): Step =>
  (federation) =>
    federation.delete('dc1', ...items)
const addAndRemove = (...items: object[]): Step[] => [apply(...items), remove(...items)]
const inBothClusters =
  (...commands: string[]): Step =>
  (federation) => {
    for (const context of CONTEXTS) for (const command of commands) federation.kubectl(context, command)
  }
const gatewaysOf =
  (context: Context) =>
  (command: string): Step =>
  (federation) =>
    federation.kubectl(context, `${command} deployment/consul-mesh-gateway --namespace consul`)

const scaleEcho =
  (more: number): Step =>
  (federation) => {
    for (const context of CONTEXTS) {
      const scale = `scale deployment/echo --replicas ${ECHO_REPLICAS[context] + more}`
      for (const namespace of NAMESPACES) federation.kubectl(context, `${scale} --namespace ${namespace}`)
    }
  }

function leaderOf(federation: Federation): Pod {
  const read = "get lease consul-controller --namespace consul --output jsonpath='{.spec.holderIdentity}'"
  const leader = federation.kubectl('dc1', read)
  return federation.pods.find(({ name }) => name === leader) ?? assert.fail(`the leader "${leader}" has no pod`)
}

const nodeOfLeader = (federation: Federation) => leaderOf(federation).node ?? assert.fail('the leader is on no node')

/** The critical moment of a drain, without the wait for a gateway and a server. */
const deleteLeaderAndEcho: Step = (federation) => {
  const leader = leaderOf(federation)
  const echoes = federation.pods.filter(({ node, role }) => node === leader.node && role === 'echo')
  const pods = [leader, ...NAMESPACES.flatMap((name) => echoes.find(({ namespace }) => namespace === name) ?? [])]
  const objects = pods.map(({ name, namespace }) => ({ apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace } }))
  federation.delete('dc1', ...objects)
}

function nodeOfGateway({ pods }: Federation, random: Random): string {
  const gateways = pods.filter(({ context, role }) => context === 'dc1' && role === 'mesh-gateway')
  return gateways[random.int(gateways.length)]?.node ?? assert.fail('dc1 has no gateway')
}

const drain =
  (choose: typeof nodeOfGateway): Step =>
  (federation, random) =>
    federation.drain('dc1', choose(federation, random), '--timeout 200s')

const killServers: Step = async ({ clusters, pods }, random) => {
  for (const context of CONTEXTS) {
    const servers = pods.filter((pod) => pod.context === context && pod.role === 'server')
    const { name, restarts } = servers[random.int(servers.length)] ?? assert.fail(`${context} has no server`)
    clusters.kill(context, 'consul', name)
    const count = "--output jsonpath='{.status.containerStatuses[0].restartCount}'"
    const read = `kubectl --context ${context} --namespace consul get pod ${name} ${count}`
    await clusters.until(`${name} has restarted`, read, (text) => Number(text) > restarts)
  }
}

/** Changes the image's tag, which replaces the servers and controllers as a new release does. */
const upgrade: Step = ({ clusters, pods }) => {
  const tag = `docker.io/library/hanse:upgrade-${Date.now()}`
  for (const node of new Set(pods.flatMap((pod) => pod.node ?? []))) {
    clusters.onNode(node, `ctr --namespace k8s.io images tag docker.io/library/${IMAGE} ${tag}`)
  }
  for (const context of CONTEXTS) {
    const flags = `--kube-context ${context} --namespace consul --reuse-values --set global.image=${tag}`
    clusters.sh(`helm upgrade consul "$(hanse k8s chart)" ${flags}`)
  }
}

const losePower: Step = async (federation, random) => {
  const node = nodeOfGateway(federation, random)
  const until = (status: string) =>
    federation.kubectl('dc1', `wait node/${node} --for condition=Ready=${status} --timeout 120s`)
  federation.clusters.sh(`"$KUBE_HARNESS/node" off ${node}`)
  try {
    await delay(OUTAGE_MS)
    until('Unknown')
  } finally {
    federation.clusters.sh(`"$KUBE_HARNESS/node" on ${node}`)
  }
  until('True')
}

const cutLink: Step = async ({ clusters }) => {
  const link = clusters.linkOf('dc2')
  clusters.sh(`ip link set ${link} down`)
  await delay(OUTAGE_MS)
  clusters.sh(`ip link set ${link} up`)
}

const resolver = (spec: object) => entry('ServiceResolver', 'echo', spec)
const subset = resolver({ defaultSubset: 'v1', subsets: { v1: { filter: 'Service.Meta.version == v1' } } })
const route = { match: { http: { pathPrefix: '/slow' } }, destination: { requestTimeout: '20s' } }
const destination = entry('ServiceDefaults', 'extra', {
  protocol: 'tcp',
  destination: { addresses: ['extra.test'], port: 443 },
})
const accessToDestination = [
  entry('TerminatingGateway', 'extra-gateway', { services: [{ name: 'extra', namespace: 'mesh' }] }, 'consul'),
  intentions('extra', { caller: 'allow' }),
]

/** The events, by the name that selects them on the command line. */
export const EVENTS: Readonly<Record<string, MeshEvent>> = {
  'other-intentions': {
    title: "Another service's intention is added and removed; a description is edited",
    steps: [...addAndRemove(intentions('extra', { caller: 'allow' })), apply(intentions('echo', ALLOWED, 'edited'))],
  },
  'other-caller': {
    title: 'Another caller is allowed, denied and removed',
    steps: [
      apply(intentions('echo', { ...ALLOWED, extra: 'allow' })),
      apply(intentions('echo', { ...ALLOWED, extra: 'deny' })),
      apply(intentions('echo', ALLOWED)),
    ],
  },
  wildcard: {
    title: 'Another caller is allowed to call `*`, and removed',
    steps: addAndRemove(intentions('*', { extra: 'allow' })),
  },
  service: {
    title: 'A service is added and removed',
    steps: addAndRemove(...echoService('dc1', 'mesh', 'extra', 1), intentions('extra', { caller: 'allow' })),
    // Without its Service, `extra` has no HTTP ports. Until its pod or intention is gone too, callers reach it over TCP.
    briefChains: 1,
  },
  routing: {
    title: 'Timeouts, failover and a router are set and removed',
    steps: [
      ...addAndRemove(
        entry('ServiceRouter', 'echo', { routes: [route] }),
        resolver({ connectTimeout: '7s', requestTimeout: '20s', failover: { '*': { datacenters: CONTEXTS } } }),
      ),
      apply(echoDefaults({ localConnectTimeoutMs: 7_000, localRequestTimeoutMs: 20_000 })),
      apply(echoDefaults()),
    ],
  },
  subset: {
    title: '`defaultSubset` is set and removed',
    steps: [apply(subset), () => delay(REMOTE_SUBSET_MS), remove(subset)],
  },
  'connection-limit': {
    title: '`maxInboundConnections` is set and removed',
    steps: [apply(echoDefaults({ maxInboundConnections: 5_000 })), apply(echoDefaults())],
  },
  'access-logs': {
    title: 'Access logs are switched on and off',
    steps: [true, false].map((enabled) => apply(proxyDefaults({ accessLogs: { enabled } }))),
  },
  destination: {
    title: 'The first `destination` with a host name is added and removed',
    steps: [apply(destination), ...addAndRemove(...accessToDestination), remove(destination)],
  },
  'root-rotation': {
    title: "The mesh's root CA is rotated",
    steps: [
      ({ clusters, primary }) => clusters.sh(primary.consulAsManager('federation rotate -auto-approve mesh-root')),
    ],
  },
  'datacenter-leaves': {
    title: 'A datacenter joins and leaves',
    steps: [inviteThirdDatacenter, (federation) => removeThirdDatacenter(federation, 'leave')],
  },
  'datacenter-evicted': {
    title: 'A datacenter joins and is evicted',
    steps: [inviteThirdDatacenter, (federation) => removeThirdDatacenter(federation, 'evict')],
  },
  scale: { title: 'The application scales up and down', steps: [scaleEcho(1), scaleEcho(0)] },
  rollout: {
    title: 'Rolling restart of the application',
    steps: [inBothClusters(...NAMESPACES.map((name) => `rollout restart deployment/echo --namespace ${name}`))],
  },
  'gateway-rollout': {
    title: 'Rolling restart of the mesh gateways',
    steps: [inBothClusters('rollout restart deployment/consul-mesh-gateway --namespace consul')],
  },
  'only-gateway': {
    title: 'A mesh gateway is removed, the only one is replaced, and one is added',
    steps: ['scale --replicas 1', 'rollout restart', 'scale --replicas 2'].map(gatewaysOf('dc2')),
  },
  'leader-stop': {
    title: "The controller's leader and an application pod stop together",
    steps: [deleteLeaderAndEcho],
  },
  'leader-drain': { title: "The node of the controller's leader is drained", steps: [drain(nodeOfLeader)] },
  'gateway-drain': { title: 'The node of a mesh gateway is drained', steps: [drain(nodeOfGateway)] },
  upgrade: { title: 'A Helm upgrade replaces all servers and controllers', steps: [upgrade] },
  ...(GATEWAYS_WAIT && { 'gateway-upgrade': gatewayUpgrade(upgrade) }),
  'server-crash': { title: 'A server crashes in each cluster', steps: [killServers], killsContainers: true },
  'power-loss': {
    title: 'A node with a mesh gateway loses power for a minute, three times',
    // Which pooled connections lead to the node is luck, so only a sum is comparable.
    steps: [losePower, losePower, losePower],
    isOutage: true,
    killsContainers: true,
  },
  'cut-link': {
    title: `The link between the clusters is cut for ${OUTAGE_MS / 1000} seconds`,
    steps: [cutLink],
    isOutage: true,
    stopsAllCalls: true,
  },
  'server-partition': { title: 'A server is cut off from the other servers', steps: [partitionServer] },
}

/** The events of a federation that has had no invitation. They run in this order, because they cannot be undone. */
export const SECRET_EVENTS: Readonly<Record<string, MeshEvent>> = {
  'secret-join': { title: 'A datacenter joins with the federation secret', steps: [addThirdDatacenterBySecret] },
  'first-invitation': {
    title: "The federation's first invitation is created",
    steps: [
      ({ clusters, primary }) => clusters.sh(`${primary.consulAsManager('federation invite -dc dc4')} > /dev/null`),
      deleteThirdDatacenter,
    ],
  },
}

/** The further events of a federation whose secondary is outbound-only. */
export const TUNNEL_EVENTS: Readonly<Record<string, MeshEvent>> = {
  'hub-rollout': { title: "Rolling restart of the hub's mesh gateways", steps: [gatewaysOf('dc1')('rollout restart')] },
}

/** The events of a run with an outbound-only secondary. The short form has no node to drain. */
export const outboundOnlyEvents = (isShort: boolean): string[] => [
  'hub-rollout',
  'gateway-rollout',
  'only-gateway',
  'cut-link',
  ...(isShort ? [] : ['gateway-drain']),
]

/** The events of the short form. */
export const SHORT_EVENTS = ['other-caller', 'leader-stop']
