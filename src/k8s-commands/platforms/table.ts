/**
 * The platforms that Hanse recognizes, and what each of them needs. Several rows can match one cluster. The table in
 * docs/reference/requirements.md is generated from this one. No I/O.
 */
import type { ClusterFacts } from './cluster-facts.ts'
import { CALICO_BALANCER, CILIUM_BALANCER, type SocketBalancer } from './socket-balancer.ts'

/** Helm values by their path, in the syntax of `--set`. */
export type FlatValues = Readonly<Record<string, string | number | boolean>>

/** Values that belong together. A user who sets the first one differently has declined all of them. */
export interface Need {
  readonly part: 'gateway' | 'webhook' | 'redirector' | 'dns' | 'uids'
  readonly values: FlatValues
  readonly reason: string
}

/** The values that select each kind of load balancer. Without `internal`, Hanse knows only the public kind. */
export interface LoadBalancerKinds {
  readonly public: FlatValues
  readonly internal?: FlatValues
}

export interface Platform {
  readonly name: string
  /** Describes `matches` for the manual. */
  readonly recognizedBy: string
  readonly matches: (facts: ClusterFacts) => boolean
  readonly needs?: readonly Need[]
  readonly loadBalancers?: LoadBalancerKinds
  readonly forbidsRedirector?: boolean
  /** What the user must arrange on the platform itself, and Hanse cannot read. */
  readonly prerequisite?: string
  readonly socketBalancer?: SocketBalancer
}

export const SERVICE_TYPE = 'meshGateway.service.type'
export const SERVICE_ANNOTATIONS = 'meshGateway.service.annotations'
/** Kubernetes assigns the ports up to 30085 last, so this one is unlikely to be taken. */
export const NODE_PORT_VALUES: FlatValues = { [SERVICE_TYPE]: 'NodePort', 'meshGateway.service.nodePort': 30043 }

const annotation = (key: string): string => `${SERVICE_ANNOTATIONS}.${key.replaceAll('.', '\\.')}`
const awsAnnotation = (name: string): string => annotation(`service.beta.kubernetes.io/aws-load-balancer-${name}`)
/** The chart's default. As an explicit value, it records the user's choice for later runs. */
const PUBLIC: FlatValues = { [SERVICE_TYPE]: 'LoadBalancer' }
export const ANY_CLOUD: LoadBalancerKinds = { public: PUBLIC }

export const dnsRedirection = (reason: string): Need => ({
  part: 'dns',
  values: { 'dns.enableRedirection': true },
  reason,
})

/** Clusters that enforce Pod Security exempt kube-system, where their own privileged pods run. */
export const redirector = (reason: string): Need => ({
  part: 'redirector',
  values: { 'connectInject.cni.enabled': true, 'connectInject.cni.namespace': 'kube-system' },
  reason,
})

const NODE_PORT: Need = { part: 'gateway', values: NODE_PORT_VALUES, reason: 'there is no built-in load balancer' }
const GKE_WEBHOOK: Need = {
  part: 'webhook',
  values: { 'controller.webhookPort': 10250 },
  reason: "a private cluster's firewall admits the API server only on ports 443 and 10250",
}

const hasProvider = ({ nodes = [] }: ClusterFacts, pattern: RegExp): boolean =>
  nodes.some(({ spec }) => pattern.test(spec?.providerID ?? ''))
const labelValues = ({ nodes = [] }: ClusterFacts, key: string): readonly string[] =>
  nodes.flatMap(({ metadata }) => metadata.labels?.[key] ?? [])
/** Auto Mode and Autopilot have no nodes until pods need them. Their API groups also occur in other clusters. */
const hasOnlyGroup = ({ nodes = [], apiGroups }: ClusterFacts, group: string): boolean =>
  nodes.length === 0 && apiGroups.includes(group)

const isEks = ({ version }: ClusterFacts): boolean => version.includes('-eks-')
const isGke = ({ version }: ClusterFacts): boolean => version.includes('-gke.')
const isAks = (facts: ClusterFacts): boolean => labelValues(facts, 'kubernetes.azure.com/cluster').length > 0
const hasAwsController = ({ apiGroups }: ClusterFacts): boolean => apiGroups.includes('elbv2.k8s.aws')
const isAutoMode = (facts: ClusterFacts): boolean =>
  labelValues(facts, 'eks.amazonaws.com/compute-type').includes('auto') || hasOnlyGroup(facts, 'eks.amazonaws.com')
const isAutopilot = (facts: ClusterFacts): boolean =>
  facts.nodes?.some(({ metadata }) => metadata.name.startsWith('gk3-')) || hasOnlyGroup(facts, 'auto.gke.io')
/** In ENI mode, or chained to the VPC CNI, Cilium's pods have addresses of the VPC. */
const hasCiliumAddresses = ({ cilium }: ClusterFacts): boolean =>
  cilium !== undefined && cilium['ipam'] !== 'eni' && (cilium['cni-chaining-mode'] ?? 'none') === 'none'

