/**
 * Schemas of intentions: the service-intentions config entry, and individual intentions as the API returns them.
 */
import { foldCase } from '#base'
import { downgradeDatacenterIntentions, withFieldDowngrades } from '../schema/legacy-form.ts'
import { downgradeNamespaceIntentions } from '../schema/namespace-downgrade.ts'
import {
  bool,
  bytes,
  clampedInt,
  int,
  jsonOmitEmpty,
  list as plainList,
  map as plainMap,
  pointer,
  string,
  struct,
  time,
  wireOmitEmpty,
} from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'
import { commonConfigEntryFields } from './config-entries-defaults.ts'
import {
  constant,
  lenientBool,
  lenientInt,
  lenientStruct,
  lenientTime,
  list,
  map,
  omitEmpty,
  text,
} from './config-entry-fields.ts'
import { IntentionBlock } from './intention-blocks.ts'

const JwtClaim = lenientStruct('IntentionJWTClaimVerification', {
  Path: omitEmpty(list(text)),
  Value: omitEmpty(text),
  /**
   * Hanse extension: `contains` also accepts `Value` in a list, as a boolean or number, and as a word of `scope`.
   * Software that drops the field compares strings, which accepts fewer tokens.
   */
  Match: wireOmitEmpty(omitEmpty(text)),
})
/** A condition on one claim of a JWT. */
export type JwtClaim = ReturnType<typeof JwtClaim.of>
/** The JWTs that a request must carry: their providers and required claims. */
export const JwtRequirement = lenientStruct('IntentionJWTRequirement', {
  Providers: omitEmpty(
    list(
      pointer(
        lenientStruct('IntentionJWTProvider', {
          Name: omitEmpty(text),
          VerifyClaims: omitEmpty(list(pointer(JwtClaim))),
        }),
      ),
    ),
  ),
})
export type JwtRequirement = ReturnType<typeof JwtRequirement.of>
const HeaderPermission = lenientStruct('IntentionHTTPHeaderPermission', {
  Name: text,
  Present: omitEmpty(lenientBool),
  Exact: omitEmpty(text),
  Prefix: omitEmpty(text),
  Suffix: omitEmpty(text),
  Contains: omitEmpty(text),
  Regex: omitEmpty(text),
  Invert: omitEmpty(lenientBool),
  IgnoreCase: omitEmpty(lenientBool),
})
/** Selects the HTTP requests that a permission applies to. All conditions that are set must match. */
export const HttpPermission = lenientStruct('IntentionHTTPPermission', {
  PathExact: omitEmpty(text),
  PathPrefix: omitEmpty(text),
  PathRegex: omitEmpty(text),
  Header: omitEmpty(list(HeaderPermission)),
  Methods: omitEmpty(list(text)),
})
export type HttpPermission = ReturnType<typeof HttpPermission.of>
/** An L7 permission: allows or denies matching HTTP requests from one source. */
export const IntentionPermission = lenientStruct('IntentionPermission', {
  Action: text,
  HTTP: omitEmpty(pointer(HttpPermission)),
  JWT: omitEmpty(pointer(JwtRequirement)),
})
export type IntentionPermission = ReturnType<typeof IntentionPermission.of>

/** One source in a service-intentions entry, and whether it may call the destination. */
export const SourceIntention = lenientStruct('SourceIntention', {
  Name: text,
  /** Restricts the source to service instances in this datacenter. Empty matches all datacenters. */
  Datacenter: wireOmitEmpty(omitEmpty(text)),
  Action: omitEmpty(text),
  Permissions: omitEmpty(list(pointer(IntentionPermission))),
  Precedence: lenientInt,
  LegacyID: omitEmpty(text),
  Type: text,
  Description: omitEmpty(text),
  LegacyMeta: omitEmpty(map(text)),
  LegacyCreateTime: omitEmpty(pointer(lenientTime)),
  LegacyUpdateTime: omitEmpty(pointer(lenientTime)),
  Peer: omitEmpty(text),
  SamenessGroup: omitEmpty(text),
})
export type SourceIntention = ReturnType<typeof SourceIntention.of>

