/**
 * Implements `hanse k8s backup`: reads the newest scheduled backup from the servers' volumes. It stays encrypted.
 */

import { hash } from 'node:crypto'
import { posix } from 'node:path'
import { MINUTE_MS } from '#base'
import { hasExternalServers, kubernetesError, type Pod } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjects } from '../cluster/mesh-pods.ts'
import { readReleaseSettings } from '../cluster/releases.ts'

const LIST_SCRIPT = 'ls -d /consul/backups/*.age /consul/data/backups/*.age 2>/dev/null || true'
const NAME = /^(?<series>(?<datacenter>.+)-\w{8})-(?<stamp>\d{8}T\d{6}Z)[\w.-]*$/

/** Returns the backup's file name and content. @throws NO_BACKUP, SEVERAL_BACKUP_SERIES, SERVERS_EXTERNAL, RELEASE_UNKNOWN, TOOL_* */
export async function fetchNewestBackup(
  { release, prefix = '' }: { readonly release: string | undefined; readonly prefix: string | undefined },
  tools: ClusterTools,
): Promise<{ readonly name: string; readonly content: Buffer }> {
  const settings = await readReleaseSettings(release, tools)
  if (hasExternalServers(settings)) {
    const instead = 'copy a scheduled backup from its destination, or run "hanse snapshot save FILE" on a server'
    throw kubernetesError('SERVERS_EXTERNAL', { action: 'back up', cluster: tools.name, instead })
  }
  const selector = `app=consul,component=server,release=${settings.release}`
  const exec = (pod: string, ...command: string[]) => ['exec', pod, '--container', 'consul', '--', ...command]
  const listIn = async ({ metadata: { name: pod } }: Pod) =>
    (await tools.kubectl(exec(pod, 'sh', '-c', LIST_SCRIPT))).split('\n').flatMap((path) => {
      const name = posix.basename(path)
      const { datacenter, series, stamp = '' } = NAME.exec(name)?.groups ?? {}
      return datacenter === settings.datacenter && name.startsWith(prefix) ? { pod, path, name, series, stamp } : []
    })
  // A backup is needed most when some servers are down.
  const lists = await Promise.allSettled((await listObjects<Pod>(tools, 'pods', '--selector', selector)).map(listIn))
  const all = lists
    .flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
    .sort((a, b) => b.stamp.localeCompare(a.stamp))
  const ofEachSeries = [...Map.groupBy(all, ({ series }) => series).values()].flatMap((each) => each[0] ?? [])
  // The newer series may be from servers that have lost their data.
  if (ofEachSeries.length > 1)
    throw kubernetesError('SEVERAL_BACKUP_SERIES', { names: ofEachSeries.map(({ name }) => name) })
  const [newest] = ofEachSeries
  if (newest === undefined)
    throw lists.find((each) => each.status === 'rejected')?.reason ?? kubernetesError('NO_BACKUP', {})
  const { pod, path, name } = newest
  const chunks: Buffer[] = []
  await tools.kubectl(exec(pod, 'cat', path), { onOutput: (chunk) => chunks.push(chunk), timeoutMs: 10 * MINUTE_MS })
  const content = Buffer.concat(chunks)
  // `kubectl exec` can truncate its output without failing.
  if (!(await tools.kubectl(exec(pod, 'sha256sum', path))).startsWith(hash('sha256', content)))
    throw kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'exec', reason: 'the download is incomplete' })
  return { name, content }
}
