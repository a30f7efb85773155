/**
 * The types that the steps of `hanse k8s verify` share.
 */
import { type ControllerSettings, hasExternalServers, type MeshPod } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import type { InstallDependencies } from '../helm/install.ts'
import type { FlatValues } from '../platforms/table.ts'

/** The result of one check. `what` is the check's name. */
export interface VerifyFinding extends Finding {
  /** The `Site.name` of the cluster in which the check ran, and of the one that it called. */
  readonly from: string
  readonly to?: string
  /** The Helm values that the hint names, as for `--set`. */
  readonly values?: FlatValues
}

/** A finding without its place. */
export type Outcome = Pick<VerifyFinding, 'level' | 'text' | 'cause' | 'hint' | 'values'>
/** Why a check probably failed, and the fix. */
export type Advice = Required<Pick<Outcome, 'cause' | 'hint'>> & Pick<Outcome, 'values'>

export interface VerifyDependencies extends InstallDependencies {
  report(finding: VerifyFinding): void
}

/** Its value is the ID of a run. */
export const RUN_LABEL = 'hanse/verify'

/** A cluster's names in a run. */
export interface Site {
  readonly datacenter: string
  /** For the user: the datacenter or, if several clusters of the run share it, `datacenter/cluster`. */
  readonly name: string
  /** The names of its server and of its split Service. Equal names in a datacenter would make one mesh service. */
  readonly server: string
  readonly split: string
  /** In a test of a peering: the cluster's name for the other one. */
  readonly peer?: string | undefined
}

/** Names one of the run's releases. */
export function siteOf(release: ControllerSettings, all: readonly ControllerSettings[]): Site {
  const { datacenter, cluster } = release
  const sharing = all.filter((each) => each.datacenter === datacenter)
  const suffix = sharing[0] === release ? '' : sharing.indexOf(release) + 1
  const name = sharing.length > 1 && hasExternalServers(release) ? `${datacenter}/${cluster}` : datacenter
  return { datacenter, name, server: `server${suffix}`, split: `split${suffix}` }
}

/** Whether another cluster of the run is in the same datacenter. */
export const sharesDatacenter = (site: Site, { sites }: TestRun): boolean =>
  site.peer === undefined && sites.some((each) => each !== site && each.datacenter === site.datacenter)

export interface TestRun extends VerifyDependencies {
  /** Tells this run's objects from all others. */
  readonly id: string
  readonly namespace: string
  /** The labels of all objects, with RUN_LABEL. */
  readonly labels: Readonly<Record<string, string>>
  readonly sites: readonly Site[]
  /** How long pods may take to start, and how long a failing call is retried. */
  readonly startMs: number
  readonly retryMs: number
  readonly idleMs: number
  /** After this long, the run is certain to have been killed. */
  readonly lifetimeMs: number
}

export interface TestCluster {
  readonly tools: ClusterTools
  readonly settings: ControllerSettings
  readonly site: Site
}

/** A cluster whose test pods are ready. */
export interface StartedCluster extends TestCluster {
  readonly client: MeshPod
  readonly server: MeshPod
}

export const passed = (text: string): Outcome => ({ level: 'ok', text })
export const failed = (text: string, advice: Advice): Outcome => ({ level: 'problem', text, ...advice })
export const skipped = (why: string, hint: string): Outcome => ({ level: 'warning', text: `not checked: ${why}`, hint })

/** Reports a check. @returns whether it passed */
export function record(
  run: TestRun,
  [from, to]: readonly [TestCluster, TestCluster?],
  what: string,
  outcome: Outcome,
): boolean {
  // An interruption also ends kubectl, which says nothing about the cluster.
  run.signal.throwIfAborted()
  run.report({ what, from: from.site.name, ...(to && { to: to.site.name }), ...outcome })
  return outcome.level === 'ok'
}
