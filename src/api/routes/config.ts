/**
 * /v1/config: writes config entries as CamelCase or snake_case JSON, and reads them by kind and name.
 */

import {
  CONFIG_ENTRY_KINDS,
  CONFIG_ENTRY_SCHEMAS,
  type ConfigEntry,
  ConfigEntryListAllRequest,
  ConfigEntryQuery,
  ConfigEntryRequest,
  configEntryFromJson,
  configEntryName,
  configEntryToJson,
  isConfigEntryKind,
} from '#codec'
import { configEntry } from '#endpoints'
import { decodeEntryJson, meshError, normalizeEntry } from '#mesh'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import type { ReadPlanRequest, Route, RouteHandler } from '../http/route.ts'
import { accessWriteHandler } from './access-writes.ts'
import { parseCasIndex } from './cas-parameter.ts'
import { deletedKindAndName, kindAndName, missingEntry } from './config-paths.ts'
import { findWriteWarnings } from './config-warnings.ts'
import { entryOwnershipRoute, findUndoWarnings } from './entry-ownership.ts'
import { localEntryRoutes } from './local-entries.ts'
import { localIntentionsRoute } from './local-intentions.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

export function configEntryRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/config', methods: { PUT: putHandler(context) }, rejectsParams: 'partition' },
    {
      pattern: '/v1/config/',
      methods: { GET: getHandler(context), DELETE: deleteHandler(context) },
      rejectsParams: 'partition',
    },
    ...localEntryRoutes(context),
    localIntentionsRoute(context),
    entryOwnershipRoute(context),
  ]
}

function putHandler(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'Config entry', async (request, check, warn) => {
    const conditional = request.query.has('cas')
    const ModifyIndex = parseCasIndex(request.query)
    const body = await request.body(MAX_JSON_BODY_BYTES)
    const entry = decodeEntryJson(body.toString())
    await check(body, CONFIG_ENTRY_SCHEMAS[entry.Kind])
    const named = { Kind: entry.Kind, Name: configEntryName(entry) }
    const undone = await findUndoWarnings(context, request, named, () => normalizeEntry(entry))
    const written = await context.endpoints.call(
      configEntry.apply,
      {
        ...ConfigEntryRequest.zero(),
        ...{ Kind: entry.Kind, Op: conditional ? 'upsert-cas' : 'upsert', Datacenter: request.datacenter },
        Entry: conditional ? { ...entry, ModifyIndex } : entry,
      },
      request,
    )
    if (written) warn([...undone, ...(await findWriteWarnings(context, request, entry))])
    return jsonResponse(written, request.pretty)
  })
}

/** Reads one entry, all entries of a kind, or all entries. */
function getHandler(context: RouteContext): RouteHandler {
  const [one, ofKind, all] = [oneEntry(context), entriesOfKind(context), allEntries(context)]
  const choose = (request: ReadPlanRequest) => {
    const { kind, name } = kindAndName(request)
    return name !== '' ? one : kind === '' ? all : ofKind
  }
  return { kind: 'read', plan: (request) => choose(request).plan(request) }
}

/**
 * Returns an entry as Consul's Go client expects it. The differences are not part of the schemas, whose JSON also
 * serves to compare entries.
 */
function entryJson(entry: ConfigEntry): unknown {
  const json = Object(configEntryToJson(entry))
  if (entry.Kind === 'ingress-gateway' && entry.Defaults !== null) {
    json.Defaults = { MaxConnections: 0, MaxPendingRequests: 0, MaxConcurrentRequests: 0, ...json.Defaults }
  }
  if (entry.Kind === 'jwt-provider') {
    const timeout = entry.JSONWebKeySet?.Remote?.JWKSCluster?.ConnectTimeout
    if (timeout) json.JSONWebKeySet.Remote.JWKSCluster.ConnectTimeout = Number(timeout)
  }
  return json
}

function oneEntry(context: RouteContext) {
  return createReadHandler(context, {
    operation: configEntry.get,
    format: 'config entry',
    args: (request, target) => {
      const { kind: Kind, name: Name } = kindAndName(request)
      return ConfigEntryQuery.of({ ...target, Kind, Name })
    },
    present: ({ Entry }, request) => {
      if (Entry !== null) return lazyJsonContent(() => entryJson(Entry))
      const { kind, name } = kindAndName(request)
      return missingEntry(kind, name)
    },
  })
}

function entriesOfKind(context: RouteContext) {
  return createReadHandler(context, {
    operation: configEntry.list,
    format: 'config entries',
    args: (request, target) => ConfigEntryQuery.of({ ...target, Kind: kindAndName(request).kind }),
    present: ({ Entries }) => lazyJsonListContent(() => Entries, entryJson),
  })
}

function allEntries(context: RouteContext) {
  return createReadHandler(context, {
    operation: configEntry.listAll,
    format: 'config entries',
    args: (_, target) =>
      ConfigEntryListAllRequest.of({
        ...target,
        Kinds: CONFIG_ENTRY_KINDS,
        NamespaceWildcards: true,
        TrafficPolicies: true,
      }),
    present: ({ Entries }) => lazyJsonListContent(() => Entries, entryJson),
  })
}

function deleteHandler(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'Config entry', async (request, _, warn) => {
    const { kind, name } = deletedKindAndName(request)
    if (kind === '' || name === '') throw apiError('CONFIG_ENTRY_UNNAMED', {})
    const conditional = request.query.has('cas')
    const ModifyIndex = parseCasIndex(request.query)
    if (!isConfigEntryKind(kind)) throw meshError('ENTRY_KIND', { kind })
    const { entry } = configEntryFromJson(kind, { Name: name })
    const undone = await findUndoWarnings(context, request, { Kind: kind, Name: name }, () => undefined)
    const reply = await context.endpoints.call(
      configEntry.destroy,
      {
        ...ConfigEntryRequest.zero(),
        ...{ Kind: kind, Op: conditional ? 'delete-cas' : 'delete', Datacenter: request.datacenter },
        Entry: { ...entry, ModifyIndex },
      },
      request,
    )
    if (reply.Deleted) warn(undone)
    return jsonResponse(conditional ? reply.Deleted : {}, request.pretty)
  })
}
