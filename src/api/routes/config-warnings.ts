/**
 * Finds the warnings for a written config entry. The agent does so, because a client does not know the generation of defaults.
 */
import { HanseError } from '#base'
import { type ConfigEntry, LocalEntryQuery } from '#codec'
import { configEntry, egressDefaultsOf } from '#endpoints'
import { egressCounterpartOf, findEgressWarnings, findNoEffectWarnings } from '#mesh'
import type { ApiRequest } from '../http/request.ts'
import type { RouteContext } from './read-route.ts'

export async function findWriteWarnings(
  context: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  return [...findNoEffectWarnings(entry), ...(await readEgressWarnings(context, request, entry))]
}

/** It reads the other entries with the request's token, so a warning reveals no entry that the token may not read. */
async function readEgressWarnings(
  { endpoints }: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  const Kind = egressCounterpartOf(entry)
  if (Kind === undefined) return []
  try {
    const query = LocalEntryQuery.of({ Kind, Datacenter: request.datacenter, AllowStale: true })
    const { Entries } = await endpoints.call(configEntry.listEffectiveEntries, query, request)
    // A client agent that has just started learns its servers' settings when it first resolves a token.
    if (endpoints.isClientAgent) await endpoints.permissionsOf('', request.remoteAddress)
    return findEgressWarnings(entry, Entries?.map(({ Entry }) => Entry) ?? [], egressDefaultsOf(endpoints))
  } catch (error) {
    // The write has succeeded, and must not look failed.
    if (!(error instanceof HanseError)) throw error
    return []
  }
}
