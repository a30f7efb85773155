/**
 * k8s-commands/: the `hanse k8s` commands that an operator runs, with a folder for each. They reach a cluster through
 * the operator's own kubectl and helm.
 */

export { templatePod } from './admission/template-pod.ts'
export { fetchNewestBackup } from './backup/fetch-backup.ts'
export {
  ClusterConnection,
  type ClusterConnectionOptions,
  withClusterConnection,
} from './cluster/cluster-connection.ts'
export { readClusterIntentions, readKnownServices, readTerminatingGateways } from './cluster/cluster-intentions.ts'
export { ClusterTools } from './cluster/cluster-tools.ts'
export { waitForController } from './cluster/controller-progress.ts'
export { findCredentialPlugin, runCredentialPlugin } from './cluster/credential-plugin.ts'
export type { Finding } from './cluster/finding.ts'
export { listObjects, listObjectsIfAllowed } from './cluster/mesh-pods.ts'
export { readReleaseSettings } from './cluster/releases.ts'
export { checkCustomResources } from './cluster/unsynced-resources.ts'
export { failedCheck, type WaitCheck } from './cluster/wait-check.ts'
export { addServerBlock, configureClusterDns } from './dns/cluster-dns.ts'
export { resolveCoreDnsFeatures, serverForwardingRule } from './dns/coredns-plugins.ts'
export { buildNodeLocalCorefile } from './dns/node-local-dns.ts'
export { federateClusters } from './federate/federate.ts'
export { installClusters, newInstallationValues } from './federate/install-clusters.ts'
export { install } from './helm/install.ts'
export { at } from './helm/values.ts'
export { peerClusters } from './peer/peer.ts'
export { readClusterFacts } from './platforms/cluster-facts.ts'
export { toHelmFlags } from './platforms/helm-advice.ts'
export { checkSocketBalancer, socketBalancerAdvice } from './platforms/socket-balancer.ts'
export { PLATFORMS } from './platforms/table.ts'
export { runPreflightChecks } from './preflight/preflight.ts'
export { findRenamedWorkloads, predictIdentities } from './preflight/renamed-workloads.ts'
export { previewNamespace } from './preview/preview.ts'
export { consulSource } from './restore/consul-source.ts'
export { restoreCluster } from './restore/restore.ts'
export { backupSource } from './restore/restore-source.ts'
export { checkClusterStatus } from './status/cluster-status.ts'
export { listPodsWithoutSidecar } from './status/pods-without-sidecar.ts'
export { findLiveCallObstacle, troubleshootPodCall } from './troubleshoot/pod-call.ts'
export { serveUi } from './ui/ui-proxy.ts'
export { cleanUpAfterUninstall } from './uninstall/finalizers.ts'
export { uninstallRelease } from './uninstall/uninstall.ts'
export type { ReleaseUpgrade, UpgradeCheck, UpgradeWarning } from './upgrade/installed-version.ts'
export { upgradeRelease } from './upgrade/upgrade.ts'
export type { VerifyFinding } from './verify/test-run.ts'
export { type VerifyOptions, verifyClusters } from './verify/verify.ts'
