/**
 * Renders the chart with Helm, without a cluster.
 */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { promisify } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { PREVIOUS_RELEASE } from '../releases/released.ts'
import { merged } from './installation.ts'

export const CHART = new URL('../../charts/hanse/', import.meta.url)

export interface Rendered {
  readonly kind: string
  readonly metadata: {
    readonly name: string
    readonly labels?: Readonly<Record<string, string>>
    readonly annotations?: Readonly<Record<string, string>>
  }
  readonly data?: Readonly<Record<string, string>>
}

const folder = mkdtempSync(join(tmpdir(), 'hanse-chart-'))
after(() => rmSync(folder, { recursive: true }))

const parent = join(folder, 'parent')
// "helm template" omits NOTES.txt, so this copy of the chart renders the notes as an object.
const chart = join(parent, 'charts/hanse')
cpSync(CHART, chart, { recursive: true })
writeFileSync(
  join(chart, 'templates/notes.yaml'),
  `{{- define "notes" }}${readFileSync(new URL('templates/NOTES.txt', CHART), 'utf8')}{{ end }}
{{ dict "kind" "Notes" "metadata" (dict "name" "notes") "data" (dict "text" (include "notes" .)) | toYaml }}`,
)
writeFileSync(join(parent, 'Chart.yaml'), 'apiVersion: v2\nname: parent\nversion: 1.0.0\n')

/** Returns the path of the previous release's chart. */
export function previousChart(): string {
  const place = join(folder, PREVIOUS_RELEASE)
  if (!existsSync(place)) {
    mkdirSync(place)
    const input = execFileSync('git', ['archive', PREVIOUS_RELEASE, 'charts/hanse'], { cwd: new URL('../..', CHART) })
    execFileSync('tar', ['-x', '-C', place], { input })
  }
  return join(place, 'charts/hanse')
}

/** Returns the path of this chart with the defaults that `--reuse-values` takes from the previous release. */
export function chartWithReusedValues(): string {
  const place = join(folder, 'reused')
  if (!existsSync(place)) {
    cpSync(chart, place, { recursive: true })
    cpSync(join(previousChart(), 'values.yaml'), join(place, 'values.yaml'))
  }
  return place
}

/** Adds the line that lets an installation without protection pass, unless something else decides about TLS. */
export function withOptOut(values: {
  readonly global?: { readonly defaults?: unknown }
  readonly externalServers?: { readonly enabled?: unknown; readonly hosts?: unknown }
}): object {
  const { enabled, hosts } = values.externalServers ?? {}
  if (values.global?.defaults || enabled || Array.isArray(hosts)) return values
  return merged({ global: { tls: { enabled: false } } }, values)
}

/** Like `renderAsGiven()`, but the values need not mention a protection. */
export const render = (values: object, flags: readonly string[] = []) => renderAsGiven(withOptOut(values), flags)

/** Renders the release "consul" with these values. @throws with the chart's validation errors */
export async function renderAsGiven(
  values: object,
  flags: readonly string[] = [],
  path = chart,
): Promise<readonly Rendered[]> {
  const args = ['template', 'consul', path, '--namespace=mesh', '--values=-', ...flags]
  const env = { PATH: process.env.PATH, GOGC: process.env.GOGC, HOME: folder, KUBECONFIG: join(folder, 'kubeconfig') }
  const running = promisify(execFile)('helm', args, { env, timeout: 60_000 })
  running.child.stdin?.end(JSON.stringify(values))
  return parseAllDocuments((await running).stdout).flatMap((document) => document.toJS() ?? [])
}

/** Renders the chart as a subchart, with these values of its parent. */
export const renderAsSubchart = (values: object) => renderAsGiven(values, [], parent)

/** The lines of the notes that list values without effect. */
export async function withoutEffect(values: object): Promise<readonly string[]> {
  const text = (await render(values)).find(({ kind }) => kind === 'Notes')?.data?.['text']
  assert.ok(text)
  return [...text.matchAll(/^ {2}- (.*)$/gm)].map(([, line = '']) => line)
}

/** Renders an upgrade against a mock Kubernetes API server that has these workloads and ConfigMaps. */
export async function renderUpgrade(
  values: object,
  sets: readonly Rendered[],
  maps: readonly Rendered[] = [],
  path = chart,
): Promise<readonly Rendered[]> {
  const resource = (...kinds: readonly string[]) => ({
    resources: kinds.map((kind) => ({ name: `${kind.toLowerCase()}s`, kind, namespaced: true })),
  })
  const pathOf = (kind: string) => `/apis/apps/v1/namespaces/mesh/${kind.toLowerCase()}s`
  const answers: Readonly<Record<string, object>> = {
    '/apis/rbac.authorization.k8s.io/v1': { resources: [{ name: 'clusterroles', kind: 'ClusterRole' }] },
    '/apis/rbac.authorization.k8s.io/v1/clusterroles/cluster-admin': {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      kind: 'ClusterRole',
    },
    '/apis/networking.k8s.io/v1': { resources: [{ name: 'ingresses', kind: 'Ingress', namespaced: true }] },
    '/apis/admissionregistration.k8s.io/v1': resource('MutatingWebhookConfiguration', 'ValidatingWebhookConfiguration'),
    '/api/v1': resource('ConfigMap'),
    '/api/v1/namespaces/mesh/configmaps': { apiVersion: 'v1', kind: 'ConfigMapList', items: maps },
    '/apis/apps/v1': resource('StatefulSet', 'Deployment'),
    [pathOf('StatefulSet')]: {
      apiVersion: 'apps/v1',
      kind: 'StatefulSetList',
      items: sets.filter(({ kind }) => kind === 'StatefulSet'),
    },
    ...Object.fromEntries(sets.map((set) => [`${pathOf(set.kind)}/${set.metadata.name}`, set])),
    ...Object.fromEntries(maps.map((map) => [`/api/v1/namespaces/mesh/configmaps/${map.metadata.name}`, map])),
  }
  const server = createServer((request, response) => {
    const answer = answers[request.url?.split('?')[0] ?? '']
    response.writeHead(answer ? 200 : 404, { 'content-type': 'application/json' })
    response.end(JSON.stringify(answer ?? { apiVersion: 'v1', kind: 'Status', reason: 'NotFound', code: 404 }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    const { port } = server.address() as AddressInfo
    const flags = ['--is-upgrade', '--dry-run=server', `--kube-apiserver=http://127.0.0.1:${port}`]
    return await renderAsGiven(values, flags, path)
  } finally {
    server.close()
  }
}
