/**
 * Fetches a permissions preview for the policy, role or token being edited. The server evaluates it with the same logic
 * as real requests.
 */
import { useEffect, useState } from 'preact/hooks'
import type { LineError } from '../parts/languages.ts'
import { apiPath, apiRequest } from '../server/request.ts'
import type { AclRecord } from './access.ts'

/** Debounce for preview requests while the user types. */
const DEBOUNCE_MS = 300

export interface AclRule {
  readonly Resource: string
  /** The resource name that the rule applies to or, if `IsPrefix` is set, the name prefix. */
  readonly Segment: string
  readonly IsPrefix: boolean
  readonly Access: string
  readonly Intentions: string
}

/** One access check to evaluate. */
export interface AccessCheck {
  readonly Resource: string
  readonly Access: string
  readonly Segment: string
}

/** The permissions that a token, policy or role would grant, as evaluated by the server. */
export interface AclPreview {
  readonly rules: readonly AclRule[]
  readonly byDefault: string
  readonly isAllowed: boolean
  /** The error that prevented the evaluation. */
  readonly problem?: LineError
}

export function useAclPreview(datacenter: string, record: AclRecord, question: AccessCheck): AclPreview | undefined {
  const [preview, setPreview] = useState<AclPreview>()
  const { Rules = '', Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies } = record
  const Holder = { Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies }
  const body = JSON.stringify({ Rules, Holder, Requests: [question] })
  useEffect(() => {
    const stop = new AbortController()
    const load = async () => {
      try {
        const path = apiPath(datacenter, '/v1/internal/acl/preview')
        const result = await (await apiRequest(path, { method: 'POST', body, signal: stop.signal })).json()
        if (stop.signal.aborted) return
        const { Rules: rules, DefaultPolicy: byDefault, Requests } = result
        setPreview({ rules: rules ?? [], byDefault, isAllowed: Requests[0].Allow })
      } catch (thrown) {
        if (stop.signal.aborted) return
        const [, line = '0', text = (thrown as Error).message] =
          /At (\d+):\d+: (.*)/s.exec((thrown as Error).message) ?? []
        setPreview({ rules: [], byDefault: '', isAllowed: false, problem: { line: Number(line), text } })
      }
    }
    const timer = setTimeout(load, preview === undefined ? 0 : DEBOUNCE_MS)
    return () => {
      clearTimeout(timer)
      stop.abort()
    }
  }, [datacenter, body])
  return preview
}
