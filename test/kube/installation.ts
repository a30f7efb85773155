/**
 * Test helpers for Helm releases: values for a small datacenter, and commands to install and query it.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { seconds } from '../support/eventually.ts'
import type { Clusters } from './clusters.ts'

export const SECRET = 'consul-federation'
/** Federates as Consul's guide does: with flat names and the federation secret. */
export const FEDERATE_FLAT =
  'hanse k8s federate -primary-context dc1 -secondary-context dc2 -enable-namespaces=false -invite=false -verify=false'
const BOOTSTRAP_SECRET = 'consul-bootstrap-acl-token'
/** One server and one gateway are enough for most tests. */
const ONE_OF_EACH = { server: { replicas: 1 }, meshGateway: { enabled: true, replicas: 1 } }

type Values = Readonly<Record<string, unknown>>

/** Deep-merges values, as Helm does with several values files. */
export function merged(under: Values, over: Values): Values {
  const result: Record<string, unknown> = { ...under }
  for (const [key, value] of Object.entries(over)) {
    const below = result[key]
    result[key] = isValues(below) && isValues(value) ? merged(below, value) : value
  }
  return result
}

const isValues = (value: unknown): value is Values =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Values for a primary with TLS, ACLs and gossip encryption. As in Consul's guide, names are flat. */
export function primaryValues(more: Values = {}): Values {
  const global = {
    name: 'consul',
    datacenter: 'dc1',
    tls: { enabled: true },
    federation: { enabled: true, createFederationSecret: true },
    acls: { manageSystemACLs: true, createReplicationToken: true },
    gossipEncryption: { autoGenerate: true },
  }
  return merged({ ...ONE_OF_EACH, global }, more)
}

/**
 * Values for a secondary that is configured from the federation secret. `apiUrl` is the URL of its own Kubernetes API
 * server.
 */
export function secondaryValues(datacenter: string, apiUrl: string, more: Values = {}, secretName = SECRET): Values {
  const from = (secretKey: string) => ({ secretName, secretKey })
  const global = {
    name: 'consul',
    datacenter,
    tls: { enabled: true, caCert: from('caCert'), caKey: from('caKey') },
    federation: { enabled: true, primaryDatacenter: 'dc1', k8sAuthMethodHost: apiUrl },
    acls: { manageSystemACLs: true, replicationToken: from('replicationToken') },
    gossipEncryption: from('gossipEncryptionKey'),
  }
  const items = [{ key: 'serverConfigJSON', path: 'config.json' }]
  const server = { replicas: 1, extraVolumes: [{ type: 'secret', name: secretName, items, load: true }] }
  return merged({ ...ONE_OF_EACH, global, server }, more)
}

/** One release in one cluster. */
export class Installation {
  readonly context: string
  readonly release: string
  readonly namespace: string
  /** The prefix of the release's object names. */
  readonly name: string
  readonly #clusters: Clusters

  constructor(clusters: Clusters, context: string, { release = 'consul', namespace = 'consul', name = 'consul' } = {}) {
    this.name = name
    this.#clusters = clusters
    this.context = context
    this.release = release
    this.namespace = namespace
  }

  /** The name of the federation secret. */
  get secret(): string {
    return `${this.name}-federation`
  }

  /** The `https://host:port` URL of the cluster's API server. */
  get apiUrl(): string {
    const path = '{.clusters[0].cluster.server}'
    return this.#clusters.sh(`kubectl config view --context ${this.context} --minify --output jsonpath='${path}'`)
  }

  /** Installs or upgrades the release. @returns Helm's output */
  apply(values: Values): string {
    const file = `${this.release}-${this.context}.json`
    this.#clusters.write(file, values)
    const flags = `--kube-context ${this.context} --namespace ${this.namespace} --create-namespace --values ${file}`
    return this.#clusters.sh(`helm upgrade --install ${this.release} "$(hanse k8s chart)" ${flags}`)
  }

  /** Builds a kubectl command for the release's namespace, for use with `sh` and `until`. */
  kubectl(command: string): string {
    return `kubectl --context ${this.context} --namespace ${this.namespace} ${command}`
  }

  /** Builds a `consul` command that runs in the first server pod. */
  consul(command: string): string {
    return this.kubectl(`exec statefulset/${this.name}-server -- consul ${command}`)
  }

  /** Like `consul()`, but with the primary's bootstrap token, which is passed on stdin. */
  consulAsManager(command: string): string {
    const token = this.kubectl(`get secret ${BOOTSTRAP_SECRET} --output jsonpath='{.data.token}' | base64 -d`)
    const run = `exec --stdin statefulset/${this.name}-server -- sh -c 'CONSUL_HTTP_TOKEN=$(cat) consul ${command}'`
    return `${token} | ${this.kubectl(run)}`
  }

  /** Returns the decoded values of all Secrets in the release's namespace, by `name/key`. Helm's records are left out. */
  secrets(): ReadonlyMap<string, string> {
    const list = this.#clusters.sh(this.kubectl('get secrets --field-selector type!=helm.sh/release.v1 --output json'))
    const { items }: { items: { metadata: { name: string }; data?: Record<string, string> }[] } = JSON.parse(list)
    return new Map(
      items.flatMap(({ metadata, data = {} }) =>
        Object.entries(data).map(([key, value]): [string, string] => [`${metadata.name}/${key}`, atob(value)]),
      ),
    )
  }

  /** Copies the federation secret to another cluster, as the documentation does. */
  async giveSecretTo(other: Installation): Promise<void> {
    await this.#clusters.until('the federation secret is there', this.kubectl(`get secret ${this.secret}`))
    const namespace = `kubectl --context ${other.context} create namespace ${other.namespace}`
    this.#clusters.sh(`${namespace} --dry-run=client --output yaml | ${other.kubectl('apply --filename -')}`)
    const read = this.kubectl(`get secret ${this.secret} --output yaml`)
    const portable = "grep -v '^  \\(namespace\\|resourceVersion\\|uid\\):'"
    this.#clusters.sh(`${read} | ${portable} | ${other.kubectl('apply --filename -')}`)
  }
}

/** Waits until each datacenter can list the other's services, and prints how long that took. */
export async function federated(
  clusters: Clusters,
  [one, other]: readonly [Installation, Installation],
  t: TestContext,
  since: string,
): Promise<void> {
  const startedMs = performance.now()
  const hasGateway = (text: string) => /mesh-gateway$/m.test(text)
  // A request that is in flight when its server pod is deleted can hang, so time out and retry.
  const read = (from: Installation, of: Installation) =>
    `timeout 10 ${from.consul(`catalog services -datacenter ${of.context}`)}`
  await clusters.until(`${one.context} reads ${other.context}`, read(one, other), hasGateway)
  await clusters.until(`${other.context} reads ${one.context}`, read(other, one), hasGateway)
  t.diagnostic(`${since} → each reads the other: ${seconds(performance.now() - startedMs)}`)
}

/** Installs a primary, and a secondary in each other cluster, as in the guide. */
export async function installFederation(
  clusters: Clusters,
  t: TestContext,
  contexts: readonly string[],
): Promise<readonly Installation[]> {
  clusters.clean(contexts)
  const [primary, ...secondaries] = contexts.map((context) => new Installation(clusters, context))
  assert.ok(primary)
  primary.apply(primaryValues())
  for (const secondary of secondaries) {
    await primary.giveSecretTo(secondary)
    secondary.apply(secondaryValues(secondary.context, secondary.apiUrl))
  }
  for (const secondary of secondaries)
    await federated(clusters, [primary, secondary], t, `${secondary.context} installed`)
  return [primary, ...secondaries]
}
