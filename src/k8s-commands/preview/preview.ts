/**
 * `hanse k8s check -preview`: shows what joining the mesh means for a namespace, and changes nothing.
 *
 * The pods pass through the injector's and the controller's own code, so the preview cannot disagree with them.
 */
import { errorMessageOf } from '#base'
import {
  AnnotationReader,
  AUDIT_LABEL,
  CONNECT_INJECT_KEY,
  type ControllerSettings,
  type InjectionContext,
  indexJobs,
  inject,
  isIsolatedPod,
  isSelectedForInjection,
  isServiceIgnored,
  isWindowsPod,
  type Job,
  type KubeObject,
  type MeshPod,
  namespacedNameOf,
  recordedIdentityOf,
  serviceAccountNameOf,
  uninjectedPodWarnings,
  type Workload,
  withJobOwner,
} from '#kubernetes'
import { explainPortProtocol } from '#mesh'
import { readResourcePolicies } from '../admission/pod-dry-run.ts'
import { templatePod } from '../admission/template-pod.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { isPodActive, listObjects, loadDesiredCatalogModel, trimInjectedPod } from '../cluster/mesh-pods.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import { explainPodRejection } from '../cluster/waiting-pods.ts'
import { checkSocketBalancer } from '../platforms/socket-balancer.ts'
import { checkPodAdmission } from './admission-findings.ts'
import { checkBlockedCalls, isAudited } from './blocked-calls.ts'
import { changingIdentityFindings } from './changing-identities.ts'
import { type Configured, readConfigured } from './configured.ts'
import {
  describeWorkload,
  distinctFindings,
  hasSidecar,
  type Member,
  membersOf,
  replicaKeyOf,
  type ServedPort,
  withoutReplicas,
} from './members.ts'
import { mayServeHttp, servedPortProtocol } from './port-protocols.ts'
import { checkQuotaRoom } from './quota-findings.ts'
import { ObjectReader } from './reader.ts'
import { reservedPortFindings } from './reserved-ports.ts'

/** The controller plans only pods that have an address. This one is reserved for documentation (RFC 5737). */
const UNASSIGNED_IP = '192.0.2.1'

