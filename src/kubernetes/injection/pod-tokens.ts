/**
 * Deletes the ACL tokens of deleted pods. Each injected pod logs in once, and cannot log out when it terminates.
 */
import { type Clock, messageOf } from '#base'
import { type HttpClient, listOf, segment } from '#client'
import { string, struct, time } from '#codec'
import type { Pod } from '../api/resources.ts'

/** Tokens newer than this are skipped, since their pods have just started. */
const MIN_TOKEN_AGE_MS = 5 * 60_000
/** Matches the description of a login token, which ends with the pod's login metadata as JSON. */
const DESCRIPTION = /^token created via login: (\{.*\})$/s

const tokensOf = (method: string) => ({
  path: `/v1/acl/tokens?authmethod=${segment(method)}`,
  kind: listOf(struct('PodToken', { AccessorID: string, Description: string, CreateTime: time })),
})

/** The metadata that a pod sends at login. */
interface PodLogin {
  /** The pod, as `namespace/name`. */
  readonly pod: string
  readonly uid?: string
}

/** The pod that a token was issued to, if known. */
function podOf(description: string): PodLogin | undefined {
  const [, text] = DESCRIPTION.exec(description) ?? []
  if (text === undefined) return undefined
  try {
    const meta: { readonly pod?: unknown; readonly uid?: unknown } = JSON.parse(text)
    if (typeof meta.pod !== 'string') return undefined
    return { pod: meta.pod, ...(typeof meta.uid === 'string' ? { uid: meta.uid } : {}) }
  } catch {
    return undefined
  }
}

/**
 * Deletes the tokens whose pods no longer exist.
 *
 * @param method - the auth method that the pods log in with
 * @param pods - lists all pods that use the method. It is called after the tokens are read, so that a new pod is not
 *   mistaken for a deleted one.
 * @throws the errors of the servers and of pods()
 */
export async function deleteOrphanedTokens(
  client: HttpClient,
  method: string,
  pods: () => Promise<readonly Pod[]>,
  clock: Clock,
): Promise<void> {
  const tokens = (await client.get(tokensOf(method))).flatMap(({ AccessorID, Description, CreateTime }) => {
    const login = podOf(Description)
    const isYoung = clock.wallMs() - Date.parse(CreateTime) < MIN_TOKEN_AGE_MS
    return login === undefined || isYoung ? [] : [{ AccessorID, login }]
  })
  if (tokens.length === 0) return
  const uids = new Map((await pods()).map(({ metadata }) => [`${metadata.namespace}/${metadata.name}`, metadata.uid]))
  const failures: string[] = []
  for (const { AccessorID, login } of tokens) {
    if (uids.has(login.pod) && (login.uid === undefined || login.uid === uids.get(login.pod))) continue
    // A failed deletion must not block the others.
    await client.expect('DELETE', `/v1/acl/token/${AccessorID}`).catch((error: unknown) => {
      failures.push(messageOf(error))
    })
  }
  if (failures[0] !== undefined) throw new Error(failures[0])
}
