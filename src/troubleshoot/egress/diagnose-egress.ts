/**
 * Diagnoses a call that leaves the mesh: whether the caller's sidecar recognizes a Destination, and whether a terminating
 * gateway serves it. No I/O.
 */
import { foldCase } from '#base'
import type { NodeService, ProxyNack, ProxyStatus } from '#codec'
import {
  destinationNamespaceOf,
  findMatchWarnings,
  findOriginationWarnings,
  linksToDestination,
  sidecarPodNamespace,
} from '#mesh'
import { diagnoseFailedQuery } from '../diagnose-service.ts'
import { healthyInstancesOf } from '../diagnose-target.ts'
import { type CallFacts, fetchedValueOr, type TargetFacts } from '../facts.ts'
import { brokenHop, doubted, type HopDiagnosis, observed, unknownHop, warningHop, workingHop } from '../hop.ts'
import type { DestinationFacts, OutsideAddress } from './egress-facts.ts'

/** Whether a text has a name or an address as a whole, and not as a part of a longer one. */
function mentions(text: string, word: string): boolean {
  const escaped = word.replaceAll(/\W/g, '\\$&')
  return new RegExp(String.raw`(?<![\w.*-])${escaped}(?![\w/-]|\.\w)`, 'i').test(text)
}

/** Returns the problems of a proxy that concern a Destination. A server reports what it cannot configure like a NACK. */
export function problemsWith(
  { entry }: Pick<DestinationFacts, 'entry'>,
  { Refusals }: ProxyStatus,
): readonly ProxyNack[] {
  const own = foldCase(entry.Name)
  return (Refusals ?? []).filter(({ Names, Reason }) => {
    // Two namespaces may have the same address, so a named service decides.
    const service = /\bservice "([^"]+)"/.exec(Reason)?.[1]
    if (service !== undefined) return foldCase(service) === own
    const hasAddress = entry.Destination?.Addresses?.some((each) => mentions(Reason, each))
    return hasAddress || Names?.some((name) => foldCase(name).includes(`.${own}.default.`))
  })
}

/** Checks that the caller's sidecars route the Destination's addresses. */
export function diagnoseDestination(
  { question: { source }, caller }: CallFacts,
  external: DestinationFacts,
  sidecars: readonly NodeService[],
): readonly HopDiagnosis[] {
  const { entry, dialedPort, callerMode } = external
  const { Name, Destination } = entry
  if (sidecars.some(({ Proxy: { Mode } }) => (Mode || callerMode) !== 'transparent')) {
    const text = `${Name} is a Destination, which needs transparent proxy, but a sidecar of ${source} is not in that mode`
    const Hint =
      'enable transparent proxy, or register the external service in the catalog and use an explicit upstream'
    return [brokenHop('destination', text, { Hint })]
  }
  const namespace = destinationNamespaceOf(entry)
  if (namespace !== '' && sidecars.some((each) => sidecarPodNamespace(each) !== namespace)) {
    const text = `the Destination ${Name} applies only to the pods of namespace "${namespace}", and ${source} runs elsewhere`
    return [
      brokenHop('destination', text, { Hint: "declare the addresses in the caller's namespace, or in the release's" }),
    ]
  }
  if (dialedPort !== 0 && dialedPort !== Destination?.Port)
    return [brokenHop('destination', `the Destination ${Name} has port ${Destination?.Port}, not ${dialedPort}`)]
  if (external.bypass) return [warningHop('destination', external.bypass)]
  // Only the application knows its protocol, and which of the addresses it dials.
  const reported = (fetchedValueOr(caller.proxies, undefined)?.Proxies ?? []).flatMap((proxy) =>
    problemsWith(external, proxy).map(({ Reason }) =>
      observed(unknownHop('destination', `the sidecar of ${source} reports: ${Reason}`)),
    ),
  )
  const unresolved = external.problems
    .filter((text) => Destination?.Addresses?.some((each) => mentions(text, each)))
    .map((text) => observed(unknownHop('destination', text)))
  const limited = findMatchWarnings(entry).map((text) => unknownHop('destination', text))
  const doubts = [...reported, ...unresolved, ...limited]
  const [first, ...more] = Destination?.Addresses ?? []
  const addresses = `${first}${more.length > 0 ? ` and ${more.length} more` : ''}`
  const text = `the sidecar of ${source} routes port ${Destination?.Port} of ${addresses} to the Destination ${Name}`
  return doubts.length > 0 ? doubts : [workingHop('destination', text)]
}