/**
 * Lists each workload's identity, each port's protocol, and what breaks in the mesh.
 * @throws RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function previewNamespace(
  namespace: string,
  release: string | undefined,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const what = `namespace ${namespace}`
  const settings = await readReleaseSettings(release, tools)
  if (!settings.injection.enabled)
    return [{ level: 'problem', what, text: 'sidecar injection is off', hint: 'set connectInject.enabled' }]
  const scope = ['--namespace', namespace]
  const reader = new ObjectReader(tools, scope)
  const [existing, workloads, jobs, accounts, configured, resourcePolicies] = await Promise.all([
    tools.listTrimmed<MeshPod>(['pods', ...scope], (pod) => (hasSidecar(pod) ? trimInjectedPod(pod) : pod)),
    reader.list<Workload & KubeObject>('deployments,statefulsets,daemonsets,cronjobs'),
    reader.list<Job & Workload>('jobs.batch'),
    settings.acls.manage ? reader.list<KubeObject>('serviceaccounts') : [],
    readConfigured(reader, settings),
    readResourcePolicies(namespace, tools),
    // The catalog model takes forbidden Services for none, which would hide every finding about them.
    listObjects(tools, 'services', ...scope),
  ])
  const jobOf = indexJobs(jobs)
  const context = injectionContext(settings, configured)
  const accountsByName = new Map(accounts.map((account) => [account.metadata.name, account]))
  const contextOf = (pod: MeshPod): InjectionContext => {
    const account = accountsByName.get(serviceAccountNameOf(pod))
    const accountService = new AnnotationReader(account?.metadata.annotations).text('service-name')
    return { ...context, accountService, job: jobOf(pod), resourcePolicies }
  }
  const active = existing
    .filter(isPodActive)
    .map((pod) => (hasSidecar(pod) ? pod : withJobOwner(pod, jobOf(pod), settings.injection)))
  const running = new Set(active.map(describeWorkload))
  const written = [...active, ...workloads.flatMap(templatePod).filter((pod) => !running.has(describeWorkload(pod)))]
  // Finished Jobs and pods show how the next run will be named.
  const changing = [...[...workloads, ...jobs].flatMap(templatePod), ...existing].flatMap((pod) =>
    changingIdentityFindings(pod, contextOf(pod)),
  )
  if (written.length === 0 && changing.length === 0)
    return [{ level: 'warning', what, text: 'has no workloads, or does not exist' }, ...reader.gaps]
  const distinct = withoutReplicas(written)
  const admitted = distinct.map((pod) => dryRun(pod, contextOf(pod)))
  const pods = admitted.flatMap(({ pod }) => pod ?? [])
  const model = await loadDesiredCatalogModel(pods, settings, tools, [scope])
  const members = membersOf(pods, model, settings.injection)
  const unchanged = new Set(existing)
  const isJoining = members.some(({ pod }) => !unchanged.has(pod) && running.has(describeWorkload(pod)))
  const byUid = new Map(written.map((pod) => [pod.metadata.uid, pod]))
  const inMesh = distinct.filter((_, index) => admitted[index]?.pod)
  const joining = new Set(inMesh.map(replicaKeyOf))
  return distinctFindings([
    ...members.map(identityFinding),
    ...members.flatMap((member) => member.ports.flatMap((port) => protocolFindings(member, port, configured))),
    ...changing,
    ...admitted.flatMap(({ findings }) => findings),
    ...(await checkPodAdmission(inMesh, workloads.flatMap(templatePod), contextOf, tools)),
    ...checkQuotaRoom(
      written.filter((pod) => joining.has(replicaKeyOf(pod))),
      resourcePolicies,
      contextOf,
    ),
    ...members.flatMap((member) => reservedPortFindings(member, byUid.get(member.pod.metadata.uid) ?? member.pod)),
    ...pods.flatMap((pod): Finding[] => {
      const rejection = explainPodRejection(pod, model.planOf(pod.metadata.uid ?? ''), [])
      return rejection ? [{ level: 'problem', what: describeWorkload(pod), ...rejection }] : []
    }),
    ...(await checkBlockedCalls(members, settings, reader)),
    ...(await checkSocketBalancer(tools)),
    ...(isJoining && !isAudited(namespace, configured, settings) ? [auditAdvice(what, settings)] : []),
  ])
}

function injectionContext(settings: ControllerSettings, { namespaceOf }: Configured): InjectionContext {
  const { injection, name, namespace, servers, acls } = settings
  const address = `http://${name}-server.${namespace}.svc:${servers.port}`
  return {
    settings: injection,
    releaseNamespace: namespace,
    bindingRuleSelector: acls.manage ? acls.bindingRuleSelector : undefined,
    servers: () => ({ httpAddress: address, grpcAddress: address, caPem: '', authMethod: '' }),
    labelsOf: (each) => ({ ...namespaceOf(each)?.labels, [CONNECT_INJECT_KEY]: 'true' }),
    annotationsOf: (each) => namespaceOf(each)?.annotations ?? {},
  }
}

/** Returns the pod with its sidecar, unless it gets none, and what admission has to say. */
function dryRun(
  pod: MeshPod,
  context: InjectionContext,
): { readonly pod?: MeshPod; readonly findings: readonly Finding[] } {
  const { namespace = '' } = pod.metadata
  if (hasSidecar(pod)) return { pod, findings: [] }
  if (isIsolatedPod(pod)) return { findings: [] }
  const what = describeWorkload(pod)
  const warning = (text: string): Finding => ({ level: 'warning', what, text })
  try {
    if (!isSelectedForInjection(pod, namespace, context)) {
      const reasons = uninjectedPodWarnings(pod, context.labelsOf(namespace), context)
      const hint = `${isWindowsPod(pod) ? '' : 'let it join, or '}open the ports that it calls with a PortException`
      return {
        findings: [
          ...reasons.map(warning),
          { ...warning('stays outside the mesh, so sidecars refuse its calls'), hint },
        ],
      }
    }
    const { injected, warnings } = inject(pod, context)
    const placed = {
      spec: { nodeName: 'unscheduled', ...injected.spec },
      status: { podIP: UNASSIGNED_IP, ...pod.status },
    }
    return { pod: trimInjectedPod({ ...injected, ...placed }), findings: warnings.map(warning) }
  } catch (error) {
    return { findings: [{ level: 'problem', what, text: `its pods would be rejected: ${errorMessageOf(error)}` }] }
  }
}

function identityFinding({ pod, namespace, options, instances: [{ name, shortName }] }: Member): Finding {
  const isFixed = recordedIdentityOf(pod) !== undefined || options.services[0]?.name
  const text = `identity ${name === shortName ? name : `${namespace}/${shortName}`}${isFixed ? '' : ', which can change with the Services that select its pods'}`
  return { level: 'ok', what: describeWorkload(pod), text }
}

function protocolFindings(member: Member, port: ServedPort, configured: Configured): Finding[] {
  if (isServiceIgnored(port.service)) return []
  const what = `Service ${namespacedNameOf(port.service)} port ${port.spec.port}`
  if (member.options.excluded.inboundPorts.includes(port.target))
    return [{ level: 'ok', what, text: 'excluded from the mesh' }]
  const { protocol, source } = servedPortProtocol(member, port, configured)
  const { Reason, Fix } = explainPortProtocol(source, protocol)
  const advice = Fix && source !== 'name' && mayServeHttp(member, port) ? `; ${Fix}` : ''
  return [{ level: 'ok', what, text: `${protocol || 'tcp'}, because ${Reason}${advice}` }]
}

function auditAdvice(what: string, { acls, injection }: ControllerSettings): Finding {
  const text = `a pod that joins refuses callers without a sidecar, including the pods that have not restarted yet${acls.manage ? ', and calls that no intention allows' : ''}`
  const first = injection.allowAuditMode
    ? ''
    : 'set connectInject.allowAuditMode, which needs global.enableConsulNamespaces, and '
  const hint = `${first}add the label ${AUDIT_LABEL}=true before you restart the pods, to accept and record these calls; see docs/guides/adopt.md`
  return { level: 'warning', what, text, hint }
}
