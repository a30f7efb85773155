/**
 * Finds the NetworkPolicies that allow a connection without the mesh, but block it with the mesh. No I/O.
 *
 * A sidecar changes ports but not addresses: calls between pods go to the sidecar's port, and each sidecar connects to
 * the servers.
 */
import { isDeepStrictEqual } from 'node:util'
import { SIDECAR_PORTS } from '#base'
import {
  type ControllerSettings,
  GRPC_PORT,
  hasExternalServers,
  type KubeObject,
  matchesLabelSelector,
  namespacedNameOf,
} from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { describeWorkload, isIntercepted, type Member } from './members.ts'
import { containerPortsOf, type LabelSelector } from './outside-callers.ts'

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

/** The inputs that all pods of a namespace share. */
export interface PolicyInputs {
  readonly policies: readonly NetworkPolicy[]
  /** The pods that might be called, one for each workload. */
  readonly callees: readonly Member[]
  /** Remembers which of a set of egress policies block a callee, because many workloads have the same set. */
  readonly blocking: Map<string, ReadonlySet<NetworkPolicy>>
  readonly settings: ControllerSettings
  readonly labelsOf: (namespace: string) => Readonly<Record<string, string>>
}

const ANY_POD: Peer = { namespaceSelector: {} }
const MESH_PORT = SIDECAR_PORTS.public

/** @param outsidePorts - the ports of callers outside the mesh, whose rules need no change */
export function networkPolicyFindings(
  member: Member,
  outsidePorts: readonly number[],
  inputs: PolicyInputs,
): readonly Finding[] {
  const selecting = (type: string) =>
    inputs.policies.filter(
      ({ spec }) =>
        spec.policyTypes?.includes(type) &&
        matchesLabelSelector(spec.podSelector ?? {}, member.pod.metadata.labels ?? {}),
    )
  return [
    ...ingressFindings(member, rulesOf(selecting('Ingress'), 'ingress'), outsidePorts),
    ...egressFindings(member, selecting('Egress'), inputs),
  ]
}

function* ingressFindings(member: Member, rules: readonly Rule[], outsidePorts: readonly number[]) {
  const workload = describeWorkload(member.pod)
  const isClosed = !rules.some((rule) => allowsPort(rule, MESH_PORT))
  const { metrics } = member.options
  if (metrics.enabled && rules[0] && !rules.some((rule) => allowsPort(rule, metrics.port))) {
    const hint = `add TCP port ${metrics.port} to the ingress rule`
    yield warning(rules[0].policy, `blocks scrapes of ${workload} on port ${metrics.port}`, hint)
  }
  for (const rule of rules) {
    const called = calledPorts(rule, member).filter(
      (port) => isClosed || !rule.peer.namespaceSelector || !outsidePorts.includes(port),
    )
    if (called.length > 0 && !rule.peer.ipBlock && !allowsPeer(rules, rule.peer, MESH_PORT)) {
      const hint = `add TCP port ${MESH_PORT} to the ingress rule; it carries the calls to all ports, which intentions then restrict`
      yield warning(rule.policy, `blocks calls from the mesh to ${workload}, which arrive on port ${MESH_PORT}`, hint)
    }
    for (const { kind, port, listenerPort } of member.options.listeners) {
      if (kind !== 'scrape' || !allowsPort(rule, port, member) || rules.some((each) => allowsPort(each, listenerPort)))
        continue
      yield warning(
        rule.policy,
        `blocks scrapes of ${workload}, which move from port ${port} to ${listenerPort}`,
        `add TCP port ${listenerPort} to the ingress rule`,
      )
    }
  }
}

function* egressFindings(
  member: Member,
  policies: readonly NetworkPolicy[],
  { callees, blocking, settings, labelsOf }: PolicyInputs,
) {
  if (policies[0] === undefined) return
  const workload = describeWorkload(member.pod)
  const rules = rulesOf(policies, 'egress')
  const towards = (namespace: string, labels: Readonly<Record<string, string>> = {}) =>
    rules.filter(({ peer: { ipBlock, namespaceSelector, podSelector = {} } }) => {
      if (ipBlock) return ipBlock.cidr.endsWith('/0') && !ipBlock.except?.length
      const isInScope = namespaceSelector
        ? matchesLabelSelector(namespaceSelector, labelsOf(namespace))
        : namespace === member.namespace
      return isInScope && matchesLabelSelector(podSelector, labels)
    })
  const isExternal = hasExternalServers(settings)
  // No selector matches external servers. Their addresses change, so any address range is taken to contain them.
  const toServers = isExternal
    ? rules.filter(({ peer }) => peer === ANY_POD || peer.ipBlock)
    : towards(settings.namespace, { app: 'consul', component: 'server', release: settings.release })
  const ports = [settings.servers.port, isExternal ? settings.externalServers.grpcPort : GRPC_PORT]
  if (!ports.every((port) => toServers.some((rule) => allowsPort(rule, port)))) {
    const where = isExternal ? 'of the external servers, with an ipBlock' : `in namespace ${settings.namespace}`
    const hint = `allow egress to TCP ports ${ports.join(' and ')} ${where}; docs/get-started/requirements.md lists the ports of gateways`
    yield warning(
      policies[0],
      `has no rule that lets ${workload} reach the Hanse servers, without which its pods cannot start`,
      hint,
    )
  }
  const findBlocking = () =>
    callees.flatMap((callee) => {
      const own = towards(callee.namespace, callee.pod.metadata.labels)
      if (own.some((each) => allowsPort(each, MESH_PORT))) return []
      return own.find((each) => calledPorts(each, callee).length > 0)?.policy ?? []
    })
  const key = policies.map(namespacedNameOf).join()
  const found = blocking.get(key) ?? new Set(findBlocking())
  blocking.set(key, found)
  for (const policy of found) {
    yield warning(
      policy,
      `blocks calls from ${workload} to the mesh, which go to port ${MESH_PORT}`,
      `add TCP port ${MESH_PORT} to the egress rule`,
    )
  }
}

const warning = (policy: NetworkPolicy, text: string, hint: string): Finding => ({
  level: 'warning',
  what: `NetworkPolicy ${namespacedNameOf(policy)}`,
  text,
  hint,
})

const rulesOf = (policies: readonly NetworkPolicy[], direction: 'ingress' | 'egress'): readonly Rule[] =>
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

/** @param callee - resolves the names of ports */
const allowsPort = ({ ports = [] }: Rule, wanted: number, callee?: Member): boolean =>
  ports.length === 0 ||
  ports.some(({ protocol = 'TCP', port, endPort }) => {
    if (protocol !== 'TCP') return false
    if (typeof port === 'string') return callee !== undefined && containerPortsOf(callee, port).includes(wanted)
    return port === undefined || (wanted >= port && wanted <= (endPort ?? port))
  })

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