/**
 * Downgrades intention sources for software that ignores a source's `Datacenter`: a source that is restricted to a
 * datacenter is denied in all datacenters. Returns undefined if no source is restricted.
 */
export const downgradeDatacenterSources = (sources: ServiceIntentions['Sources']) =>
  downgradeDatacenterIntentions(sources, {
    datacenterOf: ({ Datacenter }) => Datacenter,
    callersOf: ({ Peer, Name }) => JSON.stringify([Peer, foldCase(Name)]),
    denied: (source) => ({ ...source, Datacenter: '', Action: 'deny', Permissions: null }),
  })

const entry = lenientStruct('ServiceIntentionsConfigEntry', {
  Kind: constant('service-intentions'),
  Name: text,
  Sources: list(pointer(SourceIntention)),
  JWT: omitEmpty(pointer(JwtRequirement)),
  ...commonConfigEntryFields,
})

/** Whether an intention allows its source without any condition. */
export const isUnconditionalAllow = ({ Action }: { readonly Action: string }, jwt: JwtRequirement | null): boolean =>
  Action === 'allow' && jwt === null

/**
 * A placeholder source, because Consul requires at least one source per entry. It is used when the downgrade removes
 * all sources, for example if every source is a namespace wildcard with the action `allow`.
 */
export const placeholderSource = (destination: string): SourceIntention =>
  SourceIntention.of({
    Name: 'unsupported-namespace-wildcard',
    Action: 'deny',
    Type: 'consul',
    Precedence: destination === '*' ? 6 : 9,
  })

function sourcesWithoutNamespaces({ Name, Sources, JWT }: ReturnType<typeof entry.of>) {
  const left = downgradeNamespaceIntentions(Sources, {
    // Only sources are downgraded here. Namespace wildcards in destinations are handled in legacy-intention-entries.ts.
    endsOf: (source) => ({ source: source.Name, destination: '', peer: source.Peer }),
    allowsAll: (source) => isUnconditionalAllow(source, JWT),
    denied: (source) => ({ ...source, Name: '*', Datacenter: '', Action: 'deny', Permissions: null }),
  })
  return left?.length === 0 ? [placeholderSource(Name)] : left
}

const entryBytes = withFieldDowngrades(
  entry,
  {
    field: 'Sources',
    fullField: 'SourcesWithNamespaces',
    downgrade(value) {
      const Sources = sourcesWithoutNamespaces(value)
      return Sources && { ...value, Sources }
    },
  },
  {
    field: 'Sources',
    fullField: 'SourcesWithDatacenters',
    downgrade(value) {
      const Sources = downgradeDatacenterSources(value.Sources)
      return Sources && { ...value, Sources }
    },
  },
)
/**
 * The `service-intentions` entry: the source services that are allowed or denied access to one destination. The entry's
 * name is the destination service.
 */
export const ServiceIntentions: typeof entry = { ...entry, write: entryBytes.write, read: entryBytes.read }
export type ServiceIntentions = ReturnType<typeof ServiceIntentions.of>

/** An intention as the API returns it: whether one source may call one destination. */
export const Intention = struct('Intention', {
  CreatedAt: jsonOmitEmpty(time),
  UpdatedAt: jsonOmitEmpty(time),
  ID: jsonOmitEmpty(string),
  Description: jsonOmitEmpty(string),
  SourcePeer: jsonOmitEmpty(string),
  SourceSamenessGroup: jsonOmitEmpty(string),
  SourcePartition: jsonOmitEmpty(string),
  SourceNS: string,
  SourceName: string,
  /** Restricts the source to service instances in this datacenter. Empty matches all datacenters. */
  SourceDatacenter: wireOmitEmpty(jsonOmitEmpty(string)),
  DestinationPartition: jsonOmitEmpty(string),
  DestinationNS: string,
  DestinationName: string,
  SourceType: string,
  Action: jsonOmitEmpty(string),
  Permissions: jsonOmitEmpty(plainList(pointer(IntentionPermission))),
  JWT: jsonOmitEmpty(pointer(JwtRequirement)),
  DefaultAddr: wireOmitEmpty(jsonOmitEmpty(string)),
  DefaultPort: wireOmitEmpty(jsonOmitEmpty(int)),
  Meta: jsonOmitEmpty(plainMap(string)),
  Precedence: int,
  Hash: jsonOmitEmpty(bytes),
  CreateIndex: clampedInt,
  ModifyIndex: clampedInt,
})
export type Intention = ReturnType<typeof Intention.of>

