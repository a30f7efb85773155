/**
 * Finds the NetworkPolicies that block a connection that Hanse needs, or that allow a connection without the mesh but
 * block it with the mesh. A connection counts as blocked only if no rule can admit it. No I/O.
 *
 * A sidecar changes ports but not addresses: calls between pods go to the sidecar's port.
 */
import { BlockList, isIPv6 } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { SIDECAR_PORTS } from '#base'
import {
  INJECTED_METADATA_KEYS,
  INJECTED_STATUS,
  type KubeObject,
  type MeshPod,
  matchesLabelSelector,
  namespacedNameOf,
} from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { describeWorkload, isIntercepted, type Member } from './members.ts'
import { allowingPolicy, type Direction } from './missing-rules.ts'
import type { LabelSelector } from './outside-callers.ts'
import {
  type ConnectionFacts,
  type Endpoint,
  type Flow,
  PARTY_NAMES,
  type Port,
  REQUIRED_CONNECTIONS,
} from './required-connections.ts'

interface Peer {
  readonly podSelector?: LabelSelector
  readonly namespaceSelector?: LabelSelector
  readonly ipBlock?: { readonly cidr: string; readonly except?: readonly string[] }
}

interface WrittenRule {
  readonly from?: readonly Peer[]
  readonly to?: readonly Peer[]
  readonly ports?: readonly { readonly protocol?: string; readonly port?: number | string; readonly endPort?: number }[]
}

/** A NetworkPolicy as the API server returns it, with `policyTypes` filled in. */
export interface NetworkPolicy extends KubeObject {
  readonly spec: {
    readonly podSelector?: LabelSelector
    readonly policyTypes?: readonly string[]
    readonly ingress?: readonly WrittenRule[]
    readonly egress?: readonly WrittenRule[]
  }
}

/** A rule for one peer. */
interface Rule extends Pick<WrittenRule, 'ports'> {
  readonly policy: NetworkPolicy
  readonly peer: Peer
}

/** The inputs that all connections share. */
export interface PolicyInputs extends ConnectionFacts {
  /** By namespace. */
  readonly policies: ReadonlyMap<string | undefined, readonly NetworkPolicy[]>
  /** The injected pods, one for each workload, and Hanse's other clients and servers. */
  readonly endpoints: readonly Endpoint[]
  /** Whether other datacenters are known to exist. */
  readonly isFederated: boolean
  /** Remembers which of a set of egress policies block a callee, because many workloads have the same set. */
  readonly blocking: Map<string, readonly Rule[]>
  /** The resource of a network plugin's own policies, if any may apply in the namespace. They are not evaluated. */
  readonly otherPoliciesIn: (namespace: string | undefined) => string | undefined
  /** Undefined if the namespace could not be read. */
  readonly labelsOf: (namespace: string) => Labels | undefined
}

type Labels = Readonly<Record<string, string>>

/** A connection that the policies of one of its ends block. */
interface Block {
  readonly direction: Direction
  readonly own: Endpoint
  readonly other: Endpoint
  readonly policies: readonly NetworkPolicy[]
  readonly ports: readonly Port[]
  /** Why the connection may work, or be unnecessary, after all. */
  readonly doubt: string
}

const ANY_POD: Peer = { namespaceSelector: {} }
const MESH_PORT = SIDECAR_PORTS.public
const NAME_LABEL = 'kubernetes.io/metadata.name'
const MAX_NAMED_WORKLOADS = 3

/** Kubernetes leaves undefined how policies treat a pod in the host network. */
function selecting(
  pod: MeshPod | undefined,
  direction: Direction,
  { policies }: PolicyInputs,
): readonly NetworkPolicy[] {
  if (pod === undefined || pod.spec.hostNetwork) return []
  return (policies.get(pod.metadata.namespace) ?? []).filter(
    ({ spec }) =>
      spec.policyTypes?.includes(direction === 'ingress' ? 'Ingress' : 'Egress') &&
      matchesLabelSelector(spec.podSelector ?? {}, pod.metadata.labels ?? {}),
  )
}

function isInRange(address: string, cidr: string): boolean {
  const [network = '', bits] = cidr.split('/')
  const family = isIPv6(network) ? 'ipv6' : 'ipv4'
  const range = new BlockList()
  range.addSubnet(network, Number(bits), family)
  return range.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
}

