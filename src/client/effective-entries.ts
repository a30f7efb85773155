/**
 * Reads the config entries that a datacenter applies: its own where it has some, and the federation's elsewhere.
 */
import { isUnknownRpcMethod } from '#base'
import { anyConfigEntry, EffectiveEntry } from '#codec'
import { clientError } from './errors.ts'
import type { HttpClient, RequestOptions } from './http-client.ts'
import { type ApiResource, encodePathSegment } from './resources.ts'
import { nonNullList } from './response-schemas.ts'

const EffectiveEntries = nonNullList(EffectiveEntry)
const FederationEntries = nonNullList(anyConfigEntry)

/** The entries that a datacenter applies, optionally of one kind, or with one name. */
export const effectiveEntriesResource = (kind = '', name = ''): ApiResource<readonly EffectiveEntry[]> => ({
  path: `/v1/effective-config/${[kind, name].filter(Boolean).map(encodePathSegment).join('/')}`,
  kind: EffectiveEntries,
})

/** Whether a datacenter's own entry decides, so that a change of the federation's may not apply there. */
export const isOwnEntry = ({ Origin }: EffectiveEntry): boolean => Origin !== 'federation'

/** Whether a request failed because the agent or the servers run Consul. */
export const lacksLocalEntries = (error: unknown): boolean =>
  clientError.is(error, 'API_STATUS') && (error.facts['statusCode'] === 404 || isUnknownRpcMethod(error.facts['body']))

/**
 * Lists the entries of a kind that a datacenter applies. For Consul, these are the federation's entries, whose
 * `Digest` is then empty.
 */
export async function readEffectiveEntries(
  client: Pick<HttpClient, 'get'>,
  kind: string,
  options: RequestOptions = {},
): Promise<readonly EffectiveEntry[]> {
  try {
    return await client.get(effectiveEntriesResource(kind), options)
  } catch (error) {
    if (!lacksLocalEntries(error)) throw error
  }
  const entries = await client.get({ path: `/v1/config/${encodePathSegment(kind)}`, kind: FederationEntries }, options)
  return entries.map((Entry) => EffectiveEntry.of({ Entry, Origin: 'federation' }))
}

/** Like `readEffectiveEntries()`, for one name. @returns undefined if no entry applies, or the token may not read it */
export async function readEffectiveEntry(
  client: Pick<HttpClient, 'get'>,
  kind: string,
  name: string,
  options: RequestOptions = {},
): Promise<EffectiveEntry | undefined> {
  try {
    return (await client.get(effectiveEntriesResource(kind, name), options))[0]
  } catch (error) {
    if (!lacksLocalEntries(error)) throw error
  }
  const path = `/v1/config/${encodePathSegment(kind)}/${encodePathSegment(name)}`
  try {
    return EffectiveEntry.of({ Entry: await client.get({ path, kind: anyConfigEntry }, options), Origin: 'federation' })
  } catch (error) {
    if (clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 404) return undefined
    throw error
  }
}
