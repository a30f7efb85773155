/**
 * The last step of `hanse k8s federate`, which runs `hanse k8s verify` on both clusters.
 */
import { resolveDefaults } from '#base'
import { type ControllerSettings, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import type { VerifyOptions } from '../verify/verify.ts'
import type { FederateDependencies } from './federate-load-balancer.ts'
import type { FederatePlan } from './federate-options.ts'

/** A new cluster may have to add a node, and pull the images there. */
const POD_TIMEOUT_MS = 150_000

/** Runs `hanse k8s verify`, and prints its results. */
export type Verifier = (clusters: readonly ClusterTools[], options: VerifyOptions) => Promise<readonly Finding[]>

/** @throws VERIFY_FAILED; VERIFY_UNSUPPORTED only if the user has asked for the step */
export async function verifyFederation(
  plan: FederatePlan,
  installed: readonly ControllerSettings[],
  { print, warn, verify }: FederateDependencies & { readonly verify: Verifier },
): Promise<void> {
  const { primary, secondary, release } = plan
  // The test's pods use transparent proxy, whose privileges a cluster without it need not grant.
  const isImplied = installed.every(
    ({ defaults, injection }) => resolveDefaults(defaults).verifiesFederation && injection.transparentProxy,
  )
  if (!(plan.verify ?? isImplied)) return
  print('8. Verifying the mesh with real pods, as "hanse k8s verify" does')
  try {
    const findings = await verify([primary.tools, secondary.tools], { release, timeoutMs: POD_TIMEOUT_MS })
    if (findings.some(({ level }) => level === 'problem')) throw kubernetesError('VERIFY_FAILED', {})
  } catch (error) {
    if (plan.verify || !kubernetesError.is(error, 'VERIFY_UNSUPPORTED')) throw error
    warn(`Warning: ${error.message}`)
  }
}
