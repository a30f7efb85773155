/**
 * The commands that list a cluster's objects, with 10,000 pods in 2,000 Deployments: the release build and real kubectl
 * against a stand-in for the API server. Needs `kubectl` and `helm` in PATH.
 *
 * Baseline: one `kubectl get pods --output name` of the same pods.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { parseAllDocuments } from 'yaml'
import { HANSE_VERSION } from '#base'
import { withChildren } from '../support/process-use.ts'
import { asText } from '../support/report.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { DEPLOYMENTS, type ListedObject, PODS, type PodState, startListedCluster } from './listed-cluster.ts'

const CHART = join(import.meta.dirname, '../../charts/hanse')
const SAMPLE_MS = 20
const VALUES = { global: { name: 'consul', enableConsulNamespaces: true, tls: { enabled: false } } }
const RELEASE = { name: 'consul', chart: `hanse-${HANSE_VERSION}`, app_version: HANSE_VERSION, status: 'deployed' }

const LAST_APP = `app${DEPLOYMENTS - 1}`
const LAST_IDENTITY = RegExp(`"text": "identity shop/${LAST_APP}"`)

/** The arguments, how many pods the command must read, and what it must print. */
const COMMANDS: Readonly<Record<PodState, readonly (readonly [string, number, RegExp])[]>> = {
  connected: [
    ['k8s check', PODS, RegExp(`all ${PODS} are connected`)],
    ['k8s check -preview shop -format json', PODS, LAST_IDENTITY],
    ['k8s status', 0, RegExp(`all ${DEPLOYMENTS} are synced`)],
    ['k8s preflight -defaults 0.6 -format json', PODS, /^\{\n {2}"findings"/],
    ['k8s troubleshoot shop/app0-6d4cf56db6-0 app1', PODS, /app1/],
    ['k8s uninstall', PODS, /These clusters use/],
    [
      'k8s federate -primary-set global.defaults=0.6,global.tls.enabled=true -primary-context bench -secondary-context empty',
      PODS,
      // It fails at the empty secondary, before it prints the primary's problems.
      /bench: platform: .*API group list/s,
    ],
    ['connect status -format json -context bench', 0, RegExp(LAST_APP)],
  ],
  stuck: [['k8s check', PODS, RegExp(`${LAST_APP}.*: stuck in Init`)]],
  outside: [
    ['k8s check', PODS, RegExp(`${LAST_APP}.*: has no sidecar yet`)],
    ['k8s check -preview shop -format json', PODS, LAST_IDENTITY],
  ],
}

const SERVER_POD: ListedObject = {
  ...{ apiVersion: 'v1', kind: 'Pod' },
  metadata: {
    name: 'consul-server-0',
    namespace: 'consul',
    labels: { app: 'consul', component: 'server', release: 'consul' },
  },
  spec: { containers: [{ name: 'consul', env: [{ name: 'CONSUL_HTTP_ADDR', value: 'http://localhost:8500' }] }] },
  status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] },
}

/** The stand-in has no streams, so this takes the place of `kubectl port-forward`. */
const PORT_FORWARD = `const net = require('net'), server = net.createServer((socket) => {
  console.log('Handling connection')
  require('stream').pipeline(socket, net.connect(process.env.API_PORT, '127.0.0.1'), socket, () => {})
}).listen(0, '127.0.0.1', () => console.log('Forwarding from 127.0.0.1:' + server.address().port))`

/** Writes the kubeconfig, and a kubectl and a helm that run the real ones for all that the stand-in serves. */
function writeTools(folder: string, port: number): NodeJS.ProcessEnv {
  const write = (name: string, content: string) => writeFileSync(join(folder, name), content, { mode: 0o700 })
  const real = (name: string) => execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim()
  write('forward.cjs', PORT_FORWARD)
  write('values', JSON.stringify(VALUES))
  write('manifest', render('--values', join(folder, 'values')))
  write(
    'config',
    JSON.stringify({
      clusters: [
        { name: 'bench', cluster: { server: `http://127.0.0.1:${port}` } },
        // This one serves nothing, so `federate` stops after its preflight checks.
        { name: 'empty', cluster: { server: `http://127.0.0.1:${port}/empty` } },
      ],
      contexts: ['bench', 'empty'].map((name) => ({ name, context: { cluster: name } })),
      'current-context': 'bench',
    }),
  )
  write(
    'kubectl',
    `#!/bin/sh
case "$*" in
  *' port-forward '*) exec "${process.execPath}" "${folder}/forward.cjs" ;;
esac
exec "${real('kubectl')}" "$@"`,
  )
  write(
    'helm',
    `#!/bin/sh
case "$*" in
  list*json*) echo '${JSON.stringify([RELEASE])}' ;;
  list*) echo consul ;;
  'get values '* | 'get manifest '*) cat "${folder}/$2" ;;
  template*) exec "${real('helm')}" "$@" ;;
esac`,
  )
  return {
    PATH: `${folder}:${process.env.PATH}`,
    HOME: folder,
    KUBECONFIG: join(folder, 'config'),
    API_PORT: String(port),
  }
}

