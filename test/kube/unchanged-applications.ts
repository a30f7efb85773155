/**
 * Deploys the applications in `unchanged/`, whose manifests know nothing of the mesh, and makes calls from their pods.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { type Clusters, IMAGE } from './clusters.ts'
import { DATABASE_IMAGE } from './images.ts'

const FOLDER = fileURLToPath(new URL('./unchanged/', import.meta.url))
const read = (name: string): string => readFileSync(FOLDER + name, 'utf8')
const PROGRAMS = readdirSync(FOLDER).filter((name) => name.endsWith('.ts'))

/** Applies manifests, after replacing their placeholders. */
function applyText(
  clusters: Clusters,
  kubectl: string,
  text: string,
  values: Readonly<Record<string, string>> = {},
): void {
  const all: Readonly<Record<string, string>> = { NODE_IMAGE: IMAGE, DATABASE_IMAGE: DATABASE_IMAGE.tag, ...values }
  clusters.write(
    'manifests.yaml',
    text.replace(/\b[A-Z_]+\b/g, (word) => all[word] ?? word),
  )
  clusters.sh(`${kubectl} apply --filename manifests.yaml`)
}

/** Applies a file from `unchanged/` whose objects name their namespaces. */
export const apply = (clusters: Clusters, context: string, file: string): void =>
  applyText(clusters, `kubectl --context ${context}`, read(file))

/** One namespace of one cluster. */
export class Namespace {
  /** The kubectl command for this namespace. */
  readonly kubectl: string
  readonly #clusters: Clusters

  /** Creates the namespace with the test programs, and labels it for injection. */
  constructor(clusters: Clusters, context: string, name: string, { isInMesh = true } = {}) {
    this.#clusters = clusters
    this.kubectl = `kubectl --context ${context} --namespace ${name}`
    this.sh(`create namespace ${name}`)
    this.sh(`create configmap programs ${PROGRAMS.map((file) => `--from-file=${FOLDER}${file}`).join(' ')}`)
    if (isInMesh) this.sh(`label namespace ${name} consul.hashicorp.com/connect-inject=true`)
  }

  /** Runs kubectl, and returns its output. */
  sh(command: string): string {
    return this.#clusters.sh(`${this.kubectl} ${command}`)
  }

  apply(...files: readonly string[]): void {
    applyText(this.#clusters, this.kubectl, files.map(read).join('---\n'))
  }

  applyTemplate(file: string, values: Readonly<Record<string, string>>): void {
    applyText(this.#clusters, this.kubectl, read(file), values)
  }

  /** Applies a custom resource. */
  configure(kind: string, name: string, spec: object): void {
    this.#clusters.write('entry.json', { apiVersion: 'consul.hashicorp.com/v1alpha1', kind, metadata: { name }, spec })
    this.sh('apply --filename entry.json')
  }

  /** Returns a script that waits until these workloads are ready. */
  rollouts(workloads: readonly string[]): string {
    return workloads.map((each) => `${this.kubectl} rollout status ${each} --timeout=400s`).join(' && ')
  }

  /** Returns the command that runs a program in a pod's main container. */
  exec(pod: string, program: string): string {
    return `${this.kubectl} exec --stdin ${pod} --container main -- ${program}`
  }

  /** Calls URLs from a pod, until every result equals or matches the expected one. */
  async expectCalls(pod: string, expected: Readonly<Record<string, string | RegExp>>): Promise<void> {
    const wanted = Object.values(expected)
    const matches = (result: string, index: number) =>
      typeof wanted[index] === 'string' ? result === wanted[index] : wanted[index]?.test(result)
    const command = this.exec(pod, `node /app/call.ts ${Object.keys(expected).join(' ')}`)
    await this.#clusters.until(`calls to ${Object.keys(expected).join(', ')}`, command, (text) =>
      JSON.parse(text).every(matches),
    )
  }
}

/** A pod that calls some URLs repeatedly. */
export interface Load {
  readonly from: Namespace
  readonly pod: string
  readonly urls: readonly string[]
}

/** The distinct results for each URL, and the time of each failure. */
interface LoadResults {
  readonly results: Readonly<Record<string, readonly string[]>>
  readonly failures: string
}

/** Returns a script that starts the loads in the background. They run until the file `stop` exists. */
function startScript(loads: readonly Load[]): string {
  const start = loads.map(
    ({ from, pod, urls }, index) =>
      `: > load-${index}; until [ -e stop ]; do sleep 0.2; done |
         ${from.exec(pod, `node /app/load.ts ${urls.join(' ')}`)} > load-${index} 2> failures-${index} &
       until grep -q started load-${index}; do kill -0 $! || { touch stop; cat failures-${index} >&2; exit 1; }; sleep 0.1; done`,
  )
  return `rm -f stop load-* failures-*\n${start.join('\n')}`
}

function readResults(clusters: Clusters, loads: readonly Load[]): LoadResults {
  const counts = loads.flatMap((_, index) => Object.entries<object>(JSON.parse(clusters.sh(`tail -n 1 load-${index}`))))
  return {
    results: Object.fromEntries(counts.map(([url, each]) => [url, Object.keys(each).sort()])),
    failures: clusters.sh('head -n 30 failures-*'),
  }
}

/** Runs a script under load. */
export function resultsDuring(clusters: Clusters, loads: readonly Load[], script: string): LoadResults {
  clusters.sh(`${startScript(loads)}
    (${script}) > script.log 2>&1; code=$?
    touch stop; wait; [ $code = 0 ] || { tail -n 40 script.log >&2; exit $code; }`)
  return readResults(clusters, loads)
}

/** Like `resultsDuring()`, for steps that are not a script. */
export async function resultsUnderLoad(
  clusters: Clusters,
  loads: readonly Load[],
  steps: () => Promise<void>,
): Promise<LoadResults> {
  clusters.sh('rm -f running')
  const ended = clusters.shAsync(`${startScript(loads)}\ntouch running; wait`)
  try {
    await Promise.race([ended, clusters.until('the load runs', 'test -e running')])
    await steps()
  } finally {
    clusters.sh('touch stop')
    await ended
  }
  return readResults(clusters, loads)
}
