/**
 * What the upgrade from the previous release changes in a Kubernetes cluster.
 *
 * Release 0.6.0 had generations of defaults, and this one behaves like the newest. The settings of the installed
 * controller name the generation.
 */
import { resolveNaming } from '#base'
import type { ReleaseUpgrade, UpgradeCheck, UpgradeWarning } from '#k8s-commands'
import type { ControllerSettings } from '#kubernetes'
import { type DenyingChange, GENERATIONS, type Generation, MESH_CHANGES } from './generations.ts'

type Condition = (settings: ControllerSettings) => boolean

const hasFlatPods: Condition = ({ injection }) => injection.enabled && resolveNaming(injection).hasFlatNames
const hasQualifiedPods: Condition = ({ injection }) => injection.enabled && resolveNaming(injection).hasQualifiedNames
const hasResources: Condition = ({ customResources }) => customResources
const hasEntryGateways: Condition = ({ apiGateways, gateways }) =>
  apiGateways.enabled || gateways.some(({ kind }) => kind === 'ingress-gateway')

/** The changes that can deny calls only in Kubernetes, with the releases that each concerns. */
const DENYING_CHANGES: readonly (readonly [...DenyingChange, Condition?])[] = [
  ['0.3', 'callers in the mesh reach pod IPs over mTLS, and obey internalTrafficPolicy'],
  [
    '0.3',
    'a call to a ClusterIP port that the Service does not define fails, instead of reaching the main port',
    hasFlatPods,
  ],
  [
    '0.3',
    'for recreated pods, a port name such as http or grpc sets the protocol; set appProtocol: tcp on such a port if it uses TLS',
    hasQualifiedPods,
  ],
  [
    '0.3',
    "an invited cluster's ServiceIntentions govern its own pods, also without a grant",
    ({ invitation }) => invitation.secretName !== '',
  ],
  [
    '0.3',
    'if the servers reject an edit of a ServiceIntentions, its new denies and removed allows still apply',
    hasResources,
  ],
  [
    '0.3',
    'ingress and API gateways remove X-Forwarded-* headers; behind a load balancer that terminates TLS, set the annotation hanse/trusted-proxies first',
    hasEntryGateways,
  ],
  ['0.4', "new pods of a Job take their identity from the Job's owner", hasQualifiedPods],
  [
    '0.5',
    "a cluster's resources govern that cluster, so callers that its ServiceIntentions omit lose the federation's allow",
    hasResources,
  ],
  [
    '0.5',
    "a Destination outside the release's namespace applies only to its own namespace's pods, and cannot reach loopback or link-local addresses",
    hasQualifiedPods,
  ],
]

/** What older generations ignored or left off. Each is reported if it holds only after the upgrade. */
const STARTING_FEATURES: readonly (readonly [string, Condition])[] = [
  ['client.enabled takes effect: an agent starts on each node', ({ clientAgents }) => clientAgents],
  [
    'syncCatalog.enabled takes effect: catalog sync starts',
    ({ catalogSync }) => catalogSync.toConsul || catalogSync.toK8S,
  ],
  ['dns.enableRedirection takes effect in recreated pods', ({ injection }) => injection.dnsRedirection.byDefault],
  [
    "server.serverCert takes effect: it replaces the servers' certificate",
    ({ serverCert }) => serverCert.secretName !== '',
  ],
  [
    'connectInject.default takes effect: all new pods get a sidecar',
    ({ injection }) => injection.enabled && injection.byDefault,
  ],
  [
    'new pods that opt in get a sidecar, also those meant for another release or for Consul (connectInject.enabled)',
    ({ injection }) => injection.enabled,
  ],
  [
    "a namespace's connect-inject label decides whether its new pods get a sidecar (connectInject.namespaceLabel)",
    (settings) => hasQualifiedPods(settings) || (settings.injection.enabled && settings.injection.namespaceLabel),
  ],
  [
    '[can deny calls] in new pods, the calls of init containers pass through the sidecar (connectInject.sidecarProxy.beforeInitContainers)',
    (settings) => hasQualifiedPods(settings) || (settings.injection.enabled && settings.injection.sidecarFirst),
  ],
  [
    'gateways and the controller get disruption budgets: delete your own, because a pod with two cannot be evicted (global.disruptionBudgets)',
    (settings) => settings.disruptionBudgets,
  ],
]

const LOOPBACK_FIRST: UpgradeWarning = {
  level: 'warning',
  text: "with flat names, Envoy tries an application on 127.0.0.1 before the pod IP. Each sidecar drains its connections once, applications no longer see the caller's IP, and those that listen only on loopback become reachable",
  hint: `to keep callers' IPs and loopback private, set the pod annotation consul.hashicorp.com/transparent-proxy-preserve-caller-ip to "true" first`,
}

const warning = (text: string): UpgradeWarning => ({ level: 'warning', text })

async function findAffectedObjects(upgrade: ReleaseUpgrade, lacks: (generation: Generation) => boolean) {
  const { identityWarnings } = await import('./kubernetes-identities.ts')
  const { localEntryWarnings } = await import('./kubernetes-resources.ts')
  return [
    ...(lacks('0.4') ? await identityWarnings(upgrade, !lacks('0.3')) : []),
    ...(lacks('0.5') ? await localEntryWarnings(upgrade) : []),
  ]
}

/** Names the changes that can deny calls, and the values that begin to act. @throws TOOL_FAILED, TOOL_MISSING */
export const checkKubernetesUpgrade: UpgradeCheck = async (upgrade) => {
  const { before, after, values } = upgrade
  const installed = GENERATIONS.findIndex((each) => each === (before.defaults || GENERATIONS[0]))
  const lacks = (generation: Generation) => installed < GENERATIONS.indexOf(generation)
  const loopback = !lacks('0.3') && hasFlatPods(before) && hasFlatPods(after) ? [LOOPBACK_FIRST] : []
  // Imported on demand, like the other checks of objects, because the commands for machines load this folder too.
  const protections = await (await import('./kubernetes-protections.ts')).protectionWarnings(upgrade)
  if (!lacks('0.6')) return [...loopback, ...protections]
  const { at } = await import('#k8s-commands')
  const movesGossipPort = lacks('0.3') && Number(at(values, 'server.ports.serflan.port') ?? 8301) !== 8301
  const own = DENYING_CHANGES.filter(([, , concerns]) => concerns?.(after) ?? true)
  const denying = [...MESH_CHANGES, ...own].filter(([since]) => lacks(since))
  return [
    {
      ...warning(`the release has defaults ${before.defaults || GENERATIONS[0]}, and gets the behavior that 0.6 had`),
      hint: 'review the following changes, and restart the pods after the upgrade; see docs/upgrading/README.md#with-older-defaults',
    },
    ...denying.map(([, text]) => warning(`[can deny calls] ${text}`)),
    ...STARTING_FEATURES.filter(([, holds]) => holds(after) && !holds(before)).map(([text]) => warning(text)),
    ...(movesGossipPort ? [warning("server.ports.serflan.port takes effect: the servers' gossip port changes")] : []),
    ...loopback,
    ...(await findAffectedObjects(upgrade, lacks)),
    ...protections,
  ]
}