const render = (...args: readonly string[]): string =>
  execFileSync('helm', ['template', 'consul', CHART, '--namespace', 'consul', ...args], {
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  })

/** The resident memory of a process and its descendants. Processes of one program share its file's pages. */
function residentMibOf(pid: number): number {
  const mapped = new Map<string, number>()
  let own = 0
  for (const each of withChildren(pid)) {
    const status = readFileSync(`/proc/${each}/status`, 'latin1')
    const mibOf = (field: string) => Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) / 1024
    const program = readlinkSync(`/proc/${each}/exe`)
    own += mibOf('VmRSS') - mibOf('RssFile')
    mapped.set(program, Math.max(mapped.get(program) ?? 0, mibOf('RssFile')))
  }
  return [...mapped.values()].reduce((sum, each) => sum + each, own)
}

async function measure(command: readonly string[], env: NodeJS.ProcessEnv) {
  const startedMs = performance.now()
  // `times` includes the descendants that have exited.
  const child = spawn('sh', ['-c', '"$@" 2>&1; times >&2', 'sh', ...command], {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let peakMib = 0
  const sampler = setInterval(() => {
    try {
      peakMib = Math.max(peakMib, residentMibOf(child.pid ?? 0))
    } catch {
      // A process has exited during the sample.
    }
  }, SAMPLE_MS)
  const [output, times] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]).finally(
    () => clearInterval(sampler),
  )
  const cpuSeconds = [...times.matchAll(/(\d+)m([\d.]+)s/g)].reduce(
    (sum, [, m, s]) => sum + 60 * Number(m) + Number(s),
    0,
  )
  return { output, seconds: (performance.now() - startedMs) / 1e3, cpuSeconds, peakMib }
}

export async function run(): Promise<readonly BenchResult[]> {
  // The stand-in has no tokens.
  const manifest = render(
    '--set-string',
    'global.defaults=0.6',
    '--set',
    'global.name=consul,global.acls.manageSystemACLs=false',
  )
  const ofChart = parseAllDocuments(manifest).flatMap((document): ListedObject[] => document.toJS() ?? [])
  const results: BenchResult[] = []
  const failures: string[] = []
  let baseline: Awaited<ReturnType<typeof measure>> | undefined
  for (const state of ['connected', 'stuck', 'outside'] as const) {
    const { port, counts, close } = await startListedCluster(state, [...ofChart, SERVER_POD])
    const folder = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
    try {
      const env = writeTools(folder, port)
      // kubectl cannot resume a list, so the baseline meets no expired token.
      counts.continued = 1
      baseline ??= await measure(['kubectl', 'get', 'pods', '--all-namespaces', '--output', 'name'], env)
      assert.ok(baseline.output.split('\n').length > PODS, baseline.output.slice(0, 2_000))
      for (const [words, pods, expected] of COMMANDS[state]) {
        Object.assign(counts, { pods: 0, continued: 0 })
        const command = [process.env.HANSE_PROGRAM ?? 'hanse', ...words.split(' ')]
        const { output, seconds, cpuSeconds, peakMib } = await measure(command, env)
        const isComplete = expected.test(output) && counts.pods >= pods
        if (!isComplete)
          failures.push(`${words}, pods ${state}, read ${counts.pods} pods, and printed: ${output.slice(-2_000)}`)
        const what = `${words.replace(/ (?:shop|-format|-defaults|-primary-set).*/, '')}, pods ${state}`
        results.push(
          benchResult(`${what}: time; baseline: kubectl get pods`, 's', seconds, baseline.seconds, { valueAtMost: 30 }),
          benchResult(`${what}: CPU time with kubectl's; same baseline`, 's', cpuSeconds, baseline.cpuSeconds),
          benchResult(`${what}: peak RSS with kubectl's; same baseline`, 'MiB', peakMib, baseline.peakMib, {
            valueAtMost: 300,
          }),
        )
      }
    } finally {
      close()
      rmSync(folder, { recursive: true, force: true })
    }
  }
  assert.ok(failures.length === 0, [asText(results), ...failures].join('\n'))
  return results
}