/** Checks that a healthy terminating gateway serves the Destination. */
export function diagnoseTerminatingGateways(external: DestinationFacts, end: TargetFacts): readonly HopDiagnosis[] {
  const { entry, gatewayEntries, gatewayProxies, isPartial } = external
  const { Name } = entry
  const { chosen, target } = end
  const links = linksToDestination(Name, gatewayEntries)
  if (!('value' in chosen)) return [diagnoseFailedQuery('gateway', `the terminating gateways of ${Name}`, chosen)]
  if (links.length === 0 && !isPartial) {
    const Hint = `list "${Name}" in the services of a terminating gateway; "*" does not include Destinations`
    return [brokenHop('gateway', `no terminating gateway links ${Name}`, { Hint })]
  }
  const names = links.map(({ gateway }) => `"${gateway}"`).join(', ')
  const healthy = healthyInstancesOf(end).filter(({ Service }) => Service?.Kind === 'terminating-gateway')
  if (healthy.length === 0) {
    if (isPartial || chosen.isPartial)
      return [unknownHop('gateway', `no healthy terminating gateway of ${Name} is visible with this token`)]
    const text = `the terminating gateway ${names} has no healthy instance in ${target.Datacenter}`
    return [observed(brokenHop('gateway', text, { Hint: 'start the gateway, or fix what its checks report' }))]
  }
  const states = healthy.map(({ Node, Service }) => {
    const who = `the terminating gateway "${Service?.Service}"`
    const proxy = gatewayProxies.find((each) => each.ID === Service?.ID && each.Node === Node?.Node)
    if (!proxy)
      return unknownHop('gateway', `no server is known to configure ${who} on node ${Node?.Node}`, {
        Command: 'hanse connect status',
      })
    const [problem] = problemsWith(external, proxy)
    if (problem) {
      // The gateway may still serve the other addresses.
      const isAll =
        !external.hasSeveralAddresses || entry.Destination?.Addresses?.every((each) => mentions(problem.Reason, each))
      return observed((isAll ? brokenHop : unknownHop)('gateway', `${who} reports: ${problem.Reason}`))
    }
    return observed(workingHop('gateway', `${who} is healthy, and links ${Name}`))
  })
  return [
    ...states,
    ...links.flatMap(({ link }) => [
      ...findOriginationWarnings(entry, link).map((text) => unknownHop('gateway', text)),
    ]),
  ]
}

/** Says what happens to a connection to an address that no Destination routes. */
export function diagnoseOutsideAddress({ question }: CallFacts, { blockedBy, doubt }: OutsideAddress): HopDiagnosis {
  const { source, destination, port } = question
  const none = `no Destination that ${source} may call has ${destination}${port === 0 ? '' : ` on port ${port}`}`
  const Hint =
    'declare the address as a Destination, link that to a terminating gateway, and allow the call with an intention'
  if (blockedBy)
    return doubted(
      brokenHop('destination', `${blockedBy} blocks connections that leave the mesh, and ${none}`, { Hint }),
      doubt,
    )
  const effect =
    blockedBy === undefined
      ? "this token may not read whether the caller's namespace blocks connections that leave the mesh"
      : `the connection bypasses terminating gateways and intentions${doubt && `, although ${doubt}`}`
  return unknownHop('destination', `${none}: ${effect}`, { Hint })
}