const blockContains = ({ cidr, except = [] }: NonNullable<Peer['ipBlock']>, address: string): boolean =>
  isInRange(address, cidr) && !except.some((each) => isInRange(address, each))

/** Of a namespace that could not be read, only the name is known, and any other label may match. */
function maySelectNamespace(selector: LabelSelector, name: string, { labelsOf }: PolicyInputs): boolean {
  const labels = labelsOf(name)
  if (labels) return matchesLabelSelector(selector, labels)
  const matchLabels = { [NAME_LABEL]: selector.matchLabels?.[NAME_LABEL] ?? name }
  const matchExpressions = (selector.matchExpressions ?? []).filter(({ key }) => key === NAME_LABEL)
  return matchesLabelSelector({ matchLabels, matchExpressions }, { [NAME_LABEL]: name })
}

/** An address range may contain any unknown address, which includes that of a DNS cache in front of cluster DNS. */
function mayMatch({ peer, policy }: Rule, { pod, party, isAnywhere }: Endpoint, inputs: PolicyInputs): boolean {
  const { ipBlock, namespaceSelector, podSelector = {} } = peer
  if (peer === ANY_POD || isAnywhere) return true
  if (ipBlock) {
    const addresses = pod?.status?.podIPs?.map(({ ip }) => ip) ?? (pod?.status?.podIP ? [pod.status.podIP] : [])
    // A node can connect from its address in an overlay network.
    const isUnknown = addresses.length === 0 || party === 'cluster-dns' || pod?.spec.hostNetwork === true
    return isUnknown || addresses.some((ip) => blockContains(ipBlock, ip))
  }
  if (pod === undefined) return false
  const { namespace = '', labels = {} } = pod.metadata
  const isInScope = namespaceSelector
    ? maySelectNamespace(namespaceSelector, namespace, inputs)
    : namespace === policy.metadata.namespace
  return isInScope && matchesLabelSelector(podSelector, labels)
}

/** Evaluates the policies of one end of a flow, for each endpoint at the other end. */
function blocksAt(own: Endpoint, direction: Direction, others: readonly Endpoint[], flow: Flow, inputs: PolicyInputs) {
  const policies = selecting(own.pod, direction, inputs)
  if (policies.length === 0 || (flow.need === 'some' && own.member)) return []
  const rules = rulesOf(policies, direction)
  const hostIP = own.pod?.status?.hostIP
  const otherPolicies = inputs.otherPoliciesIn(own.pod?.metadata.namespace)
  const blocks = others.flatMap((other): readonly (Block | undefined)[] => {
    const to = direction === 'ingress' ? own : other
    const wanted = flow.ports(inputs, to)
    if (other === own || wanted.length === 0) return []
    // A policy cannot block a pod's own node.
    const isOnNode = direction === 'ingress' && other.hosts?.length && other.hosts.every((host) => host === hostIP)
    if (isOnNode || (other.pod?.spec.hostNetwork && other.pod.status?.hostIP === hostIP)) return [undefined]
    const possible = rules.filter((rule) => mayMatch(rule, other, inputs))
    const hosts = direction === 'egress' ? (other.hosts ?? []) : []
    const matching = possible.filter(
      ({ peer: { ipBlock } }) => !ipBlock || hosts.length === 0 || hosts.some((host) => blockContains(ipBlock, host)),
    )
    const ports = wanted.filter((port) => !matching.some((rule) => admitsPort(rule, port, to.pod)))
    if (ports.every(({ isOptional }) => isOptional)) return [undefined]
    // Konnectivity agents and some load balancers forward connections from pods.
    const admitsProxies = ({ peer: { namespaceSelector } }: Rule) =>
      namespaceSelector !== undefined && maySelectNamespace(namespaceSelector, 'kube-system', inputs)
    const mayBeProxied =
      direction === 'ingress' &&
      other.pod === undefined &&
      ports.every((port) => rules.some((rule) => admitsProxies(rule) && admitsPort(rule, port, to.pod)))
    const doubts = [
      mayBeProxied && ', unless the connection comes through a pod in kube-system',
      flow.need === 'federation' && !inputs.isFederated && ', which matters once there are other datacenters',
      other.party === 'dns-cache' && ', unless the network plugin exempts connections to the node',
      // Kubernetes leaves undefined whether a range is compared before or after a Service's address is translated.
      ports.every((port) => possible.some((rule) => admitsPort(rule, port, to.pod))) &&
        ", unless the network plugin compares address ranges with the Service's address",
      otherPolicies && `, unless one of the ${otherPolicies} allows them`,
    ]
    const doubt = doubts.find(Boolean) || ''
    return [{ direction, own, other, policies, ports, doubt }]
  })
  return flow.need === 'some' && blocks.includes(undefined) ? [] : blocks.flatMap((block) => block ?? [])
}

