/**
 * Tests how the commands list the objects of a large cluster.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type KubeObject, kubernetesError } from '#kubernetes'
import { listPortExceptions } from '../status/audit-status.ts'
import { ClusterTools } from './cluster-tools.ts'
import { listObjects } from './mesh-pods.ts'
import { pagedListUrls } from './paged-lists.ts'

const failure = (reason: string) => kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })
const EXPIRED = failure('Error from server (Expired): The provided continue parameter is too old')

/** Answers each request with the next response. */
class Scripted extends ClusterTools {
  readonly tokens: (string | null)[] = []
  readonly #responses: (object | string)[]

  constructor(...responses: (object | string)[]) {
    super({ context: undefined, namespace: 'consul', signal: new AbortController().signal })
    this.#responses = responses
  }

  override async kubectl([, , url = '']: readonly string[]): Promise<string> {
    this.tokens.push(new URL(url, 'http://localhost').searchParams.get('continue'))
    const response = this.#responses.shift()
    if (response instanceof Error) throw response
    return typeof response === 'string' ? response : JSON.stringify(response)
  }
}

const page = (next: string, ...items: readonly object[]) => ({
  ...{ apiVersion: 'v1', kind: 'PodList', metadata: { continue: next }, items },
})
const named = (name: string) => ({ metadata: { name } })
const listPods = (tools: ClusterTools) => listObjects<KubeObject>(tools, 'pods', '--all-namespaces')

test("kubectl's arguments become one URL for each resource, unless the list stays small", () => {
  const urlsOf = (words: string) => pagedListUrls(words.split(' '), 'consul')
  assert.deepEqual(urlsOf('pods --all-namespaces --selector !a --field-selector b=c'), [
    '/api/v1/pods?limit=500&labelSelector=%21a&fieldSelector=b%3Dc',
  ])
  assert.deepEqual(urlsOf('events,nodes'), ['/api/v1/namespaces/consul/events?limit=500', '/api/v1/nodes?limit=500'])
  assert.deepEqual(urlsOf('jobs.batch,meshes.consul.hashicorp.com --namespace a/b'), [
    '/apis/batch/v1/namespaces/a%2Fb/jobs?limit=500',
    '/apis/consul.hashicorp.com/v1alpha1/namespaces/a%2Fb/meshes?limit=500',
  ])
  for (const words of ['pods --selector app=consul', 'storageclasses', 'services.serving.knative.dev', 'pods web'])
    assert.equal(urlsOf(words), undefined, words)
})

test('a list continues after an empty page, and starts again if its token has expired', async () => {
  const tools = new Scripted(
    page('a+/=', named('gone')),
    EXPIRED,
    page('b', named('1')),
    page('c'),
    page('', named('2')),
  )
  assert.deepEqual(
    (await listPods(tools)).map(({ kind, metadata }) => `${kind} ${metadata.name}`),
    ['Pod 1', 'Pod 2'],
  )
  assert.deepEqual(tools.tokens, [null, 'a+/=', null, 'b', 'c'])
})

test('a list that cannot be completed fails, without quoting the response', async () => {
  const always = new Scripted(...[1, 2, 3, 4].flatMap(() => [page('a', named('1')), EXPIRED]))
  await assert.rejects(listPods(always), /too old/)
  assert.equal(always.tokens.length, 6)
  await assert.rejects(listPods(new Scripted(page('a', named('1')), failure('forbidden'))), /forbidden/)
  await assert.rejects(listPods(new Scripted(...Array(1_001).fill(page('a')))), /exceeds the limit/)
  await assert.rejects(listPods(new Scripted('{"hush')), { message: /: the response is not a list of objects$/ })
})

test('objects lose their bookkeeping, and share only what is equal', async () => {
  const annotations = { own: 'a', 'kubectl.kubernetes.io/last-applied-configuration': '{}' }
  const specs = [{ ports: [1, 2] }, { ports: [1, 2] }, { ports: [1] }, { ports: { 0: 1 } }, { ports: null }, {}]
  const items = specs.map((spec) => ({ metadata: { name: 'a', annotations, managedFields: [] }, spec }))
  const pods = await listPods(new Scripted(page('', ...items)))
  const metadata = { name: 'a', annotations: { own: 'a' } }
  assert.deepEqual(
    pods,
    specs.map((spec) => ({ apiVersion: 'v1', kind: 'Pod', metadata, spec })),
  )
  assert.equal(pods[0], pods[1])
})

test('a cluster without the CRD has no PortExceptions', async () => {
  const missing = failure('Error from server (NotFound): the server could not find the requested resource')
  assert.deepEqual(await listPortExceptions(new Scripted(missing)), [])
})

test("a raw request keeps the path of the server's URL, also with a kubectl that would drop it", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-kubectl-'))
  const { PATH } = process.env
  context.after(() => {
    process.env.PATH = PATH
    rmSync(directory, { recursive: true })
  })
  process.env.PATH = directory
  const requested = (server: string, version: string) => {
    const cases = `*config*) printf ${server} ;; *'mesh version'*) echo Client Version: ${version} ;; *) printf "$5" ;;`
    writeFileSync(join(directory, 'kubectl'), `#!/bin/sh\ncase "$*" in ${cases} esac\n`, { mode: 0o755 })
    const tools = new ClusterTools({ context: undefined, namespace: 'mesh', signal: context.signal })
    return tools.kubectl(['get', '--raw', '/api'])
  }
  assert.equal(await requested('https://proxy.invalid/clusters/a/', 'v1.33.1'), '/clusters/a/api')
  assert.equal(await requested('https://proxy.invalid/clusters/a', 'v1.34.0'), '/api')
  assert.equal(await requested('https://api.invalid:6443', 'v1.33.1'), '/api')
})
