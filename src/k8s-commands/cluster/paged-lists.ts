/**
 * Lists Kubernetes objects page by page. `kubectl get` holds all pages in memory before it prints any, which takes
 * gigabytes for 10,000 pods, so each page is a separate `kubectl get --raw`.
 */
import { errorMessageOf } from '#base'
import { CONSUL_API_GROUP, kubernetesError } from '#kubernetes'

/** kubectl's own page size. */
const PAGE_SIZE = 500
/** Kubernetes supports this many pods in a cluster. */
const MAX_LISTED_OBJECTS = 150_000
/** A page may be empty, so the number of objects does not bound the number of pages. */
const MAX_PAGES = 1_000
const MAX_ATTEMPTS = 3
const EXPIRED = /\((?:Expired|Gone)\)|continue parameter is too old/
/** Deeper values are kept as they are, because a tenant chooses the depth of some fields. */
const MAX_SHARED_DEPTH = 16

/** The API versions of the resources whose number grows with the cluster. */
const API_VERSIONS = new Map(
  Object.entries({
    v1: ['pods', 'events', 'services', 'serviceaccounts', 'namespaces', 'nodes'],
    'apps/v1': ['deployments', 'replicasets', 'statefulsets', 'daemonsets'],
    'batch/v1': ['jobs', 'cronjobs'],
    'discovery.k8s.io/v1': ['endpointslices'],
    'networking.k8s.io/v1': ['networkpolicies', 'ingresses'],
    'gateway.networking.k8s.io/v1': ['httproutes'],
    'monitoring.coreos.com/v1': ['servicemonitors', 'podmonitors'],
  }).flatMap(([version, plurals]) => plurals.map((plural) => [plural, version])),
)
const CLUSTER_SCOPED = ['namespaces', 'nodes']
const QUERY_PARAMETERS = new Map([
  ['--selector', 'labelSelector'],
  ['--field-selector', 'fieldSelector'],
])

interface Page<T> {
  readonly kind?: string
  readonly apiVersion?: string
  readonly metadata?: { readonly continue?: string }
  readonly items?: readonly T[] | null
}

/**
 * Translates the arguments of `kubectl get` to the URL of each resource's first page.
 *
 * @returns undefined for a list that stays small, such as one that selects a release's own objects
 */
export function pagedListUrls(args: readonly string[], ownNamespace: string): readonly string[] | undefined {
  const [resources = '', ...flags] = args
  const query = new URLSearchParams({ limit: String(PAGE_SIZE) })
  let namespace: string | undefined
  for (let flag = flags.shift(); flag !== undefined; flag = flags.shift()) {
    const parameter = QUERY_PARAMETERS.get(flag)
    if (parameter !== undefined) query.set(parameter, flags.shift() ?? '')
    else if (flag === '--namespace') namespace = flags.shift() || ownNamespace
    else if (flag === '--all-namespaces') namespace = ''
    else return undefined
  }
  const urls: string[] = []
  for (const resource of resources.split(',')) {
    const [plural = ''] = resource.split('.')
    const version = resource.endsWith(`.${CONSUL_API_GROUP}`)
      ? `${CONSUL_API_GROUP}/v1alpha1`
      : API_VERSIONS.get(plural)
    if (version === undefined || ![plural, `${plural}.${version.split('/')[0]}`].includes(resource)) return undefined
    const where = CLUSTER_SCOPED.includes(plural) ? '' : namespace
    if (where === undefined && query.has('labelSelector')) return undefined
    const scope = where === '' ? '' : `/namespaces/${encodeURIComponent(where ?? ownNamespace)}`
    urls.push(`/${version === 'v1' ? 'api' : 'apis'}/${version}${scope}/${plural}?${query}`)
  }
  return urls
}

const failure = (reason: string) => kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })

/**
 * Reads all pages of a list, and retains only what `trim` returns. Starts again if the API server has compacted the
 * list's snapshot, because the rest of a newer one could miss objects.
 *
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function readPagedList<T>(
  url: string,
  read: (url: string) => Promise<string>,
  trim: (object: T) => T,
): Promise<readonly T[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await readPages(url, read, trim)
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !EXPIRED.test(errorMessageOf(error))) throw error
    }
  }
}

async function readPages<T>(url: string, read: (url: string) => Promise<string>, trim: (object: T) => T) {
  const objects: T[] = []
  let next = ''
  for (let pages = 0; pages < MAX_PAGES && objects.length <= MAX_LISTED_OBJECTS; pages++) {
    const { kind, apiVersion, metadata, items } = parsePage<T>(
      await read(next ? `${url}&continue=${encodeURIComponent(next)}` : url),
    )
    // The items of a built-in resource have no type of their own.
    const type = kind === undefined ? {} : { apiVersion, kind: kind.replace(/List$/, '') }
    for (const item of items ?? []) {
      const object = trim({ ...type, ...withoutBookkeeping(item) })
      objects.push(shareEqualParts(object, objects.at(-1)))
    }
    next = metadata?.continue ?? ''
    if (next === '') return objects
  }
  throw failure(`the list exceeds the limit of ${MAX_LISTED_OBJECTS} objects, or of ${MAX_PAGES} pages`)
}

function parsePage<T>(text: string): Page<T> {
  try {
    const page = JSON.parse(text)
    if (page.items === null || Array.isArray(page.items)) return page
  } catch {
    // The parser's error would quote an object, which may contain secrets.
  }
  throw failure('the response is not a list of objects')
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null

/** Each of these two fields is about as large as the rest of the object. */
function withoutBookkeeping<T>(object: T): T {
  const metadata = isObject(object) ? object['metadata'] : undefined
  if (!isObject(metadata)) return object
  const { managedFields: _fields, ...rest } = metadata
  if (isObject(rest['annotations'])) delete rest['annotations']['kubectl.kubernetes.io/last-applied-configuration']
  return { ...object, metadata: rest }
}

/**
 * Replaces each part of `value` that equals the same part of `before` with that part. A list is sorted by name, so
 * replicas are neighbors, and need memory only for their differences.
 */
export function shareEqualParts<T>(value: T, before: T | undefined, depth = 0): T {
  if (before !== undefined && value === before) return before
  if (!isObject(value) || !isObject(before) || Array.isArray(value) !== Array.isArray(before)) return value
  if (depth > MAX_SHARED_DEPTH) return value
  const [parts, earlier]: [Record<string, unknown>, Record<string, unknown>] = [value, before]
  const keys = Object.keys(parts)
  let isEqual = keys.length === Object.keys(earlier).length
  for (const key of keys) {
    const other = Object.hasOwn(earlier, key) ? earlier[key] : undefined
    if (other !== undefined && shareEqualParts(parts[key], other, depth + 1) === other) parts[key] = other
    else isEqual = false
  }
  return isEqual ? before : value
}