export const PLATFORMS: readonly Platform[] = [
  {
    name: 'kind',
    recognizedBy: 'provider ID `kind://`',
    matches: (facts) => hasProvider(facts, /^kind:/),
    needs: [NODE_PORT],
  },
  {
    name: 'k3s or k3d',
    recognizedBy: 'version `+k3s`',
    matches: ({ version }) => version.includes('+k3s'),
    needs: [
      { part: 'gateway', values: { 'meshGateway.service.port': 8443 }, reason: 'Traefik holds port 443 of every node' },
    ],
    prerequisite: 'with k3d, create all clusters with the same --network',
  },
  {
    name: 'minikube',
    recognizedBy: 'Node label `minikube.k8s.io/version`',
    matches: (facts) => labelValues(facts, 'minikube.k8s.io/version').length > 0,
    needs: [NODE_PORT],
    prerequisite:
      "connect the profiles' networks, which minikube isolates; up to minikube 1.38.1, avoid the VM drivers, whose kernel lacks nftables",
  },
  {
    name: 'RKE2',
    recognizedBy: 'version `+rke2`',
    matches: ({ version }) => version.includes('+rke2'),
    needs: [dnsRedirection("RKE2's own Helm chart manages the Corefile")],
  },
  {
    name: 'Talos',
    recognizedBy: 'OS image `Talos`',
    matches: ({ nodes = [] }) => nodes.some(({ status }) => status?.nodeInfo?.osImage?.startsWith('Talos')),
    needs: [redirector('Pod Security rejects NET_ADMIN outside kube-system')],
  },
  {
    name: 'EKS with Classic Load Balancers',
    recognizedBy: 'version `-eks-`, without the next two',
    matches: (facts) => isEks(facts) && !hasAwsController(facts) && !isAutoMode(facts),
    needs: [
      {
        part: 'gateway',
        values: { [awsAnnotation('connection-idle-timeout')]: '3600' },
        reason: 'the load balancer closes connections after 60 idle seconds',
      },
    ],
  },
  {
    name: 'EKS with the AWS Load Balancer Controller',
    recognizedBy: 'API group `elbv2.k8s.aws`',
    matches: (facts) => isEks(facts) && hasAwsController(facts) && !isAutoMode(facts),
  },
  {
    name: 'EKS Auto Mode',
    recognizedBy: 'Node label `eks.amazonaws.com/compute-type=auto`',
    matches: (facts) => isEks(facts) && isAutoMode(facts),
    needs: [dnsRedirection('CoreDNS is a service of the node')],
  },
  {
    name: 'EKS with an overlay',
    recognizedBy: 'Cilium without ENI mode or chaining, or a Calico IPPool',
    matches: (facts) => isEks(facts) && (hasCiliumAddresses(facts) || facts.hasCalicoPools),
    needs: [
      {
        part: 'webhook',
        values: { 'connectInject.hostNetwork': true },
        reason: 'the API server cannot reach pod addresses',
      },
    ],
  },
  {
    name: 'GKE Standard',
    recognizedBy: 'version `-gke.`',
    matches: (facts) => isGke(facts) && !isAutopilot(facts),
    needs: [GKE_WEBHOOK],
  },
  {
    name: 'GKE Autopilot',
    recognizedBy: 'Node name `gk3-`',
    matches: (facts) => isGke(facts) && isAutopilot(facts),
    needs: [GKE_WEBHOOK, dnsRedirection('the settings of kube-dns cannot be changed')],
    forbidsRedirector: true,
    prerequisite: 'create or update the cluster with --workload-policies=allow-net-admin',
  },
  { name: 'AKS', recognizedBy: 'Node label `kubernetes.azure.com/cluster`', matches: isAks },
  {
    name: 'OpenShift',
    recognizedBy: 'API group `security.openshift.io`',
    matches: ({ apiGroups }) => apiGroups.includes('security.openshift.io'),
    needs: [
      {
        part: 'uids',
        values: { 'global.openshift.enabled': true },
        reason: 'each namespace has its own range of UIDs',
      },
      {
        part: 'redirector',
        values: { 'connectInject.cni.enabled': true },
        reason: 'security context constraints reject NET_ADMIN',
      },
      dnsRedirection('the DNS operator manages the Corefile'),
    ],
  },
  {
    name: 'AWS',
    recognizedBy: 'EKS, or provider ID `aws://`',
    matches: (facts) => isEks(facts) || hasProvider(facts, /^aws:/),
    loadBalancers: {
      public: { ...PUBLIC, [awsAnnotation('scheme')]: 'internet-facing' },
      // Classic Load Balancers read only the second one, and remain the default if the controller's webhook is off.
      internal: { [awsAnnotation('scheme')]: 'internal', [awsAnnotation('internal')]: 'true' },
    },
  },
  {
    name: 'Google Cloud',
    recognizedBy: 'GKE, or provider ID `gce://`',
    matches: (facts) => isGke(facts) || hasProvider(facts, /^gce:/),
    loadBalancers: {
      public: PUBLIC,
      internal: {
        [annotation('networking.gke.io/load-balancer-type')]: 'Internal',
        [annotation('networking.gke.io/internal-load-balancer-allow-global-access')]: 'true',
      },
    },
  },
  {
    name: 'Azure',
    recognizedBy: 'AKS, or provider ID `azure://`',
    matches: (facts) => isAks(facts) || hasProvider(facts, /^azure:/),
    loadBalancers: {
      public: PUBLIC,
      internal: { [annotation('service.beta.kubernetes.io/azure-load-balancer-internal')]: 'true' },
    },
  },
  {
    name: 'Another cloud',
    recognizedBy: 'any other provider ID',
    matches: (facts) => hasProvider(facts, /^(?!(?:kind|k3s|rke2|talos|aws|gce|azure):)./),
    loadBalancers: ANY_CLOUD,
  },
  {
    name: 'Cilium',
    recognizedBy: 'ConfigMap `cilium-config`',
    matches: CILIUM_BALANCER.isInstalled,
    socketBalancer: CILIUM_BALANCER,
  },
  {
    name: 'Calico',
    recognizedBy: 'FelixConfiguration `default`',
    matches: CALICO_BALANCER.isInstalled,
    socketBalancer: CALICO_BALANCER,
  },
]
