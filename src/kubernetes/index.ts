/**
 * kubernetes/: runs a datacenter in a Kubernetes cluster. The controller reconciles keys, certificates, ACLs, config
 * entries and the federation secret, and talks to the servers only through their HTTP API.
 */

export { inClusterApi, SERVICE_ACCOUNT_FOLDER } from './api/in-cluster.ts'
export { addServerBlock, configureClusterDns } from './commands/cluster-dns.ts'
export { clusterIntentions } from './commands/cluster-intentions.ts'
export { clusterStatus } from './commands/cluster-status.ts'
export { ClusterTools } from './commands/cluster-tools.ts'
export { federate } from './commands/federate.ts'
export type { Finding } from './commands/finding.ts'
export { buildNodeLocalCorefile } from './commands/node-local-dns.ts'
export { troubleshootPodCall } from './commands/pod-call.ts'
export { preflight } from './commands/preflight.ts'
export { runInServer } from './commands/server-shell.ts'
export { uninstall } from './commands/uninstall.ts'
export { runController } from './controller/controller.ts'
export { ControllerSettings, readSettings } from './controller/settings.ts'
export { crdManifest } from './definitions/crd-manifests.ts'
export { CUSTOM_RESOURCES } from './definitions/custom-resources.ts'
export { managingDatacenter, resourcesYaml, suggestedResources } from './definitions/suggested-resources.ts'
export { deleteFlatNameTokens } from './injection/pod-tokens.ts'
export { podNetwork } from './node/pod-network.ts'
export { runRedirector } from './node/redirector.ts'
