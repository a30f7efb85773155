/**
 * Validates a config entry write against everything that depends on the entry: discovery chains that reach the service,
 * its L7 intentions, and the gateways that expose it. A write that would leave any of them invalid is rejected.
 */
import { canonicalHost, formatHostPort, HanseError, isWildcardName, ObjectIdentityMemo } from '#base'
import {
  type CompiledDiscoveryChain,
  type ConfigEntry,
  type ConfigEntryKind,
  configEntryName,
  type IngressGateway,
} from '#codec'
import { compileServiceChain, declaredL7Ports } from '../chains/port-chains.ts'
import { inheritsProtocol, withoutInheritedProtocols } from '../chains/service-protocol.ts'
import { destinationNamespaceOf } from '../destinations.ts'
import { meshError } from '../errors.ts'
import { findIntentionSizeProblems } from '../intentions/size.ts'
import { isL7Protocol } from '../names.ts'
import { findProblemIntroducedByWrite } from './consul-validation.ts'
import { deepFreeze } from './deep-freeze.ts'
import { addressRangeOf, mayCompete, sortedRangesOf } from './destination-ranges.ts'
import { findEntrySizeProblem } from './entry-size.ts'
import { type ConfigEntryChange, type ConfigEntrySource, overlayConfigEntryChange } from './entry-source.ts'
import { findIntroducedEnvoyProblem } from './envoy/new-problems.ts'
import { findGatewaySizeProblem } from './gateway-writes.ts'
import { normalizeAndHashEntry } from './normalize.ts'
import { findUnenforceableProtections } from './unenforceable.ts'
import { validateEntry } from './validate.ts'

/** The entry kinds that discovery chains are compiled from. */
const CHAIN_KINDS: ReadonlySet<ConfigEntryKind> = new Set([
  'service-defaults',
  'service-resolver',
  'service-router',
  'service-splitter',
])

/**
 * Validates a write against the existing config entries.
 *
 * @param datacenter - the datacenter that stores the entries; chains are compiled for it
 * @param findTolerated - lists the problems of the normalized entry that do not cause a rejection
 * @returns the entry to store: normalized, with its hash
 * @throws HanseError ENTRY_INVALID, CHAIN_INVALID, CHAIN_TOO_LARGE
 */
export function validateConfigEntryWrite(
  source: ConfigEntrySource,
  entry: ConfigEntry,
  datacenter: string,
  findTolerated?: (entry: ConfigEntry) => Iterable<string>,
): ConfigEntry {
  const stored = deepFreeze(normalizeAndHashEntry(entry))
  validateEntry(stored)
  checkPermissive(source, stored)
  const change = { kind: stored.Kind, name: configEntryName(stored), entry: stored }
  const problem =
    findEntrySizeProblem(stored, source.get(change.kind, change.name)) ??
    findProblemIntroducedByWrite(source, overlayConfigEntryChange(source, change), change) ??
    findIntroducedEnvoyProblem(stored, source.get(change.kind, change.name), datacenter, findTolerated?.(stored)) ??
    takeoverProblem(source, stored)
  if (problem !== undefined) throw meshError('ENTRY_INVALID', { problem, kind: change.kind, name: change.name })
  validateConfigEntryChange(source, change, datacenter)
  return stored
}

/**
 * Returns why a write would have rejected a valid entry that is among `all`, apart from its size, its discovery chains
 * and the protections that close what they guard.
 */
export function findProblemInUse(all: ConfigEntrySource, entry: ConfigEntry, datacenter: string): string | undefined {
  const place = { kind: entry.Kind, name: configEntryName(entry) }
  const without = overlayConfigEntryChange(all, { ...place, entry: undefined })
  return (
    findProblemIntroducedByWrite(without, all, place) ??
    findIntroducedEnvoyProblem(entry, undefined, datacenter, [
      ...findIntentionSizeProblems(entry),
      ...findUnenforceableProtections(entry),
    ])
  )
}

