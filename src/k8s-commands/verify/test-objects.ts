/**
 * The objects that `hanse k8s verify` creates in its namespace. No I/O.
 *
 * Each cluster has the pods `client` and `server`, and these Services:
 * - `server`;
 * - `split`, which selects the client, and which a ServiceSplitter sends to the server;
 * - for each cluster, `remote-N`, which has no pods and redirects to that cluster's server;
 * - for each cluster, `failover-N`, which leads to its server once the others have lost LOCAL_LABEL.
 *
 * In further clusters of a datacenter, `server` and `split` end with a number.
 */
import { SIDECAR_PORTS } from '#base'
import { TEST_POD_PORTS } from '#client'
import {
  ANNOTATION_PREFIX,
  CONNECT_INJECT_KEY,
  CONSUL_API_GROUP,
  hasExternalServers,
  type ResourcePolicies,
  SCOPE_ANNOTATION,
} from '#kubernetes'
import { fitOwnResources, IMAGE_USER, UNPRIVILEGED_CONTEXT } from '../admission/own-containers.ts'
import { type Site, sharesDatacenter, type TestCluster, type TestRun } from './test-run.ts'

export const ROLE_LABEL = 'hanse/verify-role'
export const LOCAL_LABEL = 'hanse/verify-local'
export const ROLES = ['client', 'server'] as const
export const CONTAINER = 'test'
export const HTTP_PORT = 80
type Role = (typeof ROLES)[number]

/** The name under which a pod responds. */
export const responderName = (role: Role, { name }: Site): string => `the ${role} in ${encodeURI(name)}`

/** Numbered, because a datacenter's name need not be a DNS label. */
export const serviceTowards = (kind: 'remote' | 'failover', site: Site, { sites }: TestRun): string =>
  `${kind}-${sites.indexOf(site) + 1}`

const calledSites = ({ sites }: TestRun) => (sites.length > 1 ? sites : [])
const identityOf = (role: Role, site: Site) => (role === 'server' ? site.server : role)

function service(name: string, selector: object) {
  const ports = [
    { name: 'http', port: HTTP_PORT, targetPort: TEST_POD_PORTS.http },
    { name: 'tcp-echo', port: TEST_POD_PORTS.echo },
    { name: 'tcp-plaintext', port: TEST_POD_PORTS.plaintext },
  ]
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name },
    spec: { selector, ports, ipFamilyPolicy: 'PreferDualStack' },
  }
}

/** What a pod needs to be admitted and scheduled in a cluster. */
interface Placement {
  readonly policies: ResourcePolicies
  readonly tolerations: readonly object[]
}

/** A Job, so that the pod is admitted without the user's privileges, and ends even if the command is killed. */
export function testJob(
  role: Role,
  { settings: { injection }, site }: TestCluster,
  { labels, lifetimeMs }: TestRun,
  { policies, tolerations }: Placement,
) {
  const container = {
    name: CONTAINER,
    image: injection.image,
    ...(injection.imagePullPolicy && { imagePullPolicy: injection.imagePullPolicy }),
    command: ['hanse', 'k8s', 'verify-pod', `-serve=${responderName(role, site)}`],
    readinessProbe: {
      httpGet: { port: TEST_POD_PORTS.http },
      periodSeconds: 1,
      timeoutSeconds: 5,
      failureThreshold: 10,
    },
    resources: fitOwnResources(
      { requests: { cpu: '50m', memory: '128Mi' }, limits: { cpu: '500m', memory: '256Mi' } },
      policies,
    ),
    securityContext: { ...UNPRIVILEGED_CONTEXT, ...(!injection.openshift && { runAsUser: IMAGE_USER }) },
    terminationMessagePolicy: 'FallbackToLogsOnError',
  }
  const annotations = {
    [CONNECT_INJECT_KEY]: 'true',
    [`${ANNOTATION_PREFIX}transparent-proxy`]: 'true',
    [`${ANNOTATION_PREFIX}transparent-proxy-exclude-outbound-ports`]: String(TEST_POD_PORTS.plaintext),
  }
  // Calls between two nodes also test the overlay network.
  const podAffinityTerm = { labelSelector: {}, topologyKey: 'kubernetes.io/hostname' }
  const template = {
    metadata: { labels: { ...labels, [ROLE_LABEL]: role, [LOCAL_LABEL]: 'true' }, annotations },
    spec: {
      serviceAccountName: identityOf(role, site),
      restartPolicy: 'OnFailure',
      terminationGracePeriodSeconds: 1,
      nodeSelector: { 'kubernetes.io/os': 'linux' },
      tolerations,
      affinity: {
        podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm }] },
      },
      containers: [container],
    },
  }
  const spec = { activeDeadlineSeconds: Math.ceil(lifetimeMs / 1_000), backoffLimit: 100, template }
  return { apiVersion: 'batch/v1', kind: 'Job', metadata: { name: identityOf(role, site) }, spec }
}

