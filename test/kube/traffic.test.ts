/**
 * Observed traffic, tracing and access logs in two clusters with flat names, where the primary has three servers and
 * the default policy is allow. unchanged.test.ts runs the same load with namespaces.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, test } from 'node:test'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { FEDERATE_FLAT } from './installation.ts'
import { deploy, KnownTraffic, WEB } from './known-traffic.ts'
import { checkTrafficPages } from './known-traffic-pages.ts'
import { Namespace } from './unchanged-applications.ts'

let clusters: Clusters
let traffic: KnownTraffic

const policy = (default_intention_policy: string) => ({ extraConfig: JSON.stringify({ default_intention_policy }) })

/** Returns a script that changes values in both clusters, and waits for the new servers. */
function upgrade(values: object): string {
  clusters.write('upgrade.json', values)
  const flags = '--namespace consul --reuse-values --values upgrade.json --wait'
  return clusters.names
    .slice(0, 2)
    .map((name) => `helm upgrade consul "$(hanse k8s chart)" --kube-context ${name} ${flags}`)
    .join(' && ')
}

before(() => {
  clusters = new Clusters()
  clusters.write('dc1.json', { server: { replicas: 3, ...policy('allow') }, meshGateway: { replicas: 1 } })
  clusters.write('dc2.json', { server: { replicas: 1, ...policy('allow') }, meshGateway: { replicas: 1 } })
  const values = '-primary-values dc1.json -secondary-values dc2.json'
  clusters.sh(`${FEDERATE_FLAT} ${values}`)
  traffic = new KnownTraffic(clusters, { isQualified: false })
})
after(() => clusters?.end())

test('both clusters show the figures of a known load', (t) => traffic.checkFigures(t))

test('a call to a ClusterIP that an intention denies appears as denied', () => traffic.checkDenial())

test('the web UI shows the load', () => checkTrafficPages(traffic))

test('the suggested intentions keep the load working while the default policy changes to deny', () =>
  traffic.checkDefaultDeny(/set default_intention_policy = "deny" in dc1, dc2\.$/, upgrade({ server: policy('deny') })))

test('running pods write access logs and send spans once the Helm values are set', async () => {
  const receivers = ['dc1', 'dc2'].map((name) => new Namespace(clusters, name, 'observability', { isInMesh: false }))
  for (const namespace of receivers) {
    deploy(
      namespace,
      'otlp',
      { otlp: [4317, 'grpc'] },
      { PROGRAM: 'otlp-receiver.ts', READY_PORT: '4317', INJECT: 'false' },
    )
  }
  const page = new Page('docs/guides/tracing.md')
  clusters.write('tracing.yaml', page.text('tracing.yaml').replace(/otel-collector\S+/, 'otlp.observability:80'))
  for (const name of ['dc1', 'dc2']) {
    const change = (command: string) => `${command.replace('dc1', name)} -set global.traffic.accessLogs=true`
    await page.run('enable', clusters, { change })
  }

  const path = `/${randomBytes(8).toString('hex')}`
  const call = traffic.market.exec(
    WEB,
    `node /app/call.ts 'http://${traffic.host('bank/payments', 'dc2')}${path}?trace'`,
  )
  const ends = [
    { namespace: traffic.market, service: 'web', receiver: receivers[0]! },
    { namespace: traffic.bank, service: 'payments', receiver: receivers[1]! },
  ]
  for (const { namespace, service } of ends) {
    const logs = `${namespace.kubectl} logs deployment/${service} --container envoy-sidecar`
    const line = await clusters.until(
      `${service} logs a request`,
      `${call} > /dev/null; ${logs} | grep -m 1 -F '${path}'`,
    )
    assert.equal(JSON.parse(line).path, path)
  }
  const [, traceId = ''] = /"00-(\w{32})-\w{16}-01"/.exec(clusters.sh(call)) ?? []
  assert.notEqual(traceId, '')
  for (const { service, receiver } of ends) {
    const find = `${receiver.kubectl} logs deployment/otlp | grep -m 1 ${traceId}`
    const exported = Buffer.from(await clusters.until(`${service} sends its span`, find), 'hex')
    assert.match(exported.toString('latin1'), new RegExp(`service\\.name[^]{4}${service}`))
  }
  for (const name of ['dc1', 'dc2'])
    await page.run('undo', clusters, { change: (command) => command.replace('dc1', name) })
  await clusters.until('no sidecar starts a trace', call, (text) => !/"00-\w{32}-/.test(text))
})