/**
 * Detects a write that would hijack another service's destination address. Several service-defaults entries may list
 * the same address. If a downstream service may call all of those services, its traffic goes to the service with the
 * oldest entry. An older entry therefore must not add an address that a newer entry already lists.
 *
 * Among addresses that only overlap, the most specific one wins whatever its age, so that is no takeover.
 */
function takeoverProblem(source: ConfigEntrySource, entry: ConfigEntry): string | undefined {
  if (entry.Kind !== 'service-defaults' || entry.Destination === null) return undefined
  const before = source.get(entry.Kind, entry.Name)
  if (before === undefined) return undefined
  const { Addresses, Port } = entry.Destination
  const staysInScope = ['', destinationNamespaceOf(entry)].includes(destinationNamespaceOf(before))
  const earlier = staysInScope && before.Destination?.Port === Port ? before.Destination.Addresses : null
  const added = new Set(Addresses?.map(addressRangeOf))
  for (const address of earlier ?? []) added.delete(addressRangeOf(address))
  if (added.size === 0) return undefined
  const taken = source
    .all(entry.Kind)
    .filter((each) => each.Name !== before.Name && each.CreateIndex >= before.CreateIndex && mayCompete(entry, each))
    .find((each) => sortedRangesOf(each).some((range) => added.has(range)))
    ?.Destination?.Addresses?.find((address) => added.has(addressRangeOf(address)))
  const place = taken && formatHostPort(canonicalHost(taken), Port)
  return place && `Destination.Addresses: ${JSON.stringify(place)} is the destination of another service`
}

/** Validates the deletion of an entry. Deleting an entry that does not exist is allowed. */
export function validateConfigEntryDelete(
  source: ConfigEntrySource,
  kind: ConfigEntryKind,
  name: string,
  datacenter: string,
): void {
  if (source.get(kind, name) !== undefined)
    validateConfigEntryChange(source, { kind, name, entry: undefined }, datacenter)
}

/** Rejects `MutualTLSMode=permissive` unless the `mesh` config entry allows it. */
function checkPermissive(source: ConfigEntrySource, entry: ConfigEntry): void {
  if (entry.Kind !== 'proxy-defaults' && entry.Kind !== 'service-defaults') return
  if (entry.MutualTLSMode !== 'permissive' || source.get('mesh', 'mesh')?.AllowEnablingPermissiveMutualTLS) return
  throw meshError('ENTRY_INVALID', {
    problem:
      'cannot set MutualTLSMode=permissive because AllowEnablingPermissiveMutualTLS is not enabled in the mesh config entry',
    kind: entry.Kind,
    name: entry.Name,
  })
}

/** Validates the entries that depend on a change. @throws HanseError ENTRY_INVALID, CHAIN_INVALID, CHAIN_TOO_LARGE */
export function validateConfigEntryChange(
  before: ConfigEntrySource,
  change: ConfigEntryChange,
  datacenter: string,
): void {
  checkDependents(before, change, datacenter)
  const [server] = before.serversWithoutInheritance ?? []
  // Consul would stop replicating, and an earlier release would fail the calls.
  const failure = server && failureOf(() => checkDependents(withoutInheritedProtocols(before), change, datacenter))
  if (!failure) return
  const problem = `${failure.message}: ${server} may read a service-defaults without Protocol as "tcp", so set Protocol there`
  throw meshError('ENTRY_INVALID', { problem, kind: change.kind, name: change.name })
}

function checkDependents(before: ConfigEntrySource, change: ConfigEntryChange, datacenter: string): void {
  const after = overlayConfigEntryChange(before, change)
  const protocolOf = protocolsIn(after, datacenter, before)
  // A port can lose its protocol at any time. That must not block an edit, which may add a deny.
  if (change.kind === 'service-intentions' && !hasPermissions(before, change.name))
    checkIntentions(after, change.name, protocolOf)
  if (change.kind === 'ingress-gateway') checkIngress(after, change.name, undefined, protocolOf, datacenter)
  const services = affectedServices(before, after, change)
  if (services.length > 0) checkServices(before, change, services, protocolOf, datacenter)
  const problem = findGatewaySizeProblem(before, change, new Set(services), datacenter)
  if (problem !== undefined) throw meshError('ENTRY_INVALID', { problem, kind: change.kind, name: change.name })
}

