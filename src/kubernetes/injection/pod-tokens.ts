/**
 * Cleans up two kinds of ACL tokens:
 * - Tokens of deleted pods, because a pod cannot log out when it terminates.
 * - Tokens that still have a flat service name after the migration to namespace-qualified names.
 */
import { type Clock, errorMessageOf, MINUTE_MS } from '#base'
import { BINDING_RULES_RESOURCE, encodePathSegment, type HttpClient, nonNullList } from '#client'
import { ACLTokenListStub, string, struct } from '#codec'
import { isNamespaceName, POD_UID_META_KEY } from '#mesh'
import type { KubeApi } from '../api/kube-api.ts'
import { PODS, type Pod } from '../api/resources.ts'
import { USES_QUALIFIED_NAMES_META_KEY } from '../registration/pod-instances.ts'

/** Tokens newer than this are skipped, since their pods have just started. */
const MIN_TOKEN_AGE_MS = 5 * MINUTE_MS
/** Matches the description of a login token, which ends with the pod's login metadata as JSON. */
const DESCRIPTION = /^token created via login: (\{.*\})$/s
const POD_NAME = /^[a-z0-9][a-z0-9.-]{0,252}$/

const tokensOf = (method: string) => ({
  path: `/v1/acl/tokens?authmethod=${encodePathSegment(method)}`,
  kind: nonNullList(ACLTokenListStub),
})

/** The pod that logged in. */
export interface LoggedInPodRef {
  /** The pod, as `namespace/name`. */
  readonly pod: string
  readonly uid?: string
}

/**
 * The pod that a token was issued to, if known. The pod identity verified by Kubernetes takes precedence over the
 * client's login metadata.
 */
function podOf({ KubernetesPod: bound, Description }: ACLTokenListStub): LoggedInPodRef | undefined {
  if (bound !== null) return { pod: `${bound.Namespace}/${bound.Name}`, uid: bound.UID }
  const [, text] = DESCRIPTION.exec(Description) ?? []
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
 * Asks the API server whether a pod exists, whatever its labels are.
 *
 * @param only - if set, pods outside this namespace are treated as nonexistent
 * @throws KUBE_STATUS, KUBE_UNREACHABLE
 */
export async function podExists(api: KubeApi, { pod, uid }: LoggedInPodRef, only?: string): Promise<boolean> {
  const [namespace = '', name = ''] = pod.split('/')
  // Validate the names first: they can come from login metadata, which the client controls.
  if (!isNamespaceName(namespace) || !POD_NAME.test(name) || (only ?? namespace) !== namespace) return false
  const { items } = await api.list<Pod>(PODS, namespace, { fieldSelector: `metadata.name=${name}` })
  return items.some(({ metadata }) => metadata.name === name && (uid === undefined || uid === metadata.uid))
}

/**
 * Deletes the tokens whose pods no longer exist.
 *
 * @param method - the auth method that the pods log in with
 * @param pods - lists the pods that use the method. It is called after the tokens are read, so that a new pod is not
 *   mistaken for a deleted one.
 * @param exists - double-checks each pod that pods() did not return, because pods() selects by a label that can be
 *   removed from a running pod
 * @throws the errors of the servers, of pods() and of exists()
 */
export async function deleteOrphanedTokens(
  client: HttpClient,
  method: string,
  pods: () => Promise<readonly Pod[]>,
  clock: Clock,
  exists: (login: LoggedInPodRef) => Promise<boolean>,
): Promise<void> {
  const tokens = (await client.get(tokensOf(method))).flatMap((token) => {
    const login = podOf(token)
    const isYoung = clock.wallMs() - Date.parse(token.CreateTime) < MIN_TOKEN_AGE_MS
    return login === undefined || isYoung ? [] : [{ AccessorID: token.AccessorID, login }]
  })
  if (tokens.length === 0) return
  const uids = new Map((await pods()).map(({ metadata }) => [`${metadata.namespace}/${metadata.name}`, metadata.uid]))
  await deleteTokens(client, tokens, async ({ login }) => {
    const isListed = uids.has(login.pod) && (login.uid === undefined || login.uid === uids.get(login.pod))
    return !isListed && !(await exists(login))
  })
}

/**
 * After the migration to qualified names, deletes the tokens whose service identity came from the old flat-name binding
 * rule. Such an identity now refers to a service in the `default` namespace. A token is retained in two cases:
 * - One of the user's binding rules could have granted the identity.
 * - The token's pod is still registered under that flat name.
 *
 * @throws the errors of the servers
 */
export async function deleteUnqualifiedNameTokens(client: HttpClient, method: string): Promise<void> {
  const tokens = (await client.get(tokensOf(method))).filter(({ ServiceIdentities }) => ServiceIdentities?.length)
  if (tokens.length === 0) return
  const rules = await client.get(BINDING_RULES_RESOURCE, { query: { authmethod: method } })
  const templates = rules.filter(({ BindType }) => BindType === 'service').map(({ BindName }) => BindName)
  await deleteTokens(client, tokens, async (token) => {
    for (const { ServiceName } of token.ServiceIdentities ?? []) {
      if (templates.some((template) => canProduce(template, ServiceName))) continue
      if (!(await isRegisteredAs(client, podOf(token), ServiceName))) return true
    }
    return false
  })
}

/** Whether a binding rule's `BindName` template can expand to `name`. */
function canProduce(template: string, name: string): boolean {
  const parts = template.toLowerCase().split(/\$\{[^}]*\}/)
  if (parts.length === 1) return parts[0] === name
  let end = 0
  for (const part of parts) {
    const start = name.indexOf(part, end)
    if (start < 0) return false
    end = start + part.length
  }
  return name.startsWith(parts[0] ?? '') && name.endsWith(parts.at(-1) ?? '')
}

async function isRegisteredAs(
  client: HttpClient,
  login: LoggedInPodRef | undefined,
  service: string,
): Promise<boolean> {
  if (login?.uid === undefined || !/^[\w-]{1,64}$/.test(login.uid)) return false
  const instances = {
    path: `/v1/catalog/connect/${encodePathSegment(service)}`,
    kind: nonNullList(struct('Instance', { Node: string })),
  }
  // Ignore pods that have qualified names. They never need a service identity, and a login without a pod-bound
  // credential can falsely claim to come from such a pod.
  const filter = `ServiceMeta["${POD_UID_META_KEY}"] == "${login.uid}" and "${USES_QUALIFIED_NAMES_META_KEY}" not in ServiceMeta`
  return (await client.get(instances, { query: { filter } })).length > 0
}

/** Deletes the tokens that meet a condition. A failure does not block the other tokens. @throws the first failure */
async function deleteTokens<T extends { readonly AccessorID: string }>(
  client: HttpClient,
  tokens: readonly T[],
  isObsolete: (token: T) => Promise<boolean>,
): Promise<void> {
  const failures: string[] = []
  for (const token of tokens) {
    try {
      if (await isObsolete(token)) await client.expect('DELETE', `/v1/acl/token/${token.AccessorID}`)
    } catch (error) {
      failures.push(errorMessageOf(error))
    }
  }
  if (failures[0] !== undefined) throw new Error(failures[0])
}
