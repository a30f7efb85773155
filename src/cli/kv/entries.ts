/**
 * Helpers shared by the `hanse kv` commands: key paths, reading entries, and the result of a conditional write.
 */
import { type ApiResource, type ClientResponse, encodePathSegment, nonNullList, type QueryParams } from '#client'
import { DirEntry } from '#codec'
import type { AgentApi } from '../agent-api.ts'

export const KV_ERROR_PREFIX = 'Error querying Consul agent'

/** Strips a leading slash, which users often type but keys never have. */
export function normalizeKvKey(word: string): string {
  return word.startsWith('/') ? word.slice(1) : word
}

/** Returns the API path of a key. Slashes in the key are not escaped. */
export function kvPath(key: string): string {
  return `/v1/kv/${key.split('/').map(encodePathSegment).join('/')}`
}

const Entries = nonNullList(DirEntry)

/** Builds the request for a key's entry, or, with `recurse`, for all entries with that prefix. */
export const kvEntriesResource = (key: string): ApiResource<readonly DirEntry[]> => ({
  path: kvPath(key),
  kind: Entries,
})

/** Reads a key's entry or all entries with a prefix. Returns an empty list if none exist. @throws REQUEST_FAILED */
export async function fetchKvEntries(agent: AgentApi, key: string, query: QueryParams): Promise<readonly DirEntry[]> {
  return (await agent.find(KV_ERROR_PREFIX, kvEntriesResource(key), query)) ?? []
}

/** Whether a conditional write succeeded. The response body is `true` or `false`. */
export function conditionalWriteSucceeded(answer: ClientResponse): boolean {
  return answer.body.toString('utf8').trim() === 'true'
}
