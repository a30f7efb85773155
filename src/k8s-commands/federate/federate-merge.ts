/**
 * The step of `hanse k8s federate` for an invited secondary that has data of its own. This process signs the approval,
 * so the primary's token never reaches the secondary's cluster.
 */
import { approveMerge, describeMergePlan, mergePlanDigest } from '#acl'
import { MergeApproval, MergePlan } from '#codec'
import { type ControllerSettings, kubernetesError } from '#kubernetes'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'

/** Path of the server's recovery token, which works when all other tokens fail. Only a process in the pod can read it. */
export const RECOVERY_TOKEN = '/consul/data/recovery.token'

/** An installed release and its cluster. */
export interface InstalledRelease {
  readonly settings: ControllerSettings
  readonly tools: ClusterTools
}

function followPrimary({ settings }: InstalledRelease, ...words: readonly string[]): readonly string[] {
  const exec = ['exec', '--stdin', `${settings.name}-server-0`, '--container', 'consul', '--']
  const token = settings.acls.manage ? ['-token-file', RECOVERY_TOKEN] : []
  return [...exec, 'hanse', 'federation', 'follow-primary', ...token, ...words]
}

/** Returns the data that waits for an operator's decision; undefined if there is none, or the servers cannot say. */
export async function readPendingMerge(secondary: InstalledRelease): Promise<MergePlan | undefined> {
  try {
    const text = await secondary.tools.kubectl(followPrimary(secondary, '-dry-run', '-format=json'))
    const plan = MergePlan.fromJson(JSON.parse(text), '', { unknownKeys: 'skip' })
    return /^\w[\w-]*$/.test(plan.ClusterID) ? plan : undefined
  } catch {
    return undefined
  }
}

/** The two releases, and the digest that `-keep-data` names. */
export interface MergeOptions {
  /** Has the management token. */
  readonly primary: ClusterConnection
  readonly secondary: InstalledRelease
  readonly keepData: string
  readonly wallMs: number
  readonly print: (line: string) => void
}

/** Shows the secondary's data, and merges it if the operator has asked for that. @throws CLUSTERS_UNFIT, TOOL_FAILED */
export async function mergeOwnData(plan: MergePlan, options: MergeOptions): Promise<void> {
  const { primary, secondary, print } = options
  const { tools } = secondary
  print(describeMergePlan(plan))
  const discard = ['kubectl', ...tools.flags, ...followPrimary(secondary, plan.ClusterID)].join(' ')
  print(`To continue without the data that has not been merged, run: ${discard}`)
  const digest = mergePlanDigest(plan)
  if (options.keepData !== digest) {
    const hint = `review the entries above, and repeat the command with -keep-data ${digest}`
    throw kubernetesError('CLUSTERS_UNFIT', { problems: [`${tools.name}: it has data of its own\n  hint: ${hint}`] })
  }
  const approval = approveMerge(await primary.clientOptions.tokenSource.get(), plan, options.wallMs)
  const input = JSON.stringify(MergeApproval.toJson(approval))
  await tools.kubectl(followPrimary(secondary, '-keep', '-approval-file=-', plan.ClusterID), { input })
  print('   The data has been merged')
}
