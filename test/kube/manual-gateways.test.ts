/**
 * Follows the manual's pages on traffic that enters and leaves the mesh: the Gateway API, ingress gateways, terminating
 * gateways and egress control.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Page, type Shell } from '../support/pages.ts'
import type { Clusters } from './clusters.ts'
import { installGatewayApi, removeGatewayApi } from './gateway-api.ts'
import { CALL, withHello } from './hello.ts'

/** Services without a sidecar stand in for the pages' hosts on the internet. */
const COM = 'com.outside.svc.cluster.local'
const ORG = 'org.outside.svc.cluster.local'

const hello = withHello()

const withStandIns = (text: string) => text.replaceAll('example.com', COM).replaceAll('example.org', ORG)

/** Starts the stand-ins. @returns a shell whose commands use them, and whose outputs have the pages' names */
function startOutsideHosts(clusters: Clusters): Shell {
  const kubectl = 'kubectl --context dc1 --namespace outside'
  const serve = 'mkdir /www; echo "<title>Example Domain</title>" > /www/index.html; exec httpd -f -p 80 -h /www'
  clusters.sh(`set -e; ${kubectl} create namespace outside
    ${kubectl} create deployment web --image busybox:1.36 -- sh -c '${serve}'
    for name in com org; do ${kubectl} expose deployment web --name $name --port 80; done
    ${kubectl} rollout status deployment/web`)
  // This machine cannot resolve the cluster's names.
  const address = clusters.sh(`${kubectl} get service com --output jsonpath='{.spec.clusterIP}'`)
  return {
    async try(command) {
      const { status, output } = await clusters.try(withStandIns(command).replace(`-host ${COM}`, `$&=${address}`))
      return { status, output: output.replaceAll(COM, 'example.com').replaceAll(ORG, 'example.org') }
    },
  }
}

/** The pages replace the ServiceIntentions of `server`, and must keep its caller. */
function assertClientCallsServer(): void {
  assert.match(hello().sh(CALL), /^hello from server-/)
}

test('a Gateway and an HTTPRoute expose a service, once an intention allows it', async (t) => {
  const clusters = hello()
  const gateway = new Page('docs/guides/gateway-api.md')
  installGatewayApi(clusters, 'dc1')
  clusters.write('edge.yaml', gateway.text('edge.yaml'))
  clusters.write('intentions.yaml', gateway.text('intentions.yaml'))
  t.after(async () => {
    try {
      await gateway.run('undo', clusters)
    } finally {
      await gateway.run('disable', clusters)
      removeGatewayApi(clusters, 'dc1')
    }
  })
  await gateway.run('enable', clusters)
  await gateway.run('apply', clusters)
  assert.doesNotMatch((await clusters.try(gateway.example('call').command)).output, /hello from/)
  await gateway.run('allow', clusters)
  await gateway.until('call', clusters)
  assertClientCallsServer()

  const examples = [
    new Page('docs/reference/mesh-routes.md').text('api-shift.yaml'),
    // The CRDs of these tests predate the version v1 of TLSRoute.
    new Page('docs/reference/gateway-api.md').text('vault.yaml').replace('k8s.io/v1', 'k8s.io/v1alpha2'),
  ]
  clusters.write('examples.yaml', examples.join('---\n').replaceAll('namespace: shop', 'namespace: hello'))
  clusters.sh('kubectl apply --context dc1 --dry-run=server --filename examples.yaml')
})

test('an ingress gateway exposes a service for one host', async (t) => {
  const clusters = hello()
  const ingress = new Page('docs/guides/ingress.md')
  clusters.write('ingress.yaml', ingress.text('ingress.yaml'))
  t.after(async () => {
    try {
      await ingress.run('undo', clusters)
    } finally {
      await ingress.run('disable', clusters)
    }
  })
  await ingress.run('enable', clusters)
  await ingress.run('apply', clusters)
  await ingress.until('call', clusters)
  const otherHost = ingress.example('call').command.replace('Host: hello', 'Host: other')
  assert.match(clusters.sh(`${otherHost} --write-out '%{http_code}'`), /404$/)
  assertClientCallsServer()
})

test('calls leave the mesh through a terminating gateway', async (t) => {
  const clusters = hello()
  const terminating = new Page('docs/guides/terminating-gateway.md')
  t.after(async () => {
    await terminating.run('disable', clusters)
    clusters.sh('kubectl delete namespace outside --context dc1 --wait=false')
  })
  const shell = startOutsideHosts(clusters)
  await terminating.run('enable', clusters)

  await t.test('a declared Destination is called through the gateway', async (t) => {
    clusters.write('example.yaml', withStandIns(terminating.text('example.yaml')))
    t.after(() => terminating.run('undo', clusters))
    await terminating.run('apply', clusters)
    await terminating.run('call', shell)
    await terminating.until('traffic', shell)
  })

  await t.test('a namespace goes from audit mode to enforcement', async (t) => {
    const egress = new Page('docs/guides/egress.md')
    t.after(async () => {
      await egress.run('undo', clusters)
      await egress.run('delete', clusters)
    })
    await egress.run('audit', clusters)
    clusters.sh('hanse connect status -context dc1 -wait')
    await egress.run('call', shell)
    await egress.until('observed', shell)
    await egress.until('suggest', shell)
    await egress.run('allow', clusters)
    await egress.run('enforce', clusters)
    await egress.until('call-enforced', shell)
    // A call that fails while the sidecar changes its mode may not count as blocked.
    await egress.run('call-enforced', shell)
    await egress.until('blocked', shell)
  })
  // Neither undo may delete the example's own resources.
  assertClientCallsServer()
})
