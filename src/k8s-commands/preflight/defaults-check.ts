/**
 * The preflight check of `global.defaults`: lists what the generation changes in an installed release, and rejects the
 * changes that need a migration first.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Defaults, lazy, resolveDefaults, resolveNaming, resolveWorkloadOptions } from '#base'
import { type ControllerSettings, type KubeObject, meetsFederationPrerequisites } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { injectedPodsSummary } from '../cluster/dependents.ts'
import type { Finding } from '../cluster/finding.ts'
import { listInjectedPods } from '../cluster/mesh-pods.ts'
import { DEFAULTED_VALUES } from '../helm/chart-defaults.ts'
import { identityChangeWarnings } from './identity-check.ts'
import { localEntryWarnings } from './local-entries-check.ts'

/** The chart's list of the values that the user left to the generation. */
const DEFAULTED_VALUES_ANNOTATION = 'hanse/defaulted-values'
export const DEFAULTS_CHECK = 'defaults'

/** The effects of the options that are not in DEFAULTED_VALUES. */
const SERVER_EFFECTS: readonly (readonly [keyof Defaults, string])[] = [
  [
    'restrictedAddressClaims',
    'with ACLs, a new virtual tagged address or Destination requires mesh:write (acl.restrict_address_claims)',
  ],
  ['strictAclWrites', 'ACL writes with an unknown field or rule are rejected (acl.reject_unknown_fields)'],
  [
    'rejectsRepeatedKeys',
    'a key that is set twice is an error in server.extraConfig, and in writes of ACLs, intentions, config entries and services',
  ],
  ['consulResponses', "the API returns a JWT provider's ConnectTimeout as a number, and no CA roots without Connect"],
  [
    'requiresWaitPermissions',
    '"hanse connect status -context -wait" fails for a user who may not read pods, namespaces or, with external servers, Leases',
  ],
  ['offersHttp2', "the servers' HTTPS port offers HTTP/2 (http_config.enable_http2)"],
  ['omitsMetricHostname', 'servers no longer repeat their gauges under names that contain the host name'],
  ['onlyConfiguredMetrics', 'if set, telemetry.metrics_prefix and prefix_filter remove the original names of metrics'],
  [
    'avoidsLoopbackSource',
    'in recreated pods and on machines, callers no longer arrive from 127.0.0.1, so applications that trust loopback ask them to authenticate',
  ],
  ['preservesCallerIP', "in recreated pods, applications see each caller's pod IP instead of their own"],
  [
    'refusesUnavailableServices',
    'in recreated pods, connections to a Service without endpoints are refused, instead of getting status 503 or a close',
  ],
  ['identityFromOwner', "new pods of a Job take their identity from the Job's owner"],
  ['fastStaleDns', 'after "hanse k8s dns", cached mesh names resolve quickly while the servers are down'],
  ['strictReleaseCheck', '"hanse k8s status" and "check" fail if an object of the release is missing or changed'],
  ['fitsQuotas', 'in recreated pods, the injector adds the limits that a ResourceQuota requires'],
  ['keepsGuaranteedPods', 'recreated Guaranteed pods stay Guaranteed, so their sidecars request more CPU and memory'],
  ['honorsDnsRedirection', 'in recreated pods, dns.enableRedirection and the annotation consul-dns take effect'],
  [
    'publishesAllGatewayAddresses',
    "other datacenters dial all addresses of the mesh gateways' Service, not only the first",
  ],
  ['defersPodAddresses', 'in a large mesh, services that have not dialed a pod IP learn new pod IPs after a rollout'],
  [
    'addressTables',
    "Envoy's TCP proxy statistics count calls to pod IPs and passthrough together, as tcp.addresses; restart pods injected by 0.2.0 or earlier first",
  ],
  ['expiresGatewayClients', "Envoy mesh gateways close servers' connections once, and then after five idle minutes"],
  [
    'rereadsCertificateFiles',
    'gateways read certificate and CA files again every 30 seconds, so the files must stay readable',
  ],
  [
    'strictGatewayExpiry',
    'an expired or expiring gateway certificate fails "hanse federation status" and "hanse k8s status", unless it is a CA file or a tenant\'s Secret',
  ],
  [
    'resolvesDestinations',
    "connections without TLS to a TCP Destination's host name go through the terminating gateway, and need an intention",
  ],
  [
    'confinesDestinations',
    "with qualified names, a Destination outside the release's namespace applies only to its own namespace's pods, and cannot reach loopback or link-local addresses",
  ],
  [
    'verifiesOriginatedTls',
    'terminating gateways verify the host of a service that has caFile without sni, and use TLS for one that has only sni',
  ],
  [
    'passesClusterDns',
    "meshDestinationsOnly no longer blocks DNS over TCP to cluster DNS, or a pod's connections to its own IP",
  ],
  [
    'readsServerNames',
    'in recreated pods, egress control reports the TLS server names of audited and blocked connections',
  ],
  ['untimedRequests', 'Envoy sidecars have no default request timeout, instead of 15 seconds'],
  [
    'meshAddresses',
    'callers in the mesh need an intention for permissive services too, and internalTrafficPolicy is enforced',
  ],
  [
    'highAvailability',
    "by default, the controller and each API gateway run two pods, pods spread over zones, and the chart's pods can preempt applications (global.createPriorityClass)",
  ],
  ['fixedGatewayConcurrency', 'by default, gateways run two Envoy worker threads instead of one for each CPU'],
  ['metrics', 'by default, servers, gateways and new sidecars serve Prometheus metrics'],
  ['proportionalImportShares', "a ServiceImport's clusters get calls in proportion to their ready pods, not equally"],
]