const IntentionServiceName = struct('ServiceName', { Name: string })
/** A change to one source of a service-intentions entry. */
export const IntentionMutation = struct('IntentionMutation', {
  ID: string,
  Destination: IntentionServiceName,
  Source: IntentionServiceName,
  Value: pointer(SourceIntention),
})
const intentionRequest = struct('IntentionRequest', {
  Datacenter: string,
  Op: string,
  Intention: pointer(Intention),
  Mutation: pointer(IntentionMutation),
  Token: string,
  /** Check-and-set: the stored intention's `ModifyIndex` must equal the `ModifyIndex` in the request. */
  CAS: wireOmitEmpty(bool),
})
/**
 * Creates, updates or deletes an intention, depending on `Op`.
 *
 * A server that does not support source datacenters would ignore the source datacenter and modify the intention that
 * applies to all datacenters. To make such a server reject a datacenter-specific change, the change is sent with an
 * invalid `Op`, and the real operation goes in `OpWithDatacenter`. The same applies to a source in a cluster peer.
 */
export const IntentionRequest = withFieldDowngrades(
  intentionRequest,
  {
    field: 'Op',
    fullField: 'OpWithPeer',
    downgrade: (value) =>
      value.Intention?.SourcePeer ? { ...value, Op: `${value.Op} of a peer's service` } : undefined,
  },
  {
    field: 'Op',
    fullField: 'OpWithDatacenter',
    downgrade(value) {
      const { Op, Intention: about } = value
      return about && about.SourceDatacenter !== '' ? { ...value, Op: `${Op} of a caller's datacenter` } : undefined
    },
  },
)
export type IntentionRequest = ReturnType<typeof IntentionRequest.of>

/** Lists all intentions of a datacenter. */
export const IntentionListRequest = struct('IntentionListRequest', {
  Datacenter: string,
  Legacy: bool,
  ...queryOptions,
})
export type IntentionListRequest = ReturnType<typeof IntentionListRequest.of>
const IntentionQueryMatch = struct('IntentionQueryMatch', {
  Type: string,
  Entries: plainList(struct('IntentionMatchEntry', { Partition: string, Namespace: string, Name: string })),
  WithSamenessGroups: bool,
})
const IntentionQueryCheck = struct('IntentionQueryCheck', {
  SourceNS: string,
  SourceName: string,
  DestinationNS: string,
  DestinationName: string,
  SourcePartition: string,
  DestinationPartition: string,
  SourceType: string,
  /** The datacenter of the source service. Empty means the queried datacenter. */
  SourceDatacenter: wireOmitEmpty(string),
  /** Hanse extension: whether an intention with L7 permissions counts as an allow. */
  AllowsRequests: wireOmitEmpty(bool),
  /** Hanse extension: the cluster peer of the source service. */
  SourcePeer: wireOmitEmpty(string),
})
const IntentionQueryExact = struct('IntentionQueryExact', {
  SourceNS: string,
  SourceName: string,
  DestinationNS: string,
  DestinationName: string,
  SourcePeer: string,
  SourcePartition: string,
  DestinationPartition: string,
  SourceSamenessGroup: string,
  SourceDatacenter: wireOmitEmpty(string),
})
/**
 * An intention query. It reads one intention (by ID, or by source and destination), lists the intentions that match a
 * service, or checks whether a call is allowed.
 */
export const IntentionQueryRequest = struct('IntentionQueryRequest', {
  Datacenter: string,
  IntentionID: string,
  Match: pointer(IntentionQueryMatch),
  Check: pointer(IntentionQueryCheck),
  Exact: pointer(IntentionQueryExact),
  ...queryOptions,
})
export type IntentionQueryRequest = ReturnType<typeof IntentionQueryRequest.of>

