/**
 * The paths that name a config entry, and the response if that entry does not exist.
 */
import type { ReadResponseContent } from '../http/read-plan.ts'
import type { ApiRequest } from '../http/request.ts'
import { TEXT_CONTENT_TYPE_HEADER } from '../http/response.ts'

/** Splits the path into kind and name. The name is empty for a list and may contain slashes. */
export function kindAndName({ rest }: { readonly rest: string }): { readonly kind: string; readonly name: string } {
  const slash = rest.indexOf('/')
  return slash === -1 ? { kind: rest, name: '' } : { kind: rest.slice(0, slash), name: rest.slice(slash + 1) }
}

/** Like `kindAndName()`, but also accepts `?name=`, because a path cannot have a segment such as `..`. */
export function deletedKindAndName(request: Pick<ApiRequest, 'rest' | 'query'>): ReturnType<typeof kindAndName> {
  const { kind, name } = kindAndName(request)
  return { kind, name: name || (request.query.get('name') ?? '') }
}

/**
 * Returns the 404 response for a missing entry, with the text that clients expect. The response's index is the index of
 * the last deletion.
 */
export function missingEntry(kind: string, name: string): ReadResponseContent {
  const text = `Config entry not found for ${JSON.stringify(kind)} / ${JSON.stringify(name)}`
  return { kind: 'bytes', status: 404, headers: TEXT_CONTENT_TYPE_HEADER, body: Buffer.from(text) }
}
