/**
 * The config entries that apply only in this datacenter: /v1/local-config for users, and /v1/internal/local-entries for
 * controllers. /v1/effective-config merges them with the federation's, and with `?own` omits the latter.
 *
 * They have paths of their own, because an earlier release would ignore a parameter and change the federation's entry.
 */
import {
  CONFIG_ENTRY_SCHEMAS,
  type ConfigEntry,
  configEntryFromJson,
  configEntryToJson,
  EffectiveEntry,
  isConfigEntryKind,
  LocalEntryQuery,
  LocalEntryRequest,
  LocalEntryStatus,
} from '#codec'
import { ALL_CLUSTERS, configEntry } from '#endpoints'
import { API_WRITER, decodeEntryJson, meshError } from '#mesh'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { type ApiRequest, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type ReadPlanRequest, type Route, uncachedHandler } from '../http/route.ts'
import { accessWriteHandler } from './access-writes.ts'
import { parseCasIndex } from './cas-parameter.ts'
import { clusterParameter } from './cluster-parameter.ts'
import { deletedKindAndName, kindAndName, missingEntry } from './config-paths.ts'
import { findWriteWarnings } from './config-warnings.ts'
import { type CommonReadArgs, createReadHandler, type RouteContext } from './read-route.ts'

type Change = Partial<LocalEntryRequest>

function queryOf(request: ReadPlanRequest, target: CommonReadArgs, Cluster = '') {
  const { kind, name } = kindAndName(request)
  return LocalEntryQuery.of({ ...target, Kind: kind, Name: name, Cluster })
}

function namedEntry(request: ApiRequest): ConfigEntry {
  const { kind, name } = deletedKindAndName(request)
  if (kind === '' || name === '') throw apiError('CONFIG_ENTRY_UNNAMED', {})
  if (!isConfigEntryKind(kind)) throw meshError('ENTRY_KIND', { kind })
  return configEntryFromJson(kind, { Name: name }).entry
}

/** Returns one entry for each name, with the index that a check-and-set needs. */
const enforcedEntries = (all: readonly LocalEntryStatus[] | null): readonly ConfigEntry[] =>
  (all ?? [])
    .filter(({ Cluster, EnforcedCluster, IsWithdrawn }) => Cluster === EnforcedCluster && !IsWithdrawn)
    .map(({ Entry, ModifyIndex }) => ({ ...Entry, ModifyIndex }))

const isOwn = ({ Origin }: EffectiveEntry): boolean => Origin !== 'federation'

export function localEntryRoutes(context: RouteContext): Route[] {
  const apply = async (request: ApiRequest, change: Change) => {
    const cas = { CAS: request.query.has('cas'), Index: parseCasIndex(request.query) }
    const args = LocalEntryRequest.of({ ...change, ...cas, Datacenter: request.datacenter })
    return jsonResponse(await context.endpoints.call(configEntry.applyLocalEntry, args, request), request.pretty)
  }
  const put = (changeOf: (request: ApiRequest) => Change) =>
    accessWriteHandler(context, 'Config entry', async (request, check, warn) => {
      const body = await request.body(MAX_JSON_BODY_BYTES)
      const Entry = decodeEntryJson(body.toString())
      await check(body, CONFIG_ENTRY_SCHEMAS[Entry.Kind])
      const response = await apply(request, { ...changeOf(request), Entry })
      warn(await findWriteWarnings(context, request, Entry))
      return response
    })
  const remove = (writerOf: (request: ApiRequest) => string) =>
    uncachedHandler((request) =>
      apply(request, { Op: 'delete', Entry: namedEntry(request), Cluster: writerOf(request) }),
    )
  const ofController = (request: ApiRequest): Change => ({
    Op: request.query.has('withdraw') ? 'withdraw' : 'upsert',
    Cluster: clusterParameter(request),
    IsPublished: request.query.has('published'),
    TakesOver: request.query.has('take-over'),
  })

  const listForUsers = createReadHandler(context, {
    operation: configEntry.listLocalEntries,
    format: 'local config entries',
    args: (request, target) => queryOf(request, target, ALL_CLUSTERS),
    present({ Entries }, request) {
      const [{ kind, name }, entries] = [kindAndName(request), enforcedEntries(Entries)]
      if (name === '') return lazyJsonListContent(() => entries, configEntryToJson)
      const [entry] = entries
      return entry ? lazyJsonContent(() => configEntryToJson(entry)) : missingEntry(kind, name)
    },
  })
  const listForControllers = createReadHandler(context, {
    operation: configEntry.listLocalEntries,
    format: 'local entry statuses',
    args: (request, target) => queryOf(request, target, clusterParameter(request)),
    present: ({ Entries }) => lazyJsonListContent(() => Entries, LocalEntryStatus.toJson),
  })
  const listEffective = createReadHandler(context, {
    operation: configEntry.listEffectiveEntries,
    format: ({ query }) => `effective config entries ${query.has('own')}`,
    args: queryOf,
    present: ({ Entries }, { query }) =>
      lazyJsonListContent(() => (query.has('own') ? (Entries ?? []).filter(isOwn) : Entries), EffectiveEntry.toJson),
  })
  return [
    { pattern: '/v1/local-config', methods: { PUT: put(() => ({ Op: 'upsert', Cluster: API_WRITER })) } },
    { pattern: '/v1/local-config/', methods: { GET: listForUsers, DELETE: remove(() => API_WRITER) } },
    { pattern: '/v1/effective-config/', methods: { GET: listEffective } },
    { pattern: '/v1/internal/local-entries', methods: { PUT: put(ofController) } },
    { pattern: '/v1/internal/local-entries/', methods: { GET: listForControllers, DELETE: remove(clusterParameter) } },
  ]
}