/**
 * Reports the required connections that policies block, with one finding for each policy, direction and party.
 *
 * @param ofSidecars - whether to evaluate the connections of injected pods, or all others
 */
export function requiredConnectionFindings(inputs: PolicyInputs, ofSidecars: boolean): readonly Finding[] {
  const byParty = Map.groupBy(inputs.endpoints, ({ party }) => party)
  const blocks = REQUIRED_CONNECTIONS.flatMap(({ flows = [] }) => flows).flatMap((flow) => {
    const clients = flow.from
      .filter((party) => [party, flow.to].includes('sidecar') === ofSidecars)
      .flatMap((party) => byParty.get(party) ?? [])
      .filter((client) => flow.when?.(inputs, client) ?? true)
    const servers = byParty.get(flow.to) ?? []
    return [
      ...clients.flatMap((client) => blocksAt(client, 'egress', servers, flow, inputs)),
      ...servers.flatMap((server) => blocksAt(server, 'ingress', clients, flow, inputs)),
    ]
  })
  const groups = Map.groupBy(blocks, ({ policies, direction, own, doubt }) =>
    [policies.slice(0, 1).map(namespacedNameOf), direction, own.party, doubt].join(),
  )
  return [...groups.values()].flatMap((group) => describeBlocks(group, inputs))
}

const distinct = <T>(values: readonly T[]): readonly T[] => [
  ...new Map(values.map((value) => [JSON.stringify(value), value])).values(),
]