/** The ServiceAccounts and Services of one cluster. */
export function applicationObjects(site: Site, run: TestRun) {
  const ofServer = { [ROLE_LABEL]: 'server' }
  return [
    ...ROLES.map((role) => ({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: identityOf(role, site) } })),
    service(site.server, ofServer),
    service(site.split, { [ROLE_LABEL]: 'client' }),
    ...calledSites(run).flatMap((each) => [
      service(serviceTowards('remote', each, run), { [ROLE_LABEL]: 'none' }),
      service(serviceTowards('failover', each, run), each === site ? ofServer : { ...ofServer, [LOCAL_LABEL]: 'true' }),
    ]),
  ]
}

export const resource = (kind: string, name: string, spec: object) => ({
  apiVersion: `${CONSUL_API_GROUP}/v1alpha1`,
  kind,
  metadata: { name },
  spec,
})

const intention = (name: string, action: 'allow' | 'deny', destination: string) =>
  resource('ServiceIntentions', name, { destination: { name: destination }, sources: [{ name: 'client', action }] })

/** Config entries are global, so the datacenters share those for one name. */
const distinctSites = ({ sites }: TestRun) => [...new Map(sites.map((site) => [site.server, site])).values()]

/** The wildcard covers only the namespace. */
export const ALLOW_INTENTION = intention('allow', 'allow', '*')
/** The intentions that deny the calls to all servers. */
export const denyIntentions = (run: TestRun) =>
  distinctSites(run).map(({ server }) => intention(`deny-${server}`, 'deny', server))

/** The routing resources, which are the same in all clusters. */
export const routingResources = (run: TestRun) => [
  ...distinctSites(run).flatMap(({ server, split }) => [
    ...[server, split].map((name) => resource('ServiceDefaults', name, { protocol: 'http', mutualTLSMode: 'strict' })),
    {
      ...resource('ServiceSplitter', split, { splits: [{ service: server, weight: 100 }] }),
      // The test covers replication, whatever controller.routingScope says.
      metadata: { name: split, annotations: { [SCOPE_ANNOTATION]: 'federation' } },
    },
  ]),
  ...calledSites(run).flatMap((site) => [
    resource('ServiceResolver', serviceTowards('remote', site, run), {
      redirect: { service: site.server, datacenter: site.datacenter },
    }),
    resource('ServiceResolver', serviceTowards('failover', site, run), {
      failover: { '*': { datacenters: [site.datacenter] } },
    }),
  ]),
]

/** What an application's owner would add to a namespace that denies all traffic by default. */
export function networkPolicy({ settings, site }: TestCluster, run: TestRun) {
  const { namespace, injection, servers, externalServers } = settings
  // adviseOnDirectCall() must not take this policy for a missing route.
  const betweenClusters = sharesDatacenter(site, run) ? [SIDECAR_PORTS.public, TEST_POD_PORTS.plaintext] : []
  // No selector matches these destinations.
  const outside = [
    ...(injection.redirectorPort ? [injection.redirectorPort] : []),
    ...(hasExternalServers(settings) ? [servers.port, externalServers.grpcPort] : []),
    ...betweenClusters,
  ]
  const release = { namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': namespace } } }
  const dns = [53, 5_353].flatMap((port) => [{ port }, { port, protocol: 'UDP' }])
  const spec = {
    podSelector: {},
    policyTypes: ['Ingress', 'Egress'],
    ingress: [
      { from: [{ podSelector: {} }] },
      { ports: [...new Set([SIDECAR_PORTS.public, ...betweenClusters])].map((port) => ({ port })) },
    ],
    egress: [{ to: [{ podSelector: {} }, release] }, { ports: [...dns, ...outside.map((port) => ({ port }))] }],
  }
  return { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy', metadata: { name: 'hanse-verify' }, spec }
}
