/**
 * Runs the values files and commands of Consul's guide verbatim on two real clusters, and compares the output with
 * the guide's.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { commandOf, deployAcrossClusters, fileOf, type Guide, readGuide } from './guide.ts'

let clusters: Clusters
let guide: Guide

before(() => {
  clusters = new Clusters()
  guide = readGuide('test/kube/consul-guide.md')
})
after(() => clusters?.end())

/** Writes the first YAML block that matches `line`. */
function write(name: string, line: RegExp, change: (text: string) => string = (text) => text): void {
  clusters.write(name, change(fileOf(guide, line)))
}

/** Parses tabular output into rows keyed by column name. */
function table(text: string): readonly Readonly<Record<string, string>>[] {
  const [head = '', ...rows] = text.trimEnd().split('\n')
  const names = head.split(/ {2,}/)
  return rows.map((row) => Object.fromEntries(row.split(/ {2,}/).map((cell, at) => [names[at], cell.trim()])))
}

const install = (values: string) =>
  `helm install consul "$(hanse k8s chart)" --create-namespace --namespace consul --values ${values}`

test("the primary installs with the guide's values, and syncs its ProxyDefaults", async () => {
  clusters.sh('kubectl config use-context dc1')
  write('values.yaml', /^ {2}datacenter: dc1$/m)
  clusters.sh(install('values.yaml'))
  // The guide's commands for config entries rely on the context's default namespace.
  clusters.sh('kubectl config set-context dc1 --namespace consul')
  write('proxydefaults.yaml', /^kind: ProxyDefaults$/m)
  clusters.sh('kubectl apply --filename proxydefaults.yaml')
  const { command, output } = commandOf(guide, 'kubectl get proxydefaults')
  const shown = await clusters.until('ProxyDefaults is synced', command, (text) => table(text)[0]?.SYNCED === 'True')
  const wanted = output[0]?.split(' ') ?? []
  assert.deepEqual(
    Object.keys(table(shown)[0] ?? {}).filter((name) => wanted.includes(name)),
    wanted,
  )
})

test('the secondary of the guide is installed with the federation secret of the primary', async () => {
  await clusters.until(
    'the federation secret is there',
    commandOf(guide, 'kubectl get secret consul-federation').command,
  )
  const use = commandOf(guide, 'kubectl config use-context dc2')
  assert.equal(clusters.sh(use.command).trimEnd(), use.output.join('\n'))
  clusters.sh('kubectl create namespace consul')
  assert.match(
    clusters.sh(commandOf(guide, 'kubectl apply --filename consul-federation').command),
    /^secret\/consul-federation /,
  )
  const [cluster, url] = [commandOf(guide, 'export CLUSTER='), commandOf(guide, 'kubectl config view -o')]
  const apiUrl = clusters.sh(`${cluster.command}\n${url.command}`).trim()
  assert.match(apiUrl, /^https:\/\//)
  write('config-cluster2.yaml', /^ {2}datacenter: dc2$/m, (text) =>
    text.replace('<kubernetes-api-url-of-secondary>', apiUrl),
  )
  clusters.sh(install('config-cluster2.yaml'))
})

test("the guide's verification shows all servers alive, and the services of the other datacenter", async () => {
  const members = commandOf(guide, 'kubectl exec statefulset/consul-server --namespace consul -- consul members')
  const services = commandOf(guide, 'kubectl exec statefulset/consul-server --namespace consul -- consul catalog')
  const columns = members.output[0]?.split(' ') ?? []
  for (const [context, other] of [
    ['dc1', 'dc2'],
    ['dc2', 'dc1'],
  ]) {
    clusters.sh(`kubectl config use-context ${context}`)
    const read = services.command.replace('dc2', other ?? '')
    const found = await clusters.until(`${context} reads ${other}`, read, (text) => /^mesh-gateway$/m.test(text))
    assert.equal(found.trimEnd(), services.output.join('\n'))
    const rows = members.output.length - 1
    const shown = await clusters.until(`${context} sees all servers alive`, members.command, (text) => {
      const alive = table(text).filter(({ Status }) => Status === 'alive')
      return alive.length === rows && table(text).length === rows
    })
    const names = Object.keys(table(shown)[0] ?? {})
    assert.deepEqual(
      names.filter((name) => columns.includes(name)),
      columns,
    )
    assert.deepEqual(
      table(shown).map(({ Node }) => Node),
      members.output.slice(1).map((row) => row.split(' ')[0]),
    )
  }
})

test("a pod calls across the guide's clusters", async () => {
  clusters.sh('kubectl config set-context dc1 --namespace default')
  await deployAcrossClusters(clusters, ['web'])
})