function nameEndpoints(endpoints: readonly Endpoint[]): string {
  const names = distinct(
    endpoints.map(({ party, member }) => (member ? describeWorkload(member.pod) : PARTY_NAMES[party])),
  )
  const more = names.length - MAX_NAMED_WORKLOADS
  return `${names.slice(0, MAX_NAMED_WORKLOADS).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/** The labels that all pods of an endpoint's party have. */
function partyLabels({ party }: Endpoint, { settings }: PolicyInputs): Labels {
  if (party === 'sidecar') return { [INJECTED_METADATA_KEYS.status]: INJECTED_STATUS }
  return party === 'cluster-dns'
    ? { 'k8s-app': 'kube-dns' }
    : { app: 'consul', release: settings.release, component: party }
}

/** The peer that matches an endpoint's party. No peer is known to match an address outside the pod network. */
function peerOf(endpoint: Endpoint, inputs: PolicyInputs): readonly Peer[] {
  const { pod, member } = endpoint
  if (pod === undefined || pod.spec.hostNetwork) return []
  if (member)
    return [
      { ...ANY_POD, podSelector: { matchExpressions: [{ key: INJECTED_METADATA_KEYS.status, operator: 'Exists' }] } },
    ]
  const namespaceSelector = { matchLabels: { [NAME_LABEL]: pod.metadata.namespace ?? '' } }
  return [{ namespaceSelector, podSelector: { matchLabels: partyLabels(endpoint, inputs) } }]
}

function writeRule(
  direction: Direction,
  peers: readonly Peer[],
  ports: readonly Omit<Port, 'isOptional'>[],
): WrittenRule {
  return { ...(peers.length > 0 && { [direction === 'ingress' ? 'from' : 'to']: peers }), ports }
}

function describeBlocks(blocks: readonly Block[], inputs: PolicyInputs): readonly Finding[] {
  const [first] = blocks
  const policy = first?.policies[0]
  if (first === undefined || policy === undefined) return []
  const { direction, own, doubt } = first
  const parties = [...Map.groupBy(blocks, ({ other }) => other.party).values()].map((group) => ({
    others: group.map(({ other }) => other),
    ports: distinct(group.flatMap(({ ports }) => ports.map(({ isOptional: _, ...port }) => port))),
  }))
  const namePort = ({ protocol, port }: Port) => (port === undefined ? protocol : `${protocol} ${port}`)
  const listed = parties.map(({ others, ports }) => `${nameEndpoints(others)} (${ports.map(namePort).join(', ')})`)
  const [here, there] = direction === 'ingress' ? ['to', 'from'] : ['from', 'to']
  const rules = parties.map(({ others, ports }) => {
    const peers = others.map((other) => peerOf(other, inputs))
    return writeRule(direction, peers.some(({ length }) => length === 0) ? [] : distinct(peers.flat()), ports)
  })
  const wide = rules.filter((rule) => !(there in rule))
  const isAnyPort = wide.some(({ ports }) => ports?.some(({ port }) => port === undefined))
  const caution = `; a rule without "${there}" allows every address${isAnyPort ? ' and port' : ''}, so narrow it if you can`
  const { namespace, name } = inputs.settings
  const ofChart = inputs.policies.get(namespace)?.some(({ metadata }) => metadata.name === `${name}-controller`)
  const hasValue = direction === 'ingress' && policy.metadata.namespace === namespace && !own.member && !ofChart
  const names = new Set(blocks.flatMap(({ policies }) => policies.map(namespacedNameOf)))
  return [
    {
      level: levelOf(doubt === ''),
      what: [...names].map((each) => `NetworkPolicy ${each}`).join(', '),
      text: `blocks connections ${here} ${nameEndpoints(blocks.map((each) => each.own))} ${there} ${listed.join(` and ${there} `)}${doubt}`,
      hint: `${hasValue ? 'set the Helm value global.networkPolicy.enabled=true, or ' : ''}apply this policy, which has the missing rules${wide.length > 0 ? caution : ''}`,
      manifest: allowingPolicy(policy, partyLabels(own, inputs), direction, rules),
    },
  ]
}

const levelOf = (isCertain: boolean): Finding['level'] => (isCertain ? 'problem' : 'warning')

const levelAt = ({ namespace }: Member, isCertain: boolean, inputs: PolicyInputs): Finding['level'] =>
  levelOf(isCertain && inputs.otherPoliciesIn(namespace) === undefined)

/**
 * Reports the rules that allow a port of an application, but not the port to which its sidecar moves the calls.
 *
 * @param outsidePorts - the ports of callers outside the mesh, whose rules need no change
 */
export function movedPortFindings(
  member: Member,
  outsidePorts: readonly number[],
  inputs: PolicyInputs,
): readonly Finding[] {
  return [...ingressFindings(member, outsidePorts, inputs), ...egressFindings(member, inputs)]
}

function* ingressFindings(member: Member, outsidePorts: readonly number[], inputs: PolicyInputs) {
  const rules = rulesOf(selecting(member.pod, 'ingress', inputs), 'ingress')
  const workload = describeWorkload(member.pod)
  const isClosed = !rules.some((rule) => allowsPort(rule, MESH_PORT))
  const { metrics } = member.options
  if (metrics.enabled && rules[0] && !rules.some((rule) => allowsPort(rule, metrics.port))) {
    const text = `blocks scrapes of ${workload} on port ${metrics.port}`
    yield missingPort({ ...rules[0], peer: { namespaceSelector: {} } }, 'ingress', metrics.port, text)
  }
  for (const rule of rules) {
    const called = calledPorts(rule, member).filter(
      (port) => isClosed || !rule.peer.namespaceSelector || !outsidePorts.includes(port),
    )
    if (called.length > 0 && !rule.peer.ipBlock && !allowsPeer(rules, rule.peer, MESH_PORT)) {
      // The rule may be meant for callers outside the mesh.
      const isCertain = inputs.endpoints.some(
        (caller) =>
          caller.member !== undefined &&
          caller.pod !== member.pod &&
          inputs.labelsOf(caller.member.namespace) !== undefined &&
          mayMatch(rule, caller, inputs) &&
          !rules.some((each) => allowsPort(each, MESH_PORT) && mayMatch(each, caller, inputs)),
      )
      const text = `blocks calls from the mesh to ${workload}, which arrive on port ${MESH_PORT}`
      const finding = missingPort(rule, 'ingress', MESH_PORT, text, levelAt(member, isCertain, inputs))
      yield {
        ...finding,
        hint: `${finding.hint}; the port carries the calls to all ports, which intentions then restrict`,
      }
    }
    for (const { kind, port, listenerPort } of member.options.listeners) {
      if (kind !== 'scrape' || !allowsPort(rule, port, member) || rules.some((each) => allowsPort(each, listenerPort)))
        continue
      const text = `blocks scrapes of ${workload}, which move from port ${port} to ${listenerPort}`
      yield missingPort(rule, 'ingress', listenerPort, text)
    }
  }
}

function* egressFindings(member: Member, inputs: PolicyInputs) {
  const policies = selecting(member.pod, 'egress', inputs)
  if (policies.length === 0) return
  const rules = rulesOf(policies, 'egress')
  const findBlocking = () =>
    inputs.endpoints.flatMap((endpoint) => {
      const callee = endpoint.member
      if (callee === undefined) return []
      const own = rules.filter((rule) => mayMatch(rule, endpoint, inputs))
      if (own.some((each) => allowsPort(each, MESH_PORT))) return []
      return own.find((each) => calledPorts(each, callee).length > 0) ?? []
    })
  const key = policies.map(namespacedNameOf).join()
  const found = inputs.blocking.get(key) ?? [...new Set(findBlocking())]
  inputs.blocking.set(key, found)
  for (const rule of found) {
    // A rule for all addresses, or for a range, may be meant for destinations outside the mesh.
    const isCertain = rule.peer !== ANY_POD && !rule.peer.ipBlock && inputs.labelsOf(member.namespace) !== undefined
    const text = `blocks calls from ${describeWorkload(member.pod)} to the mesh, which go to port ${MESH_PORT}`
    yield missingPort(rule, 'egress', MESH_PORT, text, levelAt(member, isCertain, inputs))
  }
}

const missingPort = (
  { policy, peer }: Rule,
  direction: Direction,
  port: number,
  text: string,
  level: Finding['level'] = 'warning',
): Finding => ({
  level,
  what: `NetworkPolicy ${namespacedNameOf(policy)}`,
  text,
  hint: `add TCP port ${port} to the ${direction} rule, or apply this policy`,
  manifest: allowingPolicy(policy, {}, direction, [writeRule(direction, [peer], [{ protocol: 'TCP', port }])]),
})

const rulesOf = (policies: readonly NetworkPolicy[], direction: Direction): readonly Rule[] =>
  policies.flatMap((policy) =>
    (policy.spec[direction] ?? []).flatMap(({ from = [], to = [], ports = [] }) =>
      (from.length + to.length === 0 ? [ANY_POD] : [...from, ...to]).map((peer) => ({ policy, peer, ports })),
    ),
  )

/** The ports behind a pod's Services that a rule allows, and that move to the sidecar's port. */
const calledPorts = (rule: Rule, callee: Member): readonly number[] =>
  callee.ports
    .map(({ target }) => target)
    .filter(
      (port) => (!callee.options.transparentProxy || isIntercepted(callee, port)) && allowsPort(rule, port, callee),
    )

/** @param pod - resolves the names of ports */
const admitsPort = ({ ports = [] }: Rule, wanted: Port, pod?: MeshPod): boolean =>
  ports.length === 0 ||
  ports.some(({ protocol = 'TCP', port, endPort }) => {
    if (protocol !== wanted.protocol) return false
    if (typeof port === 'string') return pod !== undefined && isNamedPort(pod, port, wanted)
    return port === undefined || wanted.port === undefined || (wanted.port >= port && wanted.port <= (endPort ?? port))
  })

const isNamedPort = ({ spec }: MeshPod, wantedName: string, { port }: Port): boolean =>
  [...spec.containers, ...(spec.initContainers ?? [])].some(({ ports }) =>
    ports?.some(({ name, containerPort }) => name === wantedName && containerPort === port),
  )

const allowsPort = (rule: Rule, port: number, callee?: Member): boolean =>
  admitsPort(rule, { protocol: 'TCP', port }, callee?.pod)

const selectsAll = ({ matchLabels = {}, matchExpressions = [] }: LabelSelector = {}): boolean =>
  Object.keys(matchLabels).length + matchExpressions.length === 0

/** Whether a rule for the same peer, or for an evidently wider one, allows a port. */
const allowsPeer = (rules: readonly Rule[], peer: Peer, port: number): boolean =>
  rules.some((rule) => {
    const { ipBlock, namespaceSelector, podSelector } = rule.peer
    const hasNamespaces =
      isDeepStrictEqual(namespaceSelector, peer.namespaceSelector) ||
      (namespaceSelector !== undefined && selectsAll(namespaceSelector))
    const hasPods = selectsAll(podSelector) || isDeepStrictEqual(podSelector, peer.podSelector)
    return !ipBlock && hasNamespaces && hasPods && allowsPort(rule, port)
  })