/**
 * Compares an installed release with its upgrade. An explicit value is never rejected, because that is how a user
 * migrates, or accepts the interruption.
 *
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function checkDefaults(
  { settings: before, servers }: { readonly settings: ControllerSettings; readonly servers: number },
  { settings: after, objects }: { readonly settings: ControllerSettings; readonly objects: readonly KubeObject[] },
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const what = DEFAULTS_CHECK
  const findings = describeGenerationChange(before, after).map((text): Finding => ({ level: 'ok', what, text }))
  findings.push(...forwardingHeaderWarnings(before, after))
  const listPods = lazy(() => listInjectedPods(before, tools))
  for (const warning of await identityChangeWarnings(before, after, tools, listPods))
    findings.push({ ...warning, what })
  for (const warning of await localEntryWarnings(before, after, tools)) findings.push({ ...warning, what })
  const defaulted = objects.flatMap(({ metadata }) => metadata.annotations?.[DEFAULTED_VALUES_ANNOTATION]?.split(','))
  const changed = DEFAULTED_VALUES.filter(({ path, isOn }) => defaulted.includes(path) && isOn(before) !== isOn(after))
  const injectsFlatPods = after.injection.enabled && !resolveNaming(after.injection).hasQualifiedNames
  const leavesLoopback = injectsFlatPods && !forwardsToPodIP(before) && forwardsToPodIP(after)
  if (changed.length === 0 && !leavesLoopback) return findings

  const pods = (await injectedPodsSummary(before, tools, listPods))?.count
  if (pods && leavesLoopback) {
    const text = `${pods}. With transparent proxy, an application that listens only on 127.0.0.1 becomes unreachable when its pod is recreated, because Envoy then connects to the pod IP`
    const hint =
      'make such applications listen on 0.0.0.0, or set the annotation consul.hashicorp.com/connect-service-port in their pod templates'
    findings.push({ level: 'warning', what, text, hint })
  }
  const dependents = [
    ['pods', pods],
    ['servers', servers > 1 && `the release has ${servers} servers`],
    ['federation', meetsFederationPrerequisites(before) && 'the release has mesh gateways for federation'],
  ] as const
  for (const { path, feature, isOn, effect, migration } of changed) {
    const change = `${isOn(after) ? 'enables' : 'disables'} ${feature} (${path})`
    const reasons = dependents.flatMap(([dependent, found]) => {
      const failure = migration?.breaks[dependent]
      return found && failure ? [`${found}: ${failure}`] : []
    })
    if (migration && reasons.length > 0) {
      const hint = `follow ${migration.guide} first, or set ${path} to ${isOn(before)}`
      findings.push({ level: 'problem', what, text: `${change}, but ${reasons.join('; ')}`, hint })
    } else if (isOn(after)) findings.push({ level: 'ok', what, text: `${change}: ${effect}` })
  }
  return findings
}

function forwardingHeaderWarnings(before: ControllerSettings, after: ControllerSettings): readonly Finding[] {
  const sanitizes = ({ defaults }: ControllerSettings) => resolveDefaults(defaults).sanitizedForwardingHeaders
  const hasGateways = before.apiGateways.enabled || before.gateways.some(({ kind }) => kind === 'ingress-gateway')
  if (!hasGateways || sanitizes(before) || !sanitizes(after)) return []
  const text =
    "ingress and API gateways stop trusting X-Forwarded-* headers by default. Behind a load balancer that terminates TLS, applications would see the load balancer's address and the scheme http"
  const hint =
    'set the annotation hanse/trusted-proxies on such Gateways and IngressGateways first; see docs/guides/gateway-api.md'
  return [{ level: 'warning', what: DEFAULTS_CHECK, text, hint }]
}

const forwardsToPodIP = ({ injection, defaults }: ControllerSettings): boolean =>
  resolveWorkloadOptions({ ...injection, defaults }).flatNames.forwardToPodIP

function describeGenerationChange(before: ControllerSettings, after: ControllerSettings): readonly string[] {
  if (before.defaults === after.defaults) return []
  const lines = [`changes global.defaults from ${before.defaults || 'unset'} to ${after.defaults || 'unset'}`]
  const [old, next] = [resolveDefaults(before.defaults), resolveDefaults(after.defaults)]
  for (const [option, effect] of SERVER_EFFECTS) if (next[option] && !old[option]) lines.push(effect)
  const syncs = ({ catalogSync }: ControllerSettings) => catalogSync.toConsul || catalogSync.toK8S
  if (syncs(after) && !syncs(before))
    lines.push(
      'starts catalog sync (syncCatalog.enabled), which earlier defaults ignore; see docs/guides/catalog-sync.md',
    )
  if (old.offersHttp2 && !next.offersHttp2)
    lines.push("the servers' HTTPS port does not offer HTTP/2 (http_config.enable_http2)")
  const hasOtherResources = !isDeepStrictEqual(before.injection.sidecarResources, after.injection.sidecarResources)
  if (before.injection.enabled && hasOtherResources && next.largerSidecarCpuRequest && !old.largerSidecarCpuRequest)
    lines.push('new sidecars request 100m of CPU by default instead of 20m, so nodes and quotas need room for that')
  if (next.acls && !old.acls && !after.acls.manage)
    lines.push('if your own server configuration enables ACLs, they deny by default unless it sets acl.default_policy')
  for (const { path, feature, option, isOn } of DEFAULTED_VALUES) {
    if (next[option] && !isOn(after)) lines.push(`your values keep ${feature} off (${path})`)
  }
  const optionsOf = ({ defaults }: ControllerSettings) => resolveWorkloadOptions({ ...after.injection, defaults })
  if (after.injection.enabled && optionsOf(after).readsPortNames && !optionsOf(before).readsPortNames)
    lines.push(
      'for recreated pods, a port name such as http or grpc sets the protocol; set appProtocol: tcp on such a port if it uses TLS',
    )
  const hasFlatPods = after.injection.enabled && resolveNaming(after.injection).hasFlatNames
  if (hasFlatPods && !isDeepStrictEqual(optionsOf(before).flatNames, optionsOf(after).flatNames))
    lines.push(
      'changes how pods with flat names are injected and reached; see docs/reference/compatibility.md#flat-names-with-defaults-03',
    )
  return lines
}
