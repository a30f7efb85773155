/**
 * The last step of `hanse k8s install` and `federate`, which runs `hanse k8s verify` on all clusters.
 */
import { kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import type { VerifyOptions } from '../verify/verify.ts'
import type { FederateDependencies } from './federate-load-balancer.ts'
import type { InstalledRelease } from './federate-merge.ts'
import type { FederateOptions } from './federate-options.ts'

/** A new cluster may have to add a node, and pull the images there. */
export const POD_TIMEOUT_MS = 150_000

/** Runs `hanse k8s verify`, and prints its results. */
export type Verifier = (clusters: readonly ClusterTools[], options: VerifyOptions) => Promise<readonly Finding[]>

/** What `hanse k8s install` and `federate` need. */
export interface VerifyingDependencies extends FederateDependencies {
  readonly verify: Verifier
}

/** @throws VERIFY_FAILED; VERIFY_UNSUPPORTED only if the user has asked for the step */
export async function verifyInstallation(
  plan: Pick<FederateOptions, 'release' | 'verify'>,
  installed: readonly InstalledRelease[],
  step: number,
  { print, warn, verify }: VerifyingDependencies,
): Promise<void> {
  const { release } = plan
  // The test's pods use transparent proxy, whose privileges a cluster without it need not grant.
  const isImplied = installed.every(({ settings }) => settings.injection.transparentProxy)
  if (!(plan.verify ?? isImplied)) return
  print(`${step}. Verifying the mesh with real pods, as "hanse k8s verify" does`)
  try {
    const findings = await verify(
      installed.map(({ tools }) => tools),
      { release, timeoutMs: POD_TIMEOUT_MS },
    )
    if (findings.some(({ level }) => level === 'problem'))
      throw kubernetesError('VERIFY_FAILED', { clusters: installed.length })
  } catch (error) {
    if (plan.verify || !kubernetesError.is(error, 'VERIFY_UNSUPPORTED')) throw error
    warn(`Warning: ${error.message}`)
  }
}
