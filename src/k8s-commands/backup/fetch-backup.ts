/**
 * Implements `hanse k8s backup`: reads the newest scheduled backup from the servers' volumes. It stays encrypted.
 */

import { hash } from 'node:crypto'
import { posix } from 'node:path'
import { type Clock, MINUTE_MS, sleep } from '#base'
import {
  type ControllerSettings,
  decodeSecretValue,
  hasExternalServers,
  kubernetesError,
  type Pod,
  SEALED_RELEASE_KEY,
  SEALED_RELEASE_PATH,
  type Secret,
  secretNames,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjects } from '../cluster/mesh-pods.ts'
import { readReleaseSettings } from '../cluster/releases.ts'

/** Prints the backups, the checksum of the mounted release, and the time of the last change (backup/trust-changes.ts). */
const LIST_SCRIPT = `{ ls -d /consul/backups/*.age /consul/data/backups/*.age; sha256sum ${SEALED_RELEASE_PATH}; cat /consul/data/backup-trigger; } 2>/dev/null || true`
const NAME = /^(?<series>(?<datacenter>.+)-\w{8})-(?<stamp>\d{8}T\d{6}Z)[\w.-]*$/
/** The kubelet and the servers together take about two minutes to bring a changed Secret into a backup. */
const WAIT_MS = 3 * MINUTE_MS
const POLL_MS = 5_000

const exec = (pod: string, ...command: string[]) => ['exec', pod, '--container', 'consul', '--', ...command]
const wallMsOf = (stamp: string) => Date.parse(stamp.replace(/(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'))

/**
 * Returns the backup's file name and content. Without a prefix, first waits for the backup of a recent change, because
 * an earlier one may be for another key, or restore revoked ones.
 * @throws NO_BACKUP, NO_CURRENT_BACKUP, SEVERAL_BACKUP_SERIES, SERVERS_EXTERNAL, RELEASE_UNKNOWN, TOOL_*
 */
export async function fetchNewestBackup(
  { release, prefix = '' }: { readonly release: string | undefined; readonly prefix: string | undefined },
  tools: ClusterTools,
  { clock, warn }: { readonly clock: Clock; readonly warn: (line: string) => void },
): Promise<{ readonly name: string; readonly content: Buffer }> {
  const settings = await readReleaseSettings(release, tools)
  if (hasExternalServers(settings)) {
    const instead = 'copy a scheduled backup from its destination, or run "hanse snapshot save FILE" on a server'
    throw kubernetesError('SERVERS_EXTERNAL', { action: 'back up', cluster: tools.name, instead })
  }
  let newest = await findNewestBackup(settings, prefix, tools)
  if (newest.isOutdated && prefix === '' && settings.backup.recipients.length > 0) {
    const change = 'the last change of keys or settings'
    warn(
      `Waiting up to ${WAIT_MS / MINUTE_MS} minutes for a backup of ${change}. To take an earlier one, pass -prefix ${newest.series}`,
    )
    const [outdatedStamp, deadlineMs] = [newest.stamp, clock.nowMs() + WAIT_MS]
    while (newest.isOutdated && clock.nowMs() < deadlineMs) {
      await sleep(clock, POLL_MS, tools.signal)
      // A change of settings restarts the servers.
      const next = await findNewestBackup(settings, prefix, tools).catch(() => newest)
      // A server records a change only some seconds after the kubelet has mounted it.
      newest = next.stamp > outdatedStamp ? next : { ...next, isOutdated: true }
    }
    if (newest.isOutdated) throw kubernetesError('NO_CURRENT_BACKUP', { name: newest.name, series: newest.series })
  }
  const { pod, path, name } = newest
  const chunks: Buffer[] = []
  await tools.kubectl(exec(pod, 'cat', path), { onOutput: (chunk) => chunks.push(chunk), timeoutMs: 10 * MINUTE_MS })
  const content = Buffer.concat(chunks)
  // `kubectl exec` can truncate its output without failing.
  if (!(await tools.kubectl(exec(pod, 'sha256sum', path))).startsWith(hash('sha256', content)))
    throw kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'exec', reason: 'the download is incomplete' })
  return { name, content }
}

async function findNewestBackup(settings: ControllerSettings, prefix: string, tools: ClusterTools) {
  const selector = `app=consul,component=server,release=${settings.release}`
  const listIn = async ({ metadata: { name: pod } }: Pod) => {
    const text = await tools.kubectl(exec(pod, 'sh', '-c', LIST_SCRIPT))
    const backups = text.split('\n').flatMap((path) => {
      const name = posix.basename(path)
      const { datacenter, series, stamp = '' } = NAME.exec(name)?.groups ?? {}
      return datacenter === settings.datacenter && name.startsWith(prefix) ? { pod, path, name, series, stamp } : []
    })
    return {
      backups,
      mounted: /^(\w{64}) /m.exec(text)?.[1],
      changedWallMs: Number(/^(\d{13}) /m.exec(text)?.[1] ?? 0),
    }
  }
  // A backup is needed most when some servers are down.
  const lists = await Promise.allSettled((await listObjects<Pod>(tools, 'pods', '--selector', selector)).map(listIn))
  const servers = lists.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  const all = servers.flatMap(({ backups }) => backups).sort((a, b) => b.stamp.localeCompare(a.stamp))
  const ofEachSeries = [...Map.groupBy(all, ({ series }) => series).values()].flatMap((each) => each[0] ?? [])
  // The newer series may be from servers that have lost their data.
  if (ofEachSeries.length > 1)
    throw kubernetesError('SEVERAL_BACKUP_SERIES', { names: ofEachSeries.map(({ name }) => name) })
  const [newest] = ofEachSeries
  if (newest === undefined)
    throw lists.find((each) => each.status === 'rejected')?.reason ?? kubernetesError('NO_BACKUP', {})
  // The download itself needs no permission to read Secrets.
  const secret = await tools.get<Secret>(['secret', secretNames(settings).sealedRelease]).catch(() => undefined)
  const sealed = decodeSecretValue(secret, SEALED_RELEASE_KEY)
  const isOutdated = servers.some(
    ({ mounted, changedWallMs }) =>
      changedWallMs > wallMsOf(newest.stamp) || (sealed !== undefined && mounted !== hash('sha256', sealed)),
  )
  return { ...newest, isOutdated }
}
