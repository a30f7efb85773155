/**
 * `hanse operator kubernetes list` and `remove`: the Kubernetes clusters that use this datacenter's servers.
 */
import { errorMessageOf, SECOND_MS } from '#base'
import { KUBERNETES_CLUSTERS_RESOURCE, readControllers } from '#client'
import type { ControllerStatus } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { confirm } from '../confirm.ts'

const LIST_FAILED = 'Error listing Kubernetes clusters'
const MAX_SHOWN_RANGES = 3

function formatRanges(ranges: readonly string[]): string {
  const more = ranges.length > MAX_SHOWN_RANGES ? ` and ${ranges.length - MAX_SHOWN_RANGES} more` : ''
  return `${ranges.slice(0, MAX_SHOWN_RANGES).join(', ')}${more}` || 'unknown'
}

const formatAge = (ms: number) => (ms < 0 ? 'unknown' : `${Math.round(ms / SECOND_MS)}s ago`)

function controllerCells(status: ControllerStatus | undefined): readonly string[] {
  if (status === undefined) return ['unknown', 'unknown', 'unknown', 'unknown']
  const { Pod, State, Rival, RenewalAgeMs, WatchAgeMs, FailingWatches } = status
  const watches = FailingWatches?.length
    ? `failing: ${FailingWatches.map(({ Kind }) => Kind).join(', ')}`
    : formatAge(WatchAgeMs)
  return [Pod, Rival === '' ? State : `${State}, conflict`, formatAge(RenewalAgeMs), watches]
}

export const list: Command = {
  name: 'operator kubernetes list',
  help: `Lists the Kubernetes clusters that use the servers as external servers, and their controllers' leases. A UID is that of the namespace
kube-system. The JSON also has the controller of the cluster that runs the servers.`,
  flags: { ...API_FLAGS, format: { kind: 'string', value: 'pretty|json', help: 'Output format (default: pretty)' } },
  run(context) {
    const format = context.flags.choice('format', ['pretty', 'json'])
    return withAgentApi(context, async (agent, client) => {
      const Clusters = (await agent.get(LIST_FAILED, KUBERNETES_CLUSTERS_RESOURCE)).Clusters ?? []
      const Controllers = await readControllers(client, { signal: context.signal }).catch(
        (error: unknown) => void context.warn(`The controllers' states are unknown: ${errorMessageOf(error)}`),
      )
      const rows = Clusters.map(({ Name, Release, UID, PodRanges }) => [
        Name,
        Release,
        UID,
        formatRanges(PodRanges ?? []),
        ...controllerCells(Controllers?.find(({ Cluster }) => Cluster === Name)),
      ])
      if (format === 'json') context.print(JSON.stringify({ Clusters, Controllers }, undefined, 2))
      else if (rows.length === 0) context.print('No Kubernetes cluster is attached')
      else
        context.print(
          formatColumns([
            ['Name', 'Release', 'UID', 'Pod ranges', 'Controller', 'State', 'Renewed', 'Watches'],
            ...rows,
          ]),
        )
      return 0
    })
  },
}

export const remove: Command = {
  name: 'operator kubernetes remove',
  usage: '[NAME]',
  help: `Removes the instances, records, config entries and ACL objects of a cluster that is lost, or that was uninstalled while the servers
were unreachable. A controller that still runs would attach the cluster again. Requires a management token.`,
  flags: {
    ...API_FLAGS,
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation in a terminal' },
    'own-cluster': {
      kind: 'bool',
      help: 'Instead of a NAME: only forget the controller of a cluster that no longer runs the servers',
    },
  },
  args: [0, 1],
  flagsAnywhere: true,
  run: (context) =>
    withAgentApi(context, async (agent, client) => {
      const [name = ''] = context.args
      if (context.flags.bool('own-cluster') === (name !== '')) {
        context.warn('Specify either the name of a cluster or -own-cluster')
        return 1
      }
      if (name === '') {
        await agent.send('Error removing the lease', 'DELETE', KUBERNETES_CLUSTERS_RESOURCE.path)
        context.print('The servers no longer expect a controller in their own cluster')
        return 0
      }
      const { Clusters } = await agent.get(LIST_FAILED, KUBERNETES_CLUSTERS_RESOURCE)
      const cluster = Clusters?.find(({ Name }) => Name === name)
      if (cluster === undefined) {
        context.warn(`No cluster "${name}" is attached; see "hanse operator kubernetes list"`)
        return 1
      }
      if (!(await confirm(context, `Remove all data of cluster "${name}" (UID ${cluster.UID})?`))) {
        context.warn('Nothing was removed')
        return 1
      }
      const { detachCluster } = await import('#kubernetes')
      for (const line of await detachCluster(client, cluster)) context.print(line)
      return 0
    }),
}