function checkServices(
  before: ConfigEntrySource,
  change: ConfigEntryChange,
  services: readonly string[],
  protocolOf: ProtocolOf,
  datacenter: string,
): void {
  const after = overlayConfigEntryChange(before, change)
  const protocolBefore = protocolsIn(before, datacenter)
  /**
   * Runs a check, but ignores a failure that also occurred before the change. An entry that was already invalid when it
   * was restored or replicated must not block writes to other entries.
   */
  const rejectNewFailure = (check: (source: ConfigEntrySource, protocols: ProtocolOf) => void) => {
    const failure = failureOf(() => check(after, protocolOf))
    if (failure && failure.message !== failureOf(() => check(before, protocolBefore))?.message) throw failure
  }
  if (CHAIN_KINDS.has(change.kind) && change.entry) protocolOf(change.name)
  for (const service of services) {
    rejectNewFailure((source, protocols) => {
      protocols(service)
      checkIntentions(source, service, protocols)
    })
  }
  const changed = new Set(services)
  for (const gateway of after.all('ingress-gateway')) {
    for (const service of listenerProtocolsOf(gateway).keys()) {
      if (!changed.has(service)) continue
      rejectNewFailure((source, protocols) => checkIngress(source, gateway.Name, service, protocols, datacenter))
    }
  }
}

/** Returns the services whose chains a change may alter. */
function affectedServices(before: ConfigEntrySource, after: ConfigEntrySource, { kind, name }: ConfigEntryChange) {
  if (kind === 'proxy-defaults') return allServices(after)
  if (kind !== 'terminating-gateway') return CHAIN_KINDS.has(kind) ? dependents(after, [name]) : []
  const names = after.all('service-defaults').map(({ Name }) => Name)
  const changed = names.filter((each) => inheritsProtocol(before, each) !== inheritsProtocol(after, each))
  return dependents(after, changed)
}

function failureOf(check: () => void): HanseError | undefined {
  try {
    check()
    return undefined
  } catch (thrown) {
    if (thrown instanceof HanseError) return thrown
    throw thrown
  }
}

/**
 * Returns a memoized function that looks up a service's protocol. The function compiles the service's discovery chain,
 * so it throws if the chain is invalid.
 *
 * @param before - a chain that exceeds the size limit of a write in these entries may continue to
 */
function protocolsIn(source: ConfigEntrySource, datacenter: string, before = source): ProtocolOf {
  const protocols = new Map<string, string>()
  const compile = (service: string): CompiledDiscoveryChain => {
    const request = { service, datacenter, trustDomain: '' }
    try {
      return compileServiceChain(source, { ...request, isWrite: true })
    } catch (error) {
      if (!meshError.is(error, 'CHAIN_TOO_LARGE')) throw error
      const earlier = failureOf(() => compileServiceChain(before, { ...request, isWrite: true }))
      if (earlier?.message !== error.message) throw error
      return compileServiceChain(source, request)
    }
  }
  return (service) => protocols.getOrInsertComputed(service, () => compile(service).Protocol)
}

/** Maps each service to the services whose entries reference it. */
function referencedBy(source: ConfigEntrySource): Map<string, Set<string>> {
  const users = new Map<string, Set<string>>()
  const note = (user: string, named: string | undefined) => {
    if (named === undefined || named === '' || named === user) return
    const known = users.get(named) ?? new Set<string>()
    users.set(named, known.add(user))
  }
  for (const { Name, Routes } of source.all('service-router')) {
    for (const { Destination } of Routes ?? []) note(Name, Destination?.Service)
  }
  for (const { Name, Splits } of source.all('service-splitter')) {
    for (const { Service } of Splits ?? []) note(Name, Service)
  }
  for (const { Name, Redirect, Failover } of source.all('service-resolver')) {
    note(Name, Redirect?.Service)
    for (const { Service, Targets } of Object.values(Failover ?? {})) {
      note(Name, Service)
      for (const target of Targets ?? []) note(Name, target.Service)
    }
  }
  return users
}

