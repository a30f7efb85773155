/**
 * Runs the values files and commands of Consul's guide verbatim on two real clusters, and compares the output with
 * the guide's. Then follows the manual from one cluster to two, and uninstalls the second.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Page } from '../support/pages.ts'
import { deploy, endsOfCallsDuring } from './applications.ts'
import { Clusters } from './clusters.ts'
import { callOf, commandOf, deployAcrossClusters, fileOf, type Guide, readGuide } from './guide.ts'
import { allowWeb } from './trust.ts'

const SMALL = '-set server.replicas=1 -set meshGateway.replicas=1 -set controller.replicas=1'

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

test('one cluster installs without a load balancer, and a second joins while its calls continue', {
  timeout: 900_000,
}, async () => {
  clusters.sh('kubectl config set-context dc1 --namespace default')
  clusters.clean(clusters.names)
  const first = new Page('docs/get-started/one-cluster.md')
  const second = new Page('docs/get-started/second-cluster.md')
  const serverIn = (context: string) =>
    `hello from ${clusters.sh(`kubectl get pods --context ${context} --namespace hello --selector app=server --output jsonpath='{..metadata.name}'`)}\n`

  await first.run('install', clusters, { change: (command) => `${command} ${SMALL}` })
  assert.doesNotMatch(clusters.sh('kubectl get services --context dc1 --namespace consul'), /LoadBalancer/)
  await clusters.until('all is well', 'hanse k8s status -context dc1')
  for (const name of ['web', 'api']) deploy(clusters, 'dc1', name)
  allowWeb(clusters, 'dc1', 'api')
  await first.run('start', clusters)
  await first.run('pods', clusters)
  assert.equal(await first.until('call', clusters), serverIn('dc1'))
  await clusters.until('web calls api', callOf('web', 'http://api'), (text) => text === 'api in dc1\n')

  // The call below crosses the clusters, and manual-start.test.ts verifies a federation.
  const federate = second.example('federate')
  const ends = await endsOfCallsDuring(clusters, 'web', 'http://api', () =>
    federate.assertPrinted(clusters.sh(`${federate.command} ${SMALL} -verify=false`)),
  )
  assert.deepEqual(Object.keys(ends), ['api in dc1'], JSON.stringify(ends))
  await second.run('move', clusters)
  const remote = serverIn('dc2')
  await clusters.until('the pod in dc2 responds', second.example('call').command, (text) => text === remote)
})

test('a secondary is uninstalled, first without its data and then with it', async () => {
  const page = new Page('docs/operations/uninstall.md')
  assert.match(await page.run('uninstall', clusters), /^ {2}secret\/consul-invitation$/m)
  await page.run('delete-data', clusters)
  const kinds = 'secrets,persistentvolumeclaims,pods,services'
  // The invitation was applied from outside the release, so it is kept.
  assert.equal(
    clusters.sh(`kubectl get ${kinds} --context dc2 --namespace consul --output name`),
    'secret/consul-invitation\n',
  )
})