const legacyIntentions = (intentions: readonly (Intention | null)[] | null) =>
  downgradeDatacenterIntentions(intentions, {
    datacenterOf: ({ SourceDatacenter }) => SourceDatacenter,
    callersOf: ({ SourcePeer, SourceName, DestinationName }) =>
      JSON.stringify([SourcePeer, foldCase(SourceName), foldCase(DestinationName)]),
    denied: (intention) => ({ ...intention, SourceDatacenter: '', Action: 'deny', Permissions: null }),
  })

const intentionsWithoutNamespaces = (intentions: readonly (Intention | null)[] | null) =>
  downgradeNamespaceIntentions(intentions, {
    endsOf: ({ SourcePeer, SourceName, DestinationName }) => ({
      source: SourceName,
      destination: DestinationName,
      peer: SourcePeer,
    }),
    allowsAll: (intention) => isUnconditionalAllow(intention, intention.JWT),
    denied: (intention, { source, destination }) => ({
      ...intention,
      ...{ SourceName: source, SourceDatacenter: '', DestinationName: destination },
      ...{ Action: 'deny', Permissions: null },
      Precedence: (destination === '*' ? 5 : 8) + Number(source !== '*'),
    }),
  })?.toSorted((one, other) => other.Precedence - one.Precedence)

const intentionsResponse = struct('IndexedIntentions', {
  Intentions: plainList(pointer(Intention)),
  DataOrigin: string,
  ...queryMeta,
})
/** Response with a list of intentions. */
export const IndexedIntentions = withFieldDowngrades(
  intentionsResponse,
  {
    field: 'Intentions',
    fullField: 'IntentionsWithNamespaces',
    downgrade(value) {
      const Intentions = intentionsWithoutNamespaces(value.Intentions)
      return Intentions && { ...value, Intentions }
    },
  },
  {
    field: 'Intentions',
    fullField: 'IntentionsWithDatacenters',
    downgrade(value) {
      const Intentions = legacyIntentions(value.Intentions)
      return Intentions && { ...value, Intentions }
    },
  },
)
export type IndexedIntentions = ReturnType<typeof IndexedIntentions.of>

const matchesResponse = struct('IndexedIntentionMatches', {
  Matches: plainList(plainList(pointer(Intention))),
  /** The blocks of the queried services. Consul ignores the field, because it could only widen a block's wildcard. */
  Blocks: wireOmitEmpty(list(IntentionBlock)),
  ...queryMeta,
})
const eachMatch = (downgrade: typeof legacyIntentions) => (value: ReturnType<typeof matchesResponse.of>) => {
  const downgraded = value.Matches?.map(downgrade)
  if (!downgraded?.some((each) => each !== undefined)) return undefined
  return { ...value, Matches: downgraded.map((each, at) => each ?? value.Matches?.[at] ?? null) }
}
/** Response with the matching intentions: one list per queried service. */
export const IndexedIntentionMatches = withFieldDowngrades(
  matchesResponse,
  { field: 'Matches', fullField: 'MatchesWithNamespaces', downgrade: eachMatch(intentionsWithoutNamespaces) },
  { field: 'Matches', fullField: 'MatchesWithDatacenters', downgrade: eachMatch(legacyIntentions) },
)
export type IndexedIntentionMatches = ReturnType<typeof IndexedIntentionMatches.of>
/** Response to an intention check. */
export const IntentionCheckResponse = struct('IntentionQueryCheckResponse', {
  Allowed: bool,
  /** Hanse extension: the block that denies the call. */
  Block: wireOmitEmpty(jsonOmitEmpty(pointer(IntentionBlock))),
  /** Hanse extension: how a caller that may not call a Destination still reaches its addresses. */
  Bypass: wireOmitEmpty(jsonOmitEmpty(string)),
})
export type IntentionCheckResponse = ReturnType<typeof IntentionCheckResponse.of>
