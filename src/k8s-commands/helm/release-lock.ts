/**
 * Helm's lock on a release, which is the Secret of a pending revision. A killed Helm leaves it behind.
 *
 * Nothing in it says whether its Helm still runs. These commands therefore label their own revisions with the time by
 * which their Helm has ended, and remove no other lock.
 */
import { type Clock, SECOND_MS, shellQuote, sleep } from '#base'
import { type KubeObject, kubernetesError } from '#kubernetes'
import { type ClusterTools, MAX_TOOL_LIFETIME_MS } from '../cluster/cluster-tools.ts'
import { findRelease } from '../cluster/releases.ts'

/** Its value is `REVISION-UNIX_SECONDS`. It names the revision, because Helm copies labels to all later ones. */
const EXPIRY_LABEL = 'hanse/lock-expiry'
const POLL_MS = 2 * SECOND_MS
/** These commands' Helm waits for no pods, so it normally ends within seconds. */
const MIN_WAIT_MS = 30 * SECOND_MS

/**
 * Waits until the release is not locked.
 * @returns the flag that labels the next revision
 * @throws RELEASE_LOCKED, TOOL_FAILED, TOOL_MISSING
 */
export async function waitForReleaseLock(
  release: string,
  tools: ClusterTools,
  { clock, signal, print }: { clock: Clock; signal: AbortSignal; print: (line: string) => void },
): Promise<string> {
  let awaited: { readonly label: string; readonly untilMs: number } | undefined
  for (;;) {
    const { status = '', revision = '0' } = (await findRelease(release, tools)) ?? {}
    if (!status.startsWith('pending')) {
      const expiry = Math.ceil((clock.wallMs() + MAX_TOOL_LIFETIME_MS) / SECOND_MS)
      return `--labels=${EXPIRY_LABEL}=${Number(revision) + 1}-${expiry}`
    }
    const secret = `sh.helm.release.v1.${release}.v${revision}`
    const label = (await tools.get<KubeObject>(['secret', secret]))?.metadata.labels?.[EXPIRY_LABEL] ?? ''
    const [, labeledRevision, expiry] = /^(\d+)-(\d+)$/.exec(label) ?? []
    if (labeledRevision !== revision) {
      const removal = ['kubectl', ...tools.flags, 'delete', 'secret', secret].map(shellQuote).join(' ')
      throw kubernetesError('RELEASE_LOCKED', { release, cluster: tools.name, revision, status, removal })
    }
    if (awaited?.label !== label) {
      // The clock of the label's writer may be ahead or behind.
      const leftMs = Math.min(Math.max(Number(expiry) * SECOND_MS - clock.wallMs(), MIN_WAIT_MS), MAX_TOOL_LIFETIME_MS)
      awaited = { label, untilMs: clock.nowMs() + leftMs }
      const seconds = Math.ceil(leftMs / SECOND_MS)
      print(`   Another "hanse k8s" command has locked release "${release}"; waiting up to ${seconds} s`)
    }
    if (clock.nowMs() >= awaited.untilMs) {
      // The selector spares a revision that has just been completed.
      const selector = `owner=helm,name=${release},status=${status},${EXPIRY_LABEL}=${label}`
      if ((await tools.kubectl(['delete', 'secret', '--selector', selector, '--output=name'])).trim() !== '')
        print(`   Deleted revision ${revision} of release "${release}", which an interrupted command left ${status}`)
    }
    await sleep(clock, POLL_MS, signal)
  }
}
