/**
 * Builds the handler for a list of the agent's own records, whose responses the request cache can hold.
 *
 * The records are not in the servers' state, so no watch invalidates a response. Instead, each request checks that the
 * records and the token's permissions are still the same. Worker threads cannot check that, and get no such responses.
 */
import { unpooled } from '#cache'
import { type AclPermissions, recoveryTokenPermissions } from '#endpoints'
import type { ReadPlan, ReadRequestClient } from '../http/read-plan.ts'
import { type ApiResponse, errorResponse } from '../http/response.ts'
import type { CachedReadHandler, ReadPlanRequest } from '../http/route.ts'
import { resolveRequestPermissions } from './agent-acl.ts'
import type { RouteContext } from './read-route.ts'

export interface AgentList<T> {
  /** Returns the current records. A record that has changed is another object. */
  readonly records: () => readonly T[]
  /** @throws HanseError for invalid parameters */
  readonly render: (records: readonly T[], permissions: AclPermissions, request: ReadPlanRequest) => ApiResponse
}

export function createAgentListHandler<T>(context: RouteContext, list: AgentList<T>): CachedReadHandler {
  const versionOf = versionCounter(list.records)
  return { kind: 'read', plan: (request) => new AgentListPlan(context, list, versionOf, request) }
}

/** Numbers the states of a list, so that a plan does not have to retain the records that it has rendered. */
function versionCounter<T>(records: () => readonly T[]): () => number {
  let last: readonly T[] = []
  let version = 0
  return () => {
    const current = records()
    if (current.length !== last.length || current.some((record, at) => record !== last[at])) {
      last = [...current]
      version++
    }
    return version
  }
}

class AgentListPlan<T> implements ReadPlan {
  readonly #context: RouteContext
  readonly #list: AgentList<T>
  readonly #versionOf: () => number
  readonly #request: ReadPlanRequest
  #rendered:
    | { readonly version: number; readonly permissions: AclPermissions; readonly response: ApiResponse }
    | undefined

  constructor(context: RouteContext, list: AgentList<T>, versionOf: () => number, request: ReadPlanRequest) {
    this.#context = context
    this.#list = list
    this.#versionOf = versionOf
    this.#request = request
  }

  get heldBytes(): number {
    return this.#rendered?.response.body.length ?? 0
  }

  cachedResponse(): ApiResponse | undefined {
    const rendered = this.#rendered
    const isValid = rendered?.version === this.#versionOf() && this.#hasPermissions(rendered.permissions)
    return isValid ? rendered.response : undefined
  }

  share(): undefined {
    return undefined
  }

  serve(_gzip: boolean, caller: ReadRequestClient): ApiResponse | undefined {
    const cached = this.cachedResponse()
    if (cached !== undefined) return cached
    this.#rendered = undefined
    try {
      const { remoteAddress } = caller
      const permissions = resolveRequestPermissions(this.#context, { token: this.#request.token, remoteAddress })
      if (permissions instanceof Promise) {
        // This response is not retained, because the request cache measures a plan only while a request is handled.
        void permissions
          .then((resolved) => this.#render(resolved))
          .catch((thrown: unknown) => errorResponse(thrown))
          .then((response) => caller.deliver(response))
        return undefined
      }
      const { status, headers, body } = this.#render(permissions)
      this.#rendered = { version: this.#versionOf(), permissions, response: { status, headers, body: unpooled(body) } }
      return this.#rendered.response
    } catch (thrown) {
      return errorResponse(thrown)
    }
  }

  #render(permissions: AclPermissions): ApiResponse {
    return this.#list.render(this.#list.records(), permissions, this.#request)
  }

  #hasPermissions(permissions: AclPermissions): boolean {
    const { endpoints } = this.#context
    const { token } = this.#request
    const recovery = recoveryTokenPermissions(endpoints.acl, token)
    return recovery === undefined ? endpoints.hasPermissions(token, permissions) : recovery.key === permissions.key
  }
}
