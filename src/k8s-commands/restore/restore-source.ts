/**
 * The origin of the data that `hanse k8s restore` installs. The first kind is a backup, which has its release's values and
 * Secrets. The second is a snapshot of Consul (consul-source.ts).
 */

import type { ControllerSettings, HelmValues, ReleaseBackup } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { RenderedChart } from '../preflight/preflight.ts'
import { createObjects, finishRestoreHint, planObjects } from './restore-objects.ts'

/** What a source needs in a cluster, apart from the servers' volumes. */
export interface SourcePlan {
  readonly problems: readonly string[]
  readonly notes: readonly string[]
  /** The objects of the servers that are to be replaced. They must be gone before the restore, but not before a dry run. */
  readonly runningServers: readonly string[]
  createObjects(): Promise<void>
  beforeInstall(): Promise<void>
}

export interface RestoreSource {
  readonly release: string
  readonly datacenter: string
  /** The prefix that the objects' names must have. */
  readonly name?: string
  /** Whether the installation may upgrade a release of another chart. */
  readonly replacesRelease?: boolean
  readonly values: HelmValues | undefined
  /** Whether its own values are known, or the user passes them as Consul had them. */
  readonly knowsSwitches: boolean
  /** The problem if there are neither `values` nor values files. */
  readonly missingValues: string
  /** Ends the sentence that tells the operator what remains to do. */
  nextSteps(settings: ControllerSettings, tools: ClusterTools): string
  /** Changes nothing. @param installs - whether the command installs the chart itself */
  plan(rendered: RenderedChart, tools: ClusterTools, installs: boolean): Promise<SourcePlan>
}

/** Restores from a scheduled backup, with its own values and Secrets. */
export function backupSource(saved: ReleaseBackup): RestoreSource {
  const { release, datacenter, name, values } = saved
  return {
    release,
    datacenter,
    name,
    values,
    knowsSwitches: values !== undefined,
    missingValues: 'the backup has no Helm values, because another tool installed the chart: pass them with -values',
    nextSteps: finishRestoreHint,
    async plan({ settings }, tools) {
      const { problems, notes, missing } = await planObjects(saved, settings, tools)
      return {
        problems,
        notes,
        runningServers: [],
        createObjects: () => createObjects(missing, settings, tools),
        beforeInstall: () => Promise.resolve(),
      }
    },
  }
}
