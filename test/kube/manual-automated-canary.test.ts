/**
 * Follows the manual's page on automated canary releases. Flagger and Prometheus run as processes beside the cluster.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { installGatewayApi, removeGatewayApi } from './gateway-api.ts'
import { CALL } from './hello.ts'

const MODULE = fileURLToPath(new URL('./flagger/', import.meta.url))
const IN_RELEASE = '--context dc1 --namespace consul'
const IN_HELLO = '--context dc1 --namespace hello'
const PROMETHEUS = '127.0.0.1:19390'
const SERVER_PORT = 19_391

/** Runs a command until the test ends. @returns a function that returns its output so far */
function start(t: TestContext, { folder }: Clusters, command: string): () => string {
  const env = { ...process.env, KUBECONFIG: 'dc1.kubeconfig' }
  const child = spawn('bash', ['-c', `exec 2>&1; exec ${command}`], {
    cwd: folder,
    env,
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const exited = once(child, 'exit')
  let output = ''
  child.stdout.on('data', (chunk) => {
    output += chunk
  })
  t.after(() => child.kill() && exited)
  return () => output
}

function startPrometheus(t: TestContext, clusters: Clusters): void {
  const secret = (name: string, key: string) =>
    clusters.sh(`kubectl get secret ${name} ${IN_RELEASE} --output jsonpath='{.data.${key}}' | base64 -d`)
  clusters.write('ca.pem', secret('consul-ca-cert', 'tls\\.crt'))
  clusters.write('token', secret('consul-bootstrap-acl-token', 'token'))
  const job = {
    ...{ job_name: 'hanse', scrape_interval: '2s', scheme: 'https', metrics_path: '/v1/agent/metrics' },
    params: { format: ['prometheus'] },
    authorization: { credentials_file: 'token' },
    tls_config: { ca_file: 'ca.pem', server_name: 'localhost' },
    static_configs: [{ targets: [`127.0.0.1:${SERVER_PORT}`] }],
  }
  clusters.write('prometheus.yaml', { scrape_configs: [job] })
  start(t, clusters, `kubectl port-forward consul-server-0 ${SERVER_PORT}:8501 ${IN_RELEASE}`)
  start(
    t,
    clusters,
    `prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address=${PROMETHEUS}`,
  )
}

test('Flagger promotes a good release without a failed call, and rolls a bad one back', async (t) => {
  assert.ok(process.env['HANSE_FLAGGER'], 'this test needs Flagger: run it with "npm run test:kube", which builds it')
  const page = new Page('docs/guides/automated-canary.md')
  const clusters = new Clusters()
  const { Dir }: { readonly Dir: string } = JSON.parse(
    clusters.sh(`GOTOOLCHAIN=local go -C ${MODULE} mod download -json github.com/fluxcd/flagger`),
  )
  const definitions = `--context dc1 --filename ${Dir}/artifacts/flagger/crd.yaml`
  installGatewayApi(clusters, 'dc1')
  clusters.sh(`kubectl apply --server-side ${definitions} && kubectl wait --for=condition=established ${definitions}`)
  clusters.write('dc1.kubeconfig', clusters.sh('kubectl config view --raw --minify --context dc1'))
  const flagger = start(t, clusters, '"$HANSE_FLAGGER" -kubeconfig dc1.kubeconfig -port 0 -control-loop-interval 2s')
  t.after(() => {
    t.diagnostic(flagger())
    // Flagger has stopped, and would not remove its finalizer after a failure.
    clusters.sh(
      `kubectl patch canary server ${IN_HELLO} --type merge --patch '{"metadata": {"finalizers": []}}' || true`,
    )
    clusters.sh(`kubectl delete ${definitions}`)
    clusters.clean(['dc1'])
    removeGatewayApi(clusters, 'dc1')
    clusters.end()
  })
  await clusters.shAsync('hanse k8s install -context dc1 -verify=false -set server.replicas=1,meshGateway.replicas=1')
  await page.run('enable', clusters)
  startPrometheus(t, clusters)
  for (const name of ['hello-server', 'hello-client'])
    clusters.sh(`hanse example ${name} | kubectl apply --context dc1 --filename -`)
  await clusters.until('the client calls the server', CALL)

  clusters.write(
    'metrics.yaml',
    page.text('metrics.yaml').replaceAll('prometheus-operated.monitoring:9090', PROMETHEUS),
  )
  // The steps are shorter than the page's, and latency on a busy machine must not decide the test.
  const canary = page.text('canary.yaml').replace('interval: 1m', 'interval: 15s').replace('max: 0.5', 'max: 30')
  clusters.write('canary.yaml', canary.replaceAll('interval: 1m', 'interval: 20s'))
  clusters.write('bad.yaml', page.text('bad.yaml'))
  const calls = start(t, clusters, page.command('load'))
  await page.run('apply', clusters)
  await page.run('good', clusters)
  const version = `kubectl get deployment server-primary ${IN_HELLO} --output jsonpath='{..env[0].value}'`
  assert.equal(clusters.sh(version), '2')
  assert.deepEqual(
    calls()
      .split('\n')
      .slice(0, -1)
      .filter((line) => !line.startsWith('hello from server-')),
    [],
  )

  await page.run('bad', clusters)
  assert.match(calls(), / 500 /)
  await eventually('Flagger names the metric', () => assert.match(flagger(), /success-rate [\d.]+ < 99/))
  await page.until('call', clusters)
  assert.doesNotMatch(clusters.sh(`kubectl get deployment server-primary ${IN_HELLO} --output yaml`), /Broken/)
  await page.run('undo', clusters)
  await clusters.until('the example responds again', CALL, (output) => /^hello from server-(?!primary)/.test(output))
})
