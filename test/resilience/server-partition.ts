/**
 * Cuts one server off from the other servers of its datacenter, while pods can still reach all of them.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import type { Federation, Pod } from './federation.ts'

/** The time in which proxies and the controller must have moved. */
const HANDOVER_MS = 15_000
const GRPC_PORT = 8502

/** Returns a server's address, and a function that runs its node's programs in the server's network namespace. */
function networkOf(federation: Federation, { name, node = '' }: Pod) {
  const path = '{.status.podIP} {.status.containerStatuses[0].containerID}'
  const read = `get pod ${name} --namespace consul --output jsonpath='${path}'`
  const [address = '', id = ''] = federation.kubectl('dc1', read).split(' containerd://')
  const tasks = federation.clusters.onNode(node, 'ctr --namespace k8s.io tasks list')
  const pid = new RegExp(`^${id}\\s+(\\d+)`, 'm').exec(tasks)?.[1] ?? assert.fail(`${name} has no process`)
  const run = (command: string) => federation.clusters.onNode(node, `nsenter --target ${pid} --net ${command}`)
  const proxies = run(`ss --no-header --tcp state established sport ${GRPC_PORT}`).split('\n').filter(Boolean).length
  return { name, address, run, proxies }
}

/** Chooses the server with the most proxies, and denies a caller during the partition. */
export async function partitionServer(federation: Federation, _: unknown, checkDeny: () => Promise<void>) {
  const [server, ...others] = federation.pods
    .filter(({ context, role }) => context === 'dc1' && role === 'server')
    .map((pod) => networkOf(federation, pod))
    .sort((a, b) => b.proxies - a.proxies)
  assert.ok(server?.proxies && others.length > 0, 'dc1 needs several servers, and one with proxies')
  const peers = others.map(({ address }) => address).join()
  const changeRules = (action: string) => {
    server.run(`iptables ${action} INPUT --source ${peers} --jump DROP`)
    server.run(`iptables ${action} OUTPUT --destination ${peers} --jump DROP`)
  }
  changeRules('--insert')
  try {
    await delay(HANDOVER_MS)
    await checkDeny()
    const status = federation.primary.consulAsManager('federation status || true')
    const output = federation.clusters.sh(status.replace('statefulset/consul-server', server.name))
    assert.match(output, new RegExp(`Server "${server.name}" has lost its store`))
  } finally {
    changeRules('--delete')
  }
}
