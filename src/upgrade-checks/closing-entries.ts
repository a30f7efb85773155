/**
 * Finds the config entries under which 0.6.0 passed calls that this release closes.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionPatternCovers } from '#base'
import { type ConfigEntry, configEntryName, NodeService, type ServiceDefaults, type ServiceIntentions } from '#codec'
import {
  ConfigEntrySet,
  findServiceGuard,
  findSkippedGatewayExtension,
  findUnenforceableProtections,
  inheritsProtocol,
  intentionSourcesOf,
  isL7Protocol,
  isRequiredExtension,
  linksToDestination,
  mergePassiveHealthChecks,
  serviceProtocol,
  withUpstreamDefaults,
} from '#mesh'

const GATEWAY_KINDS = ['terminating-gateway', 'ingress-gateway', 'api-gateway'] as const
/** The kinds that `findClosingEntries()` needs. */
export const CHECKED_KINDS = ['proxy-defaults', 'service-defaults', 'service-intentions', ...GATEWAY_KINDS] as const

/** What changes, and how to keep the calls. */
export type Change = readonly [effect: string, remedy: string]

interface Others {
  readonly all: ConfigEntrySet
  readonly terminatingGateways: readonly ConfigEntry[]
  /** The destinations of the intentions that deny a caller. */
  readonly denying: readonly string[]
}

function* protocolChanges({ Name }: ServiceDefaults, { all }: Others): Generator<Change> {
  if (!inheritsProtocol(all, Name)) return
  const protocol = serviceProtocol(all, Name)
  const remedy = 'to keep TCP, set the protocol tcp, unless the service needs L7 intentions or limits on requests'
  yield [
    `it sets no protocol, so callers that use TCP will use ${protocol} from proxy-defaults, and their connections drain once`,
    remedy,
  ]
  for (const gateway of all.all('ingress-gateway')) {
    const listeners = gateway.Listeners?.filter(({ Protocol }) => Protocol === protocol)
    if (listeners?.some(({ Services }) => Services?.some((each) => each.Name === '*')))
      yield [`the "*" of ingress-gateway "${gateway.Name}" will expose it`, 'deny that gateway in its intentions']
  }
}

function* serviceChanges(entry: ServiceDefaults, { terminatingGateways, denying }: Others): Generator<Change> {
  const links = linksToDestination(entry.Name, terminatingGateways)
  const guard = findServiceGuard(entry)
  // findUnenforceableProtections() reports the guard of a Destination.
  if (guard && !entry.Destination && [...links, ...linksToDestination('*', terminatingGateways)].length > 0)
    yield [
      `any calls to it through a terminating gateway cannot pass "${guard.Name}", and will fail`,
      'if the service has no sidecar, remove the extension',
    ]
  if (!entry.Destination || links.length === 0) return
  const remedy = 'allow each caller that needs this Destination'
  if (links.some(({ link }) => link.CAFile || link.SNI))
    yield ['its gateway adds TLS, so callers without an intention will no longer connect directly', remedy]
  else if (denying.some((pattern) => intentionPatternCovers(pattern, entry.Name)))
    yield ['denied callers will no longer connect directly', remedy]
}

/** An escape, or a class with letters of both cases. */
const CASELESS = /\\.|\[(?=[^\]]*a-)(?=[^\]]*A-)[^\]]*\]/g
const dependsOnCase = (regex: string): boolean =>
  !/^\(\?-?i\)/.test(regex) && /[A-Z]/.test(regex.replaceAll(CASELESS, ''))

function* intentionChanges(entry: ServiceIntentions): Generator<Change> {
  const permissions = intentionSourcesOf(entry).flatMap(({ Permissions }) => Permissions ?? [])
  const paths = permissions.flatMap((each) => (each?.HTTP && (each.Action === 'deny' || each.JWT) ? each.HTTP : []))
  if (paths.some(({ PathRegex }) => dependsOnCase(PathRegex)))
    yield ['a PathRegex that denies or needs a JWT will ignore case', 'if the case matters, begin it with (?-i)']
  if (paths.some(({ PathPrefix, PathExact }) => /.\/$/.test(PathPrefix || PathExact)))
    yield ['a path that denies or needs a JWT will also match without its final slash', 'list an allow for it first']
  if (paths.some(({ Header }) => Header?.some(({ Name }) => Name.includes('_'))))
    yield ['a header name with "_" that denies or needs a JWT will also match with "-"', 'check what its callers send']
}

function inheritsMoreLimits(entry: ConfigEntry): boolean {
  if (entry.Kind === 'service-defaults') {
    const { Overrides, Defaults } = entry.UpstreamConfig ?? {}
    return Overrides?.some((own) => own && !isDeepStrictEqual(own, withUpstreamDefaults(own, Defaults))) ?? false
  }
  if (entry.Kind !== 'ingress-gateway') return false
  const all = entry.Defaults?.PassiveHealthCheck ?? null
  return (entry.Listeners ?? [])
    .flatMap(({ Services }) => Services ?? [])
    .some(({ PassiveHealthCheck: own }) => own && !isDeepStrictEqual(own, mergePassiveHealthChecks(own, all)))
}

function* changesOf(entry: ConfigEntry, others: Others): Generator<Change> {
  for (const conflict of findUnenforceableProtections(entry))
    yield [`${conflict}, so that traffic will be closed`, 'correct or remove the setting']
  if (inheritsMoreLimits(entry))
    yield [
      "the fields that an upstream's Limits or PassiveHealthCheck omits will come from Defaults",
      'set them for that upstream',
    ]
  if (entry.Kind === 'service-intentions') yield* intentionChanges(entry)
  const Service = configEntryName(entry)
  const Kind = GATEWAY_KINDS.find((each) => each === entry.Kind)
  const skipped = Kind && findSkippedGatewayExtension(others.all, NodeService.of({ Kind, Service }))
  if (skipped) yield [`it cannot apply the ${skipped}`, 'correct or remove the extension']
  if (entry.Kind !== 'service-defaults' && entry.Kind !== 'proxy-defaults') return
  if (entry.MutualTLSMode === 'permissive' && isL7Protocol(serviceProtocol(others.all, Service)))
    yield ['its permissive ports will accept only HTTP from outside the mesh', 'for TLS there, set the protocol tcp']
  if (entry.EnvoyExtensions?.some((each) => !each.Required && isRequiredExtension(each)))
    yield [
      'builtin/ext-authz will deny while its service fails, and close the ports that it cannot check',
      'to let those calls pass, set its Config.StatusOnError to 200',
    ]
  if (entry.Kind !== 'service-defaults') return
  yield* protocolChanges(entry, others)
  yield* serviceChanges(entry, others)
}

/** @param entries - what a datacenter applies, of the `CHECKED_KINDS` */
export function findClosingEntries(entries: readonly ConfigEntry[]): readonly { text: string; hint: string }[] {
  const isDenying = (entry: ConfigEntry): entry is ServiceIntentions =>
    entry.Kind === 'service-intentions' && intentionSourcesOf(entry).some(({ Action }) => foldCase(Action) === 'deny')
  const others = {
    all: new ConfigEntrySet(entries),
    terminatingGateways: entries.filter(({ Kind }) => Kind === 'terminating-gateway'),
    denying: entries.filter(isDenying).map(({ Name }) => Name),
  }
  return entries.flatMap((entry) =>
    [...changesOf(entry, others)].map(([effect, hint]) => ({
      text: `${entry.Kind} "${configEntryName(entry)}": ${effect}`,
      hint,
    })),
  )
}
