/**
 * Test fixture: the parts of commands that other folders test together with the controller.
 */

export { checkAdmission } from '../admission/admission-preflight.ts'
export { checkFailedCreates } from '../admission/failed-creates.ts'
export { dryRunPod, withInjection } from '../admission/pod-dry-run.ts'
export { readClusterIntentions } from '../cluster/cluster-intentions.ts'
export { checkExternalServers } from '../cluster/external-servers.ts'
export type { Finding } from '../cluster/finding.ts'
export { readReleaseSettings } from '../cluster/releases.ts'
export { renderChart } from '../preflight/preflight.ts'
export { previewNamespace } from '../preview/preview.ts'
export { checkTransparency } from '../status/transparency-checks.ts'
export { checkUninjectedPods } from '../status/uninjected-pods.ts'
export { uninstallRelease } from '../uninstall/uninstall.ts'
