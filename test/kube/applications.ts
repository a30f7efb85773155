/**
 * Deploys test applications that respond with their own name, and applies config entries for them.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { APPLICATION, type Clusters, IMAGE } from './clusters.ts'

const LOAD = readFileSync(fileURLToPath(new URL('./mesh-load.ts', import.meta.url)), 'utf8')

/** An HTTP server that responds with a fixed text, and shuts down gracefully on SIGTERM. */
const server = (text: string) =>
  `const s = require('http').createServer((_, r) => r.end('${text}')).listen(8080); process.on('SIGTERM', () => s.close())`

const INJECTED = { 'consul.hashicorp.com/connect-inject': 'true' }

export interface ApplicationOptions {
  /** Default true. */
  readonly isInMesh?: boolean
  readonly annotations?: Readonly<Record<string, string>>
  readonly replicas?: number
  readonly clusterIP?: string
  /** JavaScript that listens on port 8080. Defaults to an HTTP server. */
  readonly program?: string
  /** Whether `program` gets an HTTP readiness probe at `/`. The default program always has one. */
  readonly hasProbe?: boolean
  /** Names the Deployment `NAME-VERSION`, so that several versions can share the Service. */
  readonly version?: string
}

/**
 * Creates a Deployment, Service and ServiceAccount with this name. By default it responds with "NAME in CONTEXT" on
 * Service port 80.
 */
export function deploy(
  clusters: Clusters,
  context: string,
  name: string,
  {
    isInMesh = true,
    annotations = {},
    replicas = 1,
    clusterIP,
    program,
    hasProbe = !program,
    version,
  }: ApplicationOptions = {},
): void {
  const metadata = { name, labels: { [APPLICATION]: name } }
  const labels = { app: name, ...(version && { version }) }
  const container = {
    ...{ name: 'main', image: IMAGE, command: ['node', '-e', program ?? server(`${name} in ${context}`)] },
    ports: [{ containerPort: 8080 }],
    ...(hasProbe ? { readinessProbe: { httpGet: { path: '/', port: 8080 }, periodSeconds: 1 } } : {}),
  }
  const template = {
    metadata: { labels, annotations: { ...(isInMesh ? INJECTED : {}), ...annotations } },
    spec: { serviceAccountName: name, containers: [container] },
  }
  const items = [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { clusterIP, selector: { app: name }, ports: [{ port: 80, targetPort: 8080 }] },
    },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { ...metadata, name: version ? `${name}-${version}` : name },
      spec: { replicas, selector: { matchLabels: labels }, template },
    },
  ]
  clusters.write(`${name}.json`, { apiVersion: 'v1', kind: 'List', items })
  clusters.sh(`kubectl --context ${context} apply --filename ${name}.json`)
}

/** Applies a custom resource, by default in the primary, and waits until it is synced. */
export async function configure(
  clusters: Clusters,
  kind: string,
  name: string,
  spec: object,
  { context = 'dc1', namespace = 'default' } = {},
): Promise<void> {
  const kubectl = `kubectl --context ${context} --namespace ${namespace}`
  const apiVersion = 'consul.hashicorp.com/v1alpha1'
  clusters.write('entry.json', { apiVersion, kind, metadata: { name }, spec })
  clusters.sh(`${kubectl} apply --filename entry.json`)
  const row = `${kubectl} get ${kind.toLowerCase()} ${name} --no-headers`
  await clusters.until(`${kind} ${name} is synced`, row, (text) => /^\S+ +True (?!.*Unknown)/.test(text))
}

/** Sends requests from the `from` pod in dc1 while a command runs, and counts each distinct result. */
export function endsOfCalls(
  clusters: Clusters,
  from: string,
  url: string,
  seconds: number,
  meanwhile: string,
): Readonly<Record<string, number>> {
  clusters.write('load.ts', LOAD)
  const run = `kubectl --context dc1 exec --stdin deployment/${from} --container main -- node --input-type=module-typescript`
  const output = clusters.sh(`${run} - '${url}' ${seconds} < load.ts > ends & load=$!
    (${meanwhile}) > meanwhile 2>&1 || { cat meanwhile >&2; exit 1; }
    wait $load && cat ends`)
  return JSON.parse(output)
}

/** Like `endsOfCalls()`, but sends requests for as long as `work` runs. */
export async function endsOfCallsDuring(
  clusters: Clusters,
  from: string,
  url: string,
  work: () => unknown,
  context = 'dc1',
): Promise<Readonly<Record<string, number>>> {
  const exec = `kubectl --context ${context} exec --stdin deployment/${from} --container main --`
  clusters.write('load.ts', LOAD)
  const load = `node --input-type=module-typescript - '${url}' 1200 /tmp/stop < /tmp/load.ts > /tmp/ends`
  clusters.sh(`${exec} sh -c "rm -f /tmp/stop /tmp/ends; cat > /tmp/load.ts; (${load}) > /dev/null 2>&1 &" < load.ts`)
  try {
    await work()
  } finally {
    clusters.sh(`${exec} touch /tmp/stop`)
  }
  return JSON.parse(await clusters.until('the calls have ended', `${exec} cat /tmp/ends`, (text) => text.endsWith('}')))
}