/** Returns the services, followed by all services whose chains may reach them. */
function dependents(source: ConfigEntrySource, services: readonly string[]): string[] {
  const users = referencedBy(source)
  const found = new Set(services)
  for (const next of found) for (const user of users.get(next) ?? []) found.add(user)
  return [...services, ...[...found].slice(services.length).sort()]
}

/** Returns every service that a config entry applies to. */
function allServices(source: ConfigEntrySource): string[] {
  const names = [
    ...source.all('service-router'),
    ...source.all('service-splitter'),
    ...source.all('service-resolver'),
    ...source.all('service-intentions'),
    ...source.all('ingress-gateway').flatMap(({ Listeners }) => (Listeners ?? []).flatMap((l) => l.Services ?? [])),
  ].map(({ Name }) => Name)
  return [...new Set(names)].filter((name) => !isWildcardName(name)).sort()
}

type ProtocolOf = (service: string) => string

const hasPermissions = (source: ConfigEntrySource, service: string): boolean =>
  source.get('service-intentions', service)?.Sources?.some((from) => from?.Permissions?.length) === true

/**
 * Whether a service's ports may give it an L7 protocol. Where port names count, its Service need not exist yet, or be known
 * here. That is safe, because on a TCP port a sidecar denies the callers that have L7 permissions.
 */
const mayHaveL7Ports = (source: ConfigEntrySource, service: string): boolean =>
  declaredL7Ports(source, service).length > 0 ||
  (!source.get('service-defaults', service)?.Protocol && source.kubernetes?.readsPortNames() === true)

function checkIntentions(source: ConfigEntrySource, service: string, protocolOf: ProtocolOf): void {
  if (!hasPermissions(source, service) || mayHaveL7Ports(source, service)) return
  const protocol = protocolOf(service)
  if (isL7Protocol(protocol)) return
  throw meshError('ENTRY_INVALID', {
    problem: `service ${JSON.stringify(service)} has protocol ${JSON.stringify(protocol)}, which is incompatible with L7 intentions permissions`,
    kind: 'service-intentions',
    name: service,
  })
}

/** Whether a service has an L7 protocol only because its service-defaults sets none, and no routing that needs one. */
const isValidAsTcp = (source: ConfigEntrySource, service: string, datacenter: string): boolean =>
  inheritsProtocol(source, service) &&
  !failureOf(() => protocolsIn(withoutInheritedProtocols(source), datacenter)(service))

const listenerProtocols = new ObjectIdentityMemo<ReadonlyMap<string, ReadonlySet<string>>>()

/** Maps each service of an ingress gateway to the protocols of its listeners. */
const listenerProtocolsOf = (gateway: IngressGateway) =>
  listenerProtocols.get([gateway], () => {
    const protocols = new Map<string, Set<string>>()
    for (const { Protocol, Services } of gateway.Listeners ?? []) {
      for (const { Name } of Services ?? []) if (Name !== '*') protocols.getOrInsert(Name, new Set()).add(Protocol)
    }
    return protocols
  })

function checkIngress(
  source: ConfigEntrySource,
  gateway: string,
  only: string | undefined,
  protocolOf: ProtocolOf,
  datacenter: string,
): void {
  const entry = source.get('ingress-gateway', gateway)
  if (!entry) return
  const byService = listenerProtocolsOf(entry)
  for (const Name of only === undefined ? byService.keys() : [only]) {
    for (const Protocol of byService.get(Name) ?? []) {
      const protocol = protocolOf(Name)
      if (protocol === Protocol || (Protocol === 'tcp' && isValidAsTcp(source, Name, datacenter))) continue
      const mainPorts = declaredL7Ports(source, Name).filter(({ Default }) => Default)
      if (mainPorts.some((port) => Protocol === 'tcp' || Protocol === port.Protocol)) continue
      throw meshError('ENTRY_INVALID', {
        problem: `service ${JSON.stringify(Name)} has protocol ${JSON.stringify(protocol)}, which does not match defined listener protocol ${JSON.stringify(Protocol)}`,
        kind: 'ingress-gateway',
        name: gateway,
      })
    }
  }
}
