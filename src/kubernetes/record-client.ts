/**
 * Reads and writes the controller's records in the servers, which may run an earlier release during an upgrade.
 *
 * The controller takes no part in gossip, and each request may reach another server. The client therefore detects an
 * earlier release from each response, and remembers nothing.
 */
import { type ApiResource, clientError, type HttpClient, nonNullList } from '#client'
import {
  any,
  ExceptionBypass,
  KubernetesGateway,
  KubernetesRoute,
  KubernetesService,
  list,
  MultiClusterServices,
  NamespacePolicy,
  struct,
} from '#codec'

interface RecordApi<T> extends ApiResource<T> {
  /** The first release whose servers have the endpoint. */
  readonly since: string
  /** The fields that some of those servers reject, and without which a record still works. */
  readonly newerFields?: readonly string[]
}

export const RECORD_APIS = {
  services: {
    path: '/v1/internal/kubernetes-services',
    kind: nonNullList(KubernetesService),
    since: '0.2.0',
    newerFields: ['IsVacant'],
  },
  gatewayApi: {
    path: '/v1/internal/gateway-api',
    kind: struct('GatewayApiRecords', { Gateways: list(KubernetesGateway), Routes: list(KubernetesRoute) }),
    since: '0.2.0',
    newerFields: ['Grants', 'Source', 'Plaintext', 'Access'],
  },
  multiClusterServices: { path: '/v1/internal/multi-cluster-services', kind: MultiClusterServices, since: '0.2.0' },
  namespacePolicies: {
    path: '/v1/internal/namespace-policies',
    kind: nonNullList(NamespacePolicy),
    since: '0.3.0',
    newerFields: ['Egress', 'NameServers'],
  },
  exceptionBypasses: { path: '/v1/internal/exception-bypasses', kind: nonNullList(ExceptionBypass), since: '0.6.0' },
  localIntentions: { path: '/v1/internal/local-intentions', kind: nonNullList(any), since: '0.3.0' },
} as const

/**
 * Reads the stored records.
 * @returns undefined if the server predates the endpoint
 * @throws the servers' errors
 */
export async function readRecords<T>(client: HttpClient, api: RecordApi<T>): Promise<T | undefined> {
  const response = await client.getAllowingNotFound(api.path)
  return response.status === 404 ? undefined : client.decode(api, response)
}

/**
 * Writes records, without the newer fields that the server rejects. The first resync after its upgrade adds them.
 * @param body - JSON; newer fields are omitted from it, and from the records in its lists, at any depth
 * @param onOmitted - called for each omitted field
 * @throws the servers' errors
 */
export async function writeRecords<T>(
  client: HttpClient,
  api: RecordApi<T>,
  body: unknown,
  onOmitted?: (field: string) => void,
): Promise<void> {
  try {
    await client.expect('PUT', api.path, { body })
  } catch (error) {
    if (!clientError.is(error, 'API_STATUS') || !isObject(body)) throw error
    const { newerFields = [] } = api
    const field = newerFields.find((each) => error.message.includes(`unknown field "${each}"`))
    if (field === undefined) throw error
    const remaining = newerFields.filter((each) => each !== field)
    onOmitted?.(field)
    await writeRecords(client, { ...api, newerFields: remaining }, withoutField(body, field), onOmitted)
  }
}

const isObject = (json: unknown): json is object => typeof json === 'object' && json !== null

function withoutField(body: object, field: string): object {
  const strip = (item: unknown) => (isObject(item) && !Array.isArray(item) ? withoutField(item, field) : item)
  return Object.fromEntries(
    Object.entries(body)
      .filter(([name]) => name !== field)
      .map(([name, value]) => [name, Array.isArray(value) ? value.map(strip) : value]),
  )
}
